"""
The guests of this Proxmox VE node: whether each is running, starts at boot, and has its disks.

:depends: pve-cluster, qemu-server, pve-container

.. versionadded:: 0.4.0
"""

import functools
import json
import time
from typing import TYPE_CHECKING

from pve_corosync.node.upgrade import renew

renew(globals())

from pve_corosync.adapters import salt_module as shell
from pve_corosync.adapters.salt_module import public
from pve_corosync.api.public_function import internal
from pve_corosync.node import files, storages
from pve_corosync.tools import guests, storage
from pve_corosync.tools.corosync import OutputError

if TYPE_CHECKING:
    from pve_corosync.adapters.salt_globals import __salt__

__virtualname__ = "pve_guests"

__func_alias__ = {"list_": "list"}

#: ``qm`` and ``pct`` are Perl programs that load all of PVE's API.
LIST_TIMEOUT = 15.0
#: type in ``/etc/pve/.vmlist`` -> configuration folder, list command, parser of its output.
TYPES = {
    "qemu": ("qemu-server", ["qm", "list"], guests.parse_qm_list),
    "lxc": ("lxc", ["pct", "list"], guests.parse_pct_list),
}


def __virtual__() -> str | tuple[bool, str]:
    return shell.virtual(__virtualname__, "pmxcfs", "pve-cluster")


@public
def list_() -> dict:
    """
    List the guests on this node. It works without quorum.

    Returns ``{"100": {"kind": "vm" or "ct", "name", "runs": bool, "onboot": bool, "ids"}}``, from
    ``/etc/pve/.vmlist``, ``qm`` and ``pct``. ``ids`` lists the guest's SMBIOS UUID and MAC addresses.

    CLI Example:

    .. code-block:: bash

        salt 'pve*' pve_guests.list
    """
    configs = _read_configs()
    result = {}
    for folder, command, parse in TYPES.values():
        if texts := {vmid: text for (place, vmid), text in configs.items() if place == folder}:
            listed = parse(shell.run(command, LIST_TIMEOUT))
            for vmid in filter(listed.__contains__, texts):
                settings = {"onboot": guests.starts_at_boot(texts[vmid]), "ids": guests.list_ids(texts[vmid])}
                result[vmid] = listed[vmid] | settings
    return result


@internal
@public
def missing_disks() -> dict:
    """Return the guests of this node that lack local disks. While there are any, the node's facts say so.

    Returns ``{"100": {"folder", "disks": [all local volumes], "missing": [volume], "unreadable":
    [storage]}}``. The volumes of an unreadable storage, such as a disabled one, are among the missing ones.
    """
    config = _read_storage_cfg()
    enabled = storage.parse_storages(config, files.host())
    local = storage.list_local_storages(config)
    list_volumes = functools.cache(lambda name: storages.list_volumes(name) if name in enabled else None)
    result = {}
    for (folder, vmid), text in _read_configs().items():
        disks = {disk: name for disk in guests.list_disks(text) if (name := disk.partition(":")[0]) in local}
        if missing := [disk for disk, name in disks.items() if disk not in (list_volumes(name) or ())]:
            unreadable = sorted({name for name in disks.values() if list_volumes(name) is None})
            result[vmid] = {"folder": folder, "disks": [*disks], "missing": missing, "unreadable": unreadable}
    storages.set_disks_in_doubt(bool(result))
    return result


@internal
@public
def replicas() -> dict:
    """Return ``{volume: seconds since its last replication}`` of the replicated volumes on this node."""
    config = _read_storage_cfg()
    if all(row.type != "zfspool" for row in storage.parse_storages(config, files.host()).values()):
        return {}
    snapshots = shell.run(["zfs", "list", "-H", "-t", "snapshot", "-o", "name"], LIST_TIMEOUT)
    times = storage.parse_sync_times(snapshots, config)
    return {volume: max(0, int(time.time()) - synced) for volume, synced in times.items()}


def _read_storage_cfg() -> str:
    return __salt__["pmxcfs.files"]("storage.cfg")["storage.cfg"] or ""


def _read_configs() -> dict[tuple[str, str], str]:
    """Return ``{(folder, VMID): configuration}`` of this node's guests."""
    node = files.host()
    read = __salt__["pmxcfs.files"]
    try:
        all_guests = json.loads(read(".vmlist")[".vmlist"] or "{}").get("ids") or {}
        local_guests = {vmid: row["type"] for vmid, row in all_guests.items() if row["node"] == node}
    except (ValueError, KeyError, TypeError, AttributeError) as exc:
        raise OutputError("/etc/pve/.vmlist", repr(exc), "not understood") from None
    keys = [(TYPES[kind][0], vmid) for vmid, kind in local_guests.items() if kind in TYPES]
    paths = {(folder, vmid): f"nodes/{node}/{folder}/{vmid}.conf" for folder, vmid in keys}
    texts = read(*paths.values()) if paths else {}
    return {key: texts[path] or "" for key, path in paths.items()}
