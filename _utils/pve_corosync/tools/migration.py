"""Parsers for a guest's migration in Proxmox VE: its preconditions, and the log of a failed task.

Sources: qemu-server ``PVE/API2/Qemu.pm`` (migrate_vm_precondition) and ``PVE/QemuMigrate.pm``; pve-container
``PVE/LXC/Migrate.pm`` and ``PVE/API2/LXC.pm``, which answers from Proxmox VE 9 on, and only about locks and
HA's rules; pve-manager ``PVE/API2/Tasks.pm``.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from pve_corosync.tools.storage import index_storages, is_shared

#: ``{kind of guest: its name in the paths of Proxmox VE's API}``
PATHS = {"vm": "qemu", "ct": "lxc"}
#: ``{kind of guest: the type of the task that migrates it}``
TASKS = {"vm": "qmigrate", "ct": "vzmigrate"}

#: the types of local storage from which a container migrates with its snapshots.
SNAPSHOT_TYPES = ("zfspool", "btrfs")

_CLOUD_INIT = re.compile(r"vm-\d+-cloudinit")
#: matches a linked clone's volume, whose name includes its base volume (as in ``parse_volname``).
_LINKED_CLONE = re.compile(r"[^:]+:(?:\d+/)?base(?:vol)?-\d+-[^/]+/")
#: captures the VMID of the guest that owns a volume (as in ``parse_volname``).
_OWNER = re.compile(r"[^:]+:(?:(\d+)/[^/]+|(?:vm|subvol)-(\d+)-[^/]+)")
_ERROR = re.compile(r"(?:ERROR: |(?=can't ))(.+)")
_LOCKED = re.compile(r"\b(?:VM|CT) is locked \((\S+)\)")
_MOUNT = re.compile(r"^(rootfs|mp\d+|unused\d+):\s*(\S.*)", re.MULTILINE)


def parse_refusal(error: str) -> dict[str, Any] | None:
    """Return ``{"lock": name}`` if the API call for a migration's preconditions failed on a guest's lock.

    Return None for any other error.
    """
    match = _LOCKED.search(error)
    return {"lock": match[1]} if match else None


def is_unknown_call(error: str) -> bool:
    """Return whether an error of ``pvesh`` says that this Proxmox VE does not have the API call."""
    return "handler defined for" in error


def list_obstacles(
    vmid: str, answer: dict[str, Any], targets: Collection[str], replicas: Collection[str]
) -> list[str]:
    """Return the locks, devices, disks and storages that leave a running guest no target node to migrate to.

    :param answer: The result of ``GET /nodes/NODE/qemu/VMID/migrate``, or of :func:`parse_refusal`.
    :param replicas: the nodes to which the guest is replicated.
    """
    obstacles = list(answer.get("local_resources") or ())
    if lock := answer.get("lock"):
        obstacles.append(_format_lock(lock))
    for name, device in (answer.get("mapped-resource-info") or {}).items():
        if not device.get("live-migration"):
            obstacles.append(name)
    for disk in answer.get("local_disks") or ():
        is_image = disk.get("cdrom") and not _CLOUD_INIT.search(disk["volid"])
        if is_image or disk["volid"].startswith("/"):
            obstacles.append(disk["volid"])
        obstacles += _list_foreign_volume(vmid, disk["volid"])
    missing = [_list_missing(answer, node, replicas) for node in targets]
    if all(missing):
        obstacles += [name for names in missing for name in names]
    return sorted(set(obstacles))


def list_container_obstacles(
    vmid: str, config: str, storages: Mapping[str, Mapping[str, str]], targets: Collection[str]
) -> list[str]:
    """Return the locks, mount points and storages that block a container's migration to at least one target.

    One such target is enough, because HA stops a container before it tries the migration, and may choose the
    same node again and again.

    :param config: The text of the container's config file.
    :param storages: The sections of storage.cfg, such as ``{"zfspool:tank": options}``.
    """
    current, *rest = re.split(r"^\[(.+)\]\s*$", config, flags=re.MULTILINE)
    by_name = index_storages(storages)
    obstacles = [_format_lock(lock) for lock in re.findall(r"^lock:\s*(\S+)", current, re.MULTILINE)]
    for key, volume, is_marked_shared in _list_mounts(current):
        name = volume.partition(":")[0]
        nodes = re.findall(r"[^\s,;]+", by_name.get(name, {}).get("nodes", ""))
        if volume.startswith("/") and not is_marked_shared:
            obstacles.append(f"{key} ({volume})")
        elif nodes and (lacking := [node for node in targets if node not in nodes]):
            obstacles.append(f"storage {name} (not on {', '.join(lacking)})")
        elif name in by_name and not is_shared(by_name[name]):
            obstacles += _list_foreign_volume(vmid, volume)
    for section, text in zip(rest[::2], rest[1::2]):
        if ":" in section:  # a section such as pve:pending is not a snapshot
            continue
        for _key, volume, _is_shared in _list_mounts(text):
            storage = by_name.get(volume.partition(":")[0])
            if storage and not _can_keep_snapshots(storage):
                obstacles.append(_format_snapshot(section, volume))
    return sorted(set(obstacles))


def list_allowed_nodes(
    answer: dict[str, Any], service: str, targets: Collection[str], idle: Collection[str]
) -> list[str]:
    """Return the target nodes to which HA's rules allow a guest to move.

    :param idle: The HA services that do not run. The API's answer lists them as blocking too, but they do not
        block any node (Usage.pm).
    """

    def is_blocked(node: str) -> bool:
        blockers = _get_objections(answer, node).get("blocking-ha-resources") or ()
        return any(row["sid"] == service or row["sid"] not in idle for row in blockers)

    return [node for node in targets if not is_blocked(node)]


def may_stay(answer: dict[str, Any], allowed: Collection[str], replicas: Collection[str]) -> bool:
    """Return whether HA may fail to move a guest: no node is allowed, or an allowed node cannot take it.

    :param answer: The API's answer on the preconditions for migrating the guest. It shows whether a node
        lacks a storage or device of the guest, or whether snapshots prevent the migration.
    :param allowed: The result of :func:`list_allowed_nodes`. HA chooses among these nodes by load alone.
    :param replicas: The nodes to which the guest is replicated.
    """
    return not allowed or any(_list_missing(answer, node, replicas) for node in allowed)


def find_cause(log: Iterable[dict[str, Any]]) -> str:
    """Return the first error in a migration's log; "" if it has none.

    The task's status says only "migration aborted".
    """
    errors = (_ERROR.search(line["t"]) for line in log)
    return next((match[1] for match in errors if match), "")


def _get_objections(answer: dict[str, Any], node: str) -> dict[str, Any]:
    by_node = answer.get("not_allowed_nodes") or answer.get("not-allowed-nodes") or {}
    return by_node.get(node) or {}


def _list_missing(answer: dict[str, Any], node: str, replicas: Collection[str]) -> list[str]:
    """Return what keeps a guest from migrating to a node: missing storages and devices, and its snapshots."""
    objections = _get_objections(answer, node)
    missing = [*objections.get("unavailable_storages", ()), *objections.get("unavailable-resources", ())]
    return missing + _list_snapshots(answer, node in replicas)


def _list_snapshots(answer: dict[str, Any], has_replica: bool) -> list[str]:
    """Return the snapshots that prevent a live migration: those of disks without a replica on its target."""
    snapshots = []
    for disk in answer.get("local_disks") or ():
        is_replicated = has_replica and disk.get("replicate", 1)
        is_exempt = disk.get("cdrom") or disk.get("is_vmstate") or disk["volid"].startswith("/")
        if not (is_replicated or is_exempt):
            names = disk.get("referenced_in_snapshot") or ()
            snapshots += [_format_snapshot(name, disk["volid"]) for name in names]
    return snapshots


def _list_foreign_volume(vmid: str, volume: str) -> list[str]:
    """Return a list with one obstacle if a local volume is a linked clone, or belongs to another guest.

    The API's preconditions report neither case.
    """
    if _LINKED_CLONE.match(volume):
        return [f"the linked clone {volume}"]
    owner = _OWNER.fullmatch(volume)
    if owner and (number := owner[1] or owner[2]) != vmid:
        return [f"{volume}, which belongs to guest {number}"]
    return []


def _list_mounts(config: str) -> list[tuple[str, str, bool]]:
    """Return the key, the volume or path, and the flag ``shared`` of each mount point of a container."""
    mounts = []
    for key, value in _MOUNT.findall(config):
        options = {}
        for entry in value.strip().split(","):
            name, equals, setting = entry.partition("=")
            options[name if equals else "volume"] = setting if equals else name
        mounts.append((key, options.get("volume", ""), options.get("shared") in ("1", "on", "yes", "true")))
    return mounts


def _can_keep_snapshots(storage: Mapping[str, str]) -> bool:
    return storage["type"] in SNAPSHOT_TYPES or is_shared(storage)


def _format_lock(name: str) -> str:
    return f"lock ({name})"


def _format_snapshot(name: str, volume: str) -> str:
    return f"snapshot {name} of {volume}"
