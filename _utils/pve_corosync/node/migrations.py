"""Queries of the Proxmox VE API about the migrations of this node's guests."""

from __future__ import annotations

import contextlib
import json
import logging
import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from pve_corosync.cluster.ha_services import AT_REST, Services
from pve_corosync.node import files, subprocesses
from pve_corosync.tools import migration

log = logging.getLogger(__name__)

#: seconds for the queries about all guests, and how many run at once: each loads the whole API.
BUDGET_S = 25.0
WORKERS = 4
TASK_TIMEOUT = 10.0
LOG_LINES = 5000


def query_preconditions(services: Services, node: str) -> dict[str, Any]:
    """Return what may keep HA's guests on this node: ``{"obstacles", "barred", "unchecked"}``.

    ``obstacles`` has ``{"vm:100": ["hostpci0"]}``. HA's rules may leave the ``barred`` ones no other node.
    Proxmox VE gave no answer for the ``unchecked`` ones.
    """
    names = [row.name for row in services.rows if row.node == node and row.state in ("started", "starting")]
    targets = services.list_targets(node)
    idle = [row.name for row in services.rows if row.state in AT_REST]
    deadline = time.monotonic() + BUDGET_S

    def query(service: str) -> Any:
        kind, _, vmid = service.partition(":")
        return _query_api(
            f"/nodes/{node}/{migration.PATHS[kind]}/{vmid}/migrate", deadline - time.monotonic()
        )

    with ThreadPoolExecutor(WORKERS) as pool:
        answers = dict(zip(names, pool.map(query, names)))
    obstacles = {}
    barred = []
    for name, answer in answers.items():
        answer = answer or {}
        if guest_obstacles := migration.list_obstacles(answer, targets):
            obstacles[name] = guest_obstacles
        group = {name, *answer.get("dependent-ha-resources", ())}
        if group & services.bound or migration.is_barred(answer, name, targets, idle):
            barred.append(name)
    unchecked = [name for name, answer in answers.items() if answer is None]
    return {"obstacles": obstacles, "barred": barred, "unchecked": unchecked}


def read_last_error(service: str, seconds: float) -> str:
    """Return why a guest's last migration in the last ``seconds`` failed, "" if no task has a reason."""
    kind, _, vmid = service.partition(":")
    tasks = f"/nodes/{files.host()}/tasks"
    since = str(int(time.time() - seconds))
    filters = ["--vmid", vmid, "--typefilter", migration.TASKS[kind], "--since", since, "--limit", "1"]
    last = _query_api(tasks, TASK_TIMEOUT, *filters)
    if not last or last[0].get("status") == "OK":
        return ""
    lines = _query_api(f"{tasks}/{last[0]['upid']}/log", TASK_TIMEOUT, "--limit", str(LOG_LINES))
    return migration.find_cause(lines or ()) or last[0].get("status", "")


def has_incoming() -> bool:
    """Return whether a VM is migrating to this node: it has no task here, only a tunnel (QemuMigrate.pm)."""
    for pid in filter(str.isdigit, os.listdir(files.path("/proc"))):
        with contextlib.suppress(OSError):  # it ended between the listing and now
            argv = (files.read(files.path(f"/proc/{pid}/cmdline")) or b"").rstrip(b"\0").split(b"\0")
            if argv[-2:] == [b"/usr/sbin/qm", b"mtunnel"]:
                return True
    return False


def _query_api(path: str, timeout: float, *options: str) -> Any:
    """Return the API's answer, None if it gives none in time."""
    if timeout <= 0:
        return None
    try:
        return json.loads(
            subprocesses.output(["pvesh", "get", path, *options, "--output-format", "json"], timeout)
        )
    except (files.Failed, ValueError) as exc:
        log.info("pvesh get %s: %s", path, exc)
        return None
