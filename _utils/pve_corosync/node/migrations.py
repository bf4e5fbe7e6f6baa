"""Queries of the Proxmox VE API about the migrations of this node's guests."""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Callable, Mapping
from typing import Any

from pve_corosync.cluster.ha_services import AT_REST, Services
from pve_corosync.node import files, subprocesses
from pve_corosync.node.processes import ProcessTable
from pve_corosync.tools import migration
from pve_corosync.tools.section_config import parse_sections
from pve_corosync.tools.transfers import is_tunnel

log = logging.getLogger(__name__)

#: seconds for querying the migration preconditions of all guests together. A guest whose query has not ended
#: by then gets None.
BUDGET_S = 25.0
#: the number of guests that are queried in parallel. Each query is a pvesh process that loads the whole API.
WORKERS = 4
TASK_TIMEOUT = 10.0
LOG_LINES = 5000
STORAGE_CFG = "storage.cfg"
REPLICATION_CFG = "replication.cfg"


def query_preconditions(
    services: Services, node: str, read_files: Callable[..., Mapping[str, str | None]]
) -> dict[str, Any]:
    """Return why HA may be unable to migrate its running guests away from this node.

    - ``obstacles`` has what prevents each guest's migration, such as ``{"vm:100": ["hostpci0"]}``.
    - ``barred`` lists the guests for which HA may find no node that can take them.
    - ``unchecked`` lists the guests whose query failed, and the containers whose configuration is missing.

    :param read_files: The Salt function ``pmxcfs.files``.
    """
    names = [row.name for row in services.rows if row.node == node and row.state in ("started", "starting")]
    targets = services.list_targets(node)
    idle = [row.name for row in services.rows if row.state in AT_REST]
    configs = {name: f"nodes/{node}/lxc/{name[3:]}.conf" for name in names if name.startswith("ct:")}
    texts = read_files(STORAGE_CFG, REPLICATION_CFG, *configs.values()) if names else {}
    storages = parse_sections(texts.get(STORAGE_CFG) or "")
    jobs = parse_sections(texts.get(REPLICATION_CFG) or "")
    obstacles = {}
    barred = []
    unchecked = []
    for name, answer in _query_guests(node, names).items():
        config = texts[configs[name]] if name in configs else ""
        if answer is None or config is None:
            unchecked.append(name)
        answer = answer or {}
        replicas = [
            job.get("target", "") for key, job in jobs.items() if key.startswith(f"local:{name[3:]}-")
        ]
        allowed = migration.list_allowed_nodes(answer, name, targets, idle)
        found = migration.list_obstacles(name[3:], answer, targets, replicas)
        found += migration.list_container_obstacles(name[3:], config or "", storages, allowed)
        group = {name, *answer.get("dependent-ha-resources", ())}
        if found:
            obstacles[name] = sorted(set(found))
        elif group & services.bound or migration.may_stay(answer, allowed, replicas):
            barred.append(name)
    return {"obstacles": obstacles, "barred": barred, "unchecked": unchecked}


def _query_guests(node: str, services: list[str]) -> dict[str, dict[str, Any] | None]:
    """Return ``{service: the preconditions of its guest's migration}``, with None if the query fails.

    None stands for a timeout and for any other error, with two exceptions. A locked guest gives ``{"lock":
    name}``. A container gives ``{}`` if this Proxmox VE lacks the API call.
    """
    deadline = time.monotonic() + BUDGET_S

    def query(service: str) -> dict[str, Any] | None:
        kind, _, vmid = service.partition(":")
        path = f"/nodes/{node}/{migration.PATHS[kind]}/{vmid}/migrate"
        answer, error = _query_api(path, deadline - time.monotonic())
        if kind == "ct" and migration.is_unknown_call(error):
            return {}
        return migration.parse_refusal(error) if error else answer

    return subprocesses.map_in_threads(query, services, WORKERS)


def read_last_error(service: str, seconds: float) -> str:
    """Return why a guest's last migration in the last ``seconds`` failed, "" if no task has a reason."""
    kind, _, vmid = service.partition(":")
    tasks = f"/nodes/{files.host()}/tasks"
    since = str(int(time.time() - seconds))
    filters = ["--vmid", vmid, "--typefilter", migration.TASKS[kind], "--since", since, "--limit", "1"]
    last = _query_api(tasks, TASK_TIMEOUT, *filters)[0]
    if not last or last[0].get("status") == "OK":
        return ""
    lines = _query_api(f"{tasks}/{last[0]['upid']}/log", TASK_TIMEOUT, "--limit", str(LOG_LINES))[0]
    return migration.find_cause(lines or ()) or last[0].get("status", "")


def has_incoming() -> bool:
    """Return whether a VM is migrating to this node.

    The target of a migration has no task, only a tunnel process (QemuMigrate.pm).
    """
    return any(map(is_tunnel, ProcessTable().read_commands("qm", "perl").values()))


def _query_api(path: str, timeout: float, *options: str) -> tuple[Any, str]:
    """Return the API's answer and "", or None and the error."""
    if timeout <= 0:
        return None, "no time left"
    command = ["pvesh", "get", path, *options, "--output-format", "json"]
    try:
        return json.loads(subprocesses.output(command, timeout)), ""
    except (files.Failed, ValueError) as exc:
        log.info("pvesh get %s: %s", path, exc)
        return None, str(exc)
