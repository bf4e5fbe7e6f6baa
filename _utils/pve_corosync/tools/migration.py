"""Parsers for a guest's migration in Proxmox VE: its preconditions, and the log of a failed task.

Sources: qemu-server ``PVE/API2/Qemu.pm`` (migrate_vm_precondition) and ``PVE/QemuMigrate.pm``; pve-container
``PVE/API2/LXC.pm``, which answers from Proxmox VE 9 on; pve-manager ``PVE/API2/Tasks.pm``.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Any

#: by the kind of guest: its name in the API's paths, and the type of its migration task.
PATHS = {"vm": "qemu", "ct": "lxc"}
TASKS = {"vm": "qmigrate", "ct": "vzmigrate"}

_CLOUD_INIT = re.compile(r"vm-\d+-cloudinit")
_ERROR = re.compile(r"(?:ERROR: |(?=can't ))(.+)")


def list_obstacles(answer: dict[str, Any], targets: Collection[str]) -> list[str]:
    """Return the devices, images and storages that keep a running guest from all of the target nodes.

    :param answer: of ``GET /nodes/NODE/qemu/VMID/migrate``.
    """
    obstacles = list(answer.get("local_resources") or ())
    for name, device in (answer.get("mapped-resource-info") or {}).items():
        if not device.get("live-migration"):
            obstacles.append(name)
    for disk in answer.get("local_disks") or ():
        if disk.get("cdrom") and not _CLOUD_INIT.search(disk["volid"]):
            obstacles.append(disk["volid"])
    missing = [_list_missing(answer, node) for node in targets]
    if all(missing):
        obstacles += [name for names in missing for name in names]
    return sorted(set(obstacles))


def is_barred(answer: dict[str, Any], service: str, targets: Collection[str], idle: Collection[str]) -> bool:
    """Return whether HA's rules leave a guest none of the target nodes that could take it.

    :param idle: services that do not run. The answer names them too, but they bar no node (Usage.pm).
    """

    def is_blocked(node: str) -> bool:
        blockers = _get_objections(answer, node).get("blocking-ha-resources") or ()
        return any(row["sid"] == service or row["sid"] not in idle for row in blockers)

    usable = [node for node in targets if not _list_missing(answer, node)]
    return bool(usable) and all(map(is_blocked, usable))


def find_cause(log: Iterable[dict[str, Any]]) -> str:
    """Return the first error in a task's log; its status is only "migration aborted"."""
    errors = (_ERROR.search(line["t"]) for line in log)
    return next((match[1] for match in errors if match), "")


def _get_objections(answer: dict[str, Any], node: str) -> dict[str, Any]:
    by_node = answer.get("not_allowed_nodes") or answer.get("not-allowed-nodes") or {}
    return by_node.get(node) or {}


def _list_missing(answer: dict[str, Any], node: str) -> list[str]:
    objections = _get_objections(answer, node)
    return [*objections.get("unavailable_storages", ()), *objections.get("unavailable-resources", ())]
