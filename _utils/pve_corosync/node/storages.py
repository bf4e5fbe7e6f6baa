"""The state of this node's storages, according to Proxmox VE."""

from __future__ import annotations

import glob
import os
from collections.abc import Mapping

from pve_corosync.node import files, subprocesses
from pve_corosync.tools import storage

#: Seconds for ``pvesm status``. They suffice for one server that is down.
TIMEOUT = 15.0
#: exists from a node's join until all disks of its guests were seen on it.
DOUBT_FILE = f"{files.STATE_DIR}/disks-in-doubt"


def read_states(timeout: float = TIMEOUT, config: str = "") -> dict[str, bool]:
    """Return ``{storage: whether it is active}`` of the storages that are enabled on this node.

    Like pvestatd, ``pvesm status`` activates what it can. It asks all storages in turn, even with
    ``--storage``, so one mount that hangs leaves the state of all unknown.

    :param config: the content of ``storage.cfg``.
    :raises files.Failed: it fails, or does not answer in time.
    :raises OutputError: it prints something else than its table.
    """
    timeout = storage.extend_status_timeout(timeout, storage.parse_storages(config, files.host()).values())
    return storage.parse_states(subprocesses.output(["pvesm", "status"], timeout))


def list_volumes(name: str) -> set[str] | None:
    """Return the volumes of a storage; None if it cannot be read, such as a pool that is not imported."""
    result = subprocesses.run(["pvesm", "list", name], timeout=TIMEOUT)
    return storage.parse_volumes(result.out) if result.rc == 0 else None


def read_sync_times(pools: Mapping[str, storage.Pool]) -> dict[str, int]:
    """Return ``{volume: time of its last replication}`` of the replicated volumes in some pools."""
    snapshots = subprocesses.output(["zfs", "list", "-H", "-t", "snapshot", "-o", "name"], TIMEOUT)
    return storage.parse_sync_times(snapshots, pools)


def find_volumes(pools: Mapping[str, storage.Pool]) -> dict[str, dict[str, storage.Volume] | None]:
    """Return ``{storage: its volumes, None if this node lacks the pool}``, without types that are not known.

    It asks ZFS and LVM themselves: before its join, a node's ``pvesm`` does not know the cluster's storages.

    :raises files.Failed: one of them fails, or does not answer in time.
    """
    datasets = ""
    times = {}
    if any(pool["type"] == "zfspool" for pool in pools.values()):
        datasets = subprocesses.output(["zfs", "list", "-H", "-p", "-o", "name,written"], TIMEOUT)
        times = read_sync_times(pools)
    result: dict[str, dict[str, storage.Volume] | None] = {}
    for name, pool in pools.items():
        if pool["type"] == "zfspool":
            written = storage.parse_datasets(datasets, pool["place"])
        elif pool["type"] in ("lvm", "lvmthin"):
            written = _list_logical_volumes(pool["place"])
        elif pool["type"] == "dir":
            written = dict.fromkeys(glob.glob("*/*", root_dir=files.path(f"{pool['place']}/images")), False)
        else:
            continue
        volumes = {f"{name}:{volume}": is_written for volume, is_written in (written or {}).items()}
        rows = {
            key: storage.Volume(synced=times.get(key), is_written=value) for key, value in volumes.items()
        }
        result[name] = None if written is None else rows
    return result


def _list_logical_volumes(place: str) -> dict[str, bool] | None:
    group, _, thin_pool = place.partition("/")
    result = subprocesses.run(["lvs", "--noheadings", "-o", "lv_name", "--", group], timeout=TIMEOUT)
    if result.late:
        raise files.Failed(f"lvs: {result.complaint}")
    names = result.out.split()
    return None if result.rc or (thin_pool and thin_pool not in names) else dict.fromkeys(names, False)


def has_disks_in_doubt() -> bool:
    """Return whether guests of this node may have lost their disks in a reinstallation."""
    return os.path.exists(files.path(DOUBT_FILE))


def set_disks_in_doubt(is_in_doubt: bool) -> None:
    if is_in_doubt:
        files.write_json(files.path(DOUBT_FILE), {})
    else:
        files.remove(files.path(DOUBT_FILE))
