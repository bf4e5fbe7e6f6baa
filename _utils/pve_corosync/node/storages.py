"""The state of this node's storages, according to Proxmox VE."""

from __future__ import annotations

import os
from collections.abc import Mapping

from pve_corosync.node import files, subprocesses
from pve_corosync.tools import storage

#: Seconds for ``pvesm status``. They suffice for one server that is down.
TIMEOUT = 15.0
LIST_WRITTEN = ["zfs", "list", "-H", "-p", "-o", "name,written"]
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


def read_snapshots() -> str:
    return subprocesses.output(["zfs", "list", "-H", "-t", "snapshot", "-o", "name"], TIMEOUT)


def find_volumes(pools: Mapping[str, storage.Pool]) -> dict[str, dict[str, storage.Volume] | None]:
    """Return ``{storage: its volumes}``; None for one that is absent, or not imported or mounted.

    It asks ZFS, LVM and the folders themselves: before its join, a node's ``pvesm`` does not know the
    cluster's storages.

    :raises files.Failed: one of them fails, or does not answer in time.
    """
    datasets = ""
    times = {}
    if places := {pool["place"] for pool in pools.values() if pool["type"] == "zfspool"}:
        datasets = subprocesses.output(LIST_WRITTEN, TIMEOUT)
        snapshots = read_snapshots()
        times = storage.parse_sync_times(snapshots, pools)
        later = [
            name for name in storage.list_later_snapshots(snapshots) if name.rpartition("/")[0] in places
        ]
        if later:
            datasets += subprocesses.output([*LIST_WRITTEN, *later], TIMEOUT)
    result: dict[str, dict[str, storage.Volume] | None] = dict.fromkeys(pools)
    for name, pool in pools.items():
        if pool["type"] == "zfspool":
            written = storage.parse_datasets(datasets, pool["place"])
        else:
            names = _list_volume_names(name, pool)
            written = None if names is None else dict.fromkeys(names, False)
        if written is not None:
            volumes = {f"{name}:{volume}": is_written for volume, is_written in written.items()}
            result[name] = {
                key: storage.Volume(synced=times.get(key), is_written=value) for key, value in volumes.items()
            }
    return result


def list_importable_pools() -> list[str]:
    """Return the ZFS pools that are attached and not imported. Without a name, ``zpool import`` only lists.

    :raises files.Failed: it fails, or does not answer in time.
    """
    result = subprocesses.run(["zpool", "import"], timeout=TIMEOUT)
    if result.rc not in (0, subprocesses.NOT_FOUND) and not storage.lists_no_pools(result.err):
        raise files.Failed(f"zpool import: {result.complaint}")
    return storage.parse_importable_pools(result.out)


def _list_volume_names(name: str, pool: storage.Pool) -> list[str] | None:
    if pool["type"] in storage.LVM_TYPES:
        return _list_logical_volumes(pool["place"])
    if pool["type"] in storage.FOLDER_TYPES:
        return _list_images(pool)
    result = subprocesses.run(["pvesm", "list", name], timeout=TIMEOUT)
    return [key.partition(":")[2] for key in storage.parse_volumes(result.out)] if result.rc == 0 else None


def _list_logical_volumes(place: str) -> list[str] | None:
    group, _, thin_pool = place.partition("/")
    result = subprocesses.run(["lvs", "--noheadings", "-o", "lv_name", "--", group], timeout=TIMEOUT)
    if result.late:
        raise files.Failed(f"lvs: {result.complaint}")
    names = result.out.split()
    return None if result.rc or (thin_pool and thin_pool not in names) else names


def _list_images(pool: storage.Pool) -> list[str] | None:
    """Return the disks in a folder. On Btrfs, a raw image has no suffix there (BTRFSPlugin.pm)."""
    folder = files.path(pool["place"])
    if pool["place"] != storage.INSTALLED_FOLDER and not os.path.isdir(folder):
        return None
    if mountpoint := pool.get("mountpoint"):
        mounts = files.read_text(files.path("/proc/mounts"))
        if not storage.is_mounted(mounts, os.path.realpath(mountpoint)):
            return None
    images = f"{folder}/{pool.get('images', 'images')}"
    try:
        folders = {vmid: _list_folder(f"{images}/{vmid}") for vmid in _list_folder(images)}
    except OSError:  # as on a disk that has failed under its file system
        return None
    names = [f"{vmid}/{name}" for vmid, entries in folders.items() for name in entries]
    return [f"{name}.raw" if pool["type"] == "btrfs" and "." not in name else name for name in names]


def _list_folder(path: str) -> list[str]:
    """Return the entries of a folder; none if there is no such folder. Unlike ``glob``, it can fail."""
    try:
        return os.listdir(path)
    except (FileNotFoundError, NotADirectoryError):
        return []


def has_disks_in_doubt() -> bool:
    """Return whether guests of this node may have lost their disks in a reinstallation."""
    return os.path.exists(files.path(DOUBT_FILE))


def set_disks_in_doubt(is_in_doubt: bool) -> None:
    if is_in_doubt:
        files.write_json(files.path(DOUBT_FILE), {})
    else:
        files.remove(files.path(DOUBT_FILE))
