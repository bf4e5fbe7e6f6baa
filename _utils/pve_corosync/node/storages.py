"""The state of this node's storages, according to Proxmox VE."""

from __future__ import annotations

import os
from collections.abc import Mapping

from pve_corosync.node import files, subprocesses
from pve_corosync.tools import storage, zfs

#: Timeout in seconds of commands that query storages, such as ``pvesm status`` and ``zfs``. It is long enough
#: for ``pvesm status`` if one storage server is down.
TIMEOUT = 15.0
LIST_LOGICAL_VOLUMES = ["lvs", "--noheadings", "-o", "lv_name", "--"]
#: How many snapshot names fit on one command line: a name has at most 255 bytes, and Linux allows at least
#: 128 KiB of arguments.
SNAPSHOTS_PER_CALL = 400
#: A marker file that is created when this node joins a cluster, or when ``pve_guests.missing_disks`` finds
#: that a guest's disk is absent. While it exists, all guests of this node are checked for missing disks. It
#: is removed once all their disks have been found here.
DOUBT_FILE = f"{files.STATE_DIR}/disks-in-doubt"


def read_states(timeout: float = TIMEOUT, config: str = "") -> dict[str, bool]:
    """Return ``{storage: whether it is active}`` of the storages that are enabled on this node.

    Like pvestatd, ``pvesm status`` activates what it can. It asks all storages in turn, even with
    ``--storage``, so one mount that hangs leaves the state of all unknown.

    :param config: the content of ``storage.cfg``.
    :raises files.Failed: ``pvesm`` fails, or does not answer in time.
    :raises OutputError: ``pvesm`` prints something other than its table.
    """
    timeout = storage.extend_status_timeout(timeout, storage.parse_storages(config, files.host()).values())
    return storage.parse_states(subprocesses.output(["pvesm", "status"], timeout))


def read_snapshots() -> str:
    return subprocesses.output(zfs.LIST_SNAPSHOTS, TIMEOUT)


def find_volumes(pools: Mapping[str, storage.Pool]) -> dict[str, dict[str, storage.Volume] | None]:
    """Return ``{storage: its volumes}``, with None for a storage that is absent, not imported or unmounted.

    ZFS, LVM and the folders are queried directly, because ``pvesm`` does not know the cluster's storages
    before the node has joined. A ZFS dataset whose first copy is only partly received does not count as a
    volume.

    :raises files.Failed: a query fails, or does not answer in time.
    """
    result: dict[str, dict[str, storage.Volume] | None] = dict.fromkeys(pools)
    if on_zfs := {name: pool for name, pool in pools.items() if pool["type"] == "zfspool"}:
        result.update(_find_zfs_volumes(on_zfs))
    for name, pool in pools.items():
        if name not in on_zfs and (volumes := _list_volume_names(name, pool)) is not None:
            result[name] = {f"{name}:{key}": storage.Volume(synced=None, is_written=False) for key in volumes}
    return result


def _find_zfs_volumes(pools: Mapping[str, storage.Pool]) -> dict[str, dict[str, storage.Volume]]:
    properties = subprocesses.output(zfs.LIST_PROPERTIES, TIMEOUT)
    snapshots = read_snapshots()
    places = {pool["place"] for pool in pools.values()}
    recent = sorted({*zfs.list_base_snapshots(snapshots), *zfs.list_later_snapshots(snapshots)})
    properties += _read_properties([name for name in recent if name.rpartition("/")[0] in places])
    times = zfs.parse_sync_times(snapshots, pools)
    result: dict[str, dict[str, storage.Volume]] = {}
    for name, pool in pools.items():
        datasets = zfs.parse_datasets(properties, snapshots, pool["place"])
        if datasets is None:
            continue
        volumes = result[name] = {}
        for child, dataset in datasets.items():
            if dataset.is_inconsistent:
                continue
            key = f"{name}:{child}"
            volumes[key] = storage.Volume(synced=times.get(key), is_written=dataset.is_written)
            if dataset.is_receiving:
                volumes[key]["is_receiving"] = True
    return result


def _read_properties(snapshots: list[str]) -> str:
    """Return the ``zfs list`` rows of these snapshots, except those that a replication has deleted."""
    rows = ""
    for start in range(0, len(snapshots), SNAPSHOTS_PER_CALL):
        batch = snapshots[start : start + SNAPSHOTS_PER_CALL]
        result = subprocesses.run([*zfs.LIST_PROPERTIES, *batch], timeout=TIMEOUT)
        if result.late or (result.rc and not zfs.has_only_missed_names(result.err)):
            raise files.Failed(f"zfs list: {result.complaint}")
        rows += result.out
    return rows


def check_needs(needs: list[str]) -> dict[str, bool | None]:
    """Return for each path or LVM volume group whether this node has it; None if that is not known.

    An empty folder gives None, because it may be a mount point without its file system. The checks run in
    child processes, because a mount can hang.
    """
    commands = {}
    for need in needs:
        if need.startswith("/"):
            commands[need] = ["find", "-H", files.path(need), "-maxdepth", "0", "!", "-empty"]
        else:
            commands[need] = [*LIST_LOGICAL_VOLUMES, need]
    provided: dict[str, bool | None] = dict.fromkeys(needs)
    for need, result in subprocesses.run_all(commands, TIMEOUT).items():
        if result.rc == 0 and result.out.strip():
            provided[need] = True
        elif result.rc != subprocesses.NOT_FOUND and storage.reports_absence(result.err):
            provided[need] = False
    return provided


def list_importable_pools() -> list[str]:
    """Return the ZFS pools that are attached and not imported. Without a name, ``zpool import`` only lists.

    :raises files.Failed: it fails, or does not answer in time.
    """
    result = subprocesses.run(["zpool", "import"], timeout=TIMEOUT)
    if result.rc not in (0, subprocesses.NOT_FOUND) and not zfs.lists_no_pools(result.err):
        raise files.Failed(f"zpool import: {result.complaint}")
    return zfs.parse_importable_pools(result.out)


def _list_volume_names(name: str, pool: storage.Pool) -> list[str] | None:
    if pool["type"] in storage.LVM_TYPES:
        return _list_logical_volumes(pool["place"])
    if pool["type"] in storage.FOLDER_TYPES:
        return _list_images(pool)
    result = subprocesses.run(["pvesm", "list", name], timeout=TIMEOUT)
    return [key.partition(":")[2] for key in storage.parse_volumes(result.out)] if result.rc == 0 else None


def _list_logical_volumes(place: str) -> list[str] | None:
    group, _, thin_pool = place.partition("/")
    result = subprocesses.run([*LIST_LOGICAL_VOLUMES, group], timeout=TIMEOUT)
    if result.late:
        raise files.Failed(f"lvs: {result.complaint}")
    names = result.out.split()
    return None if result.rc or (thin_pool and thin_pool not in names) else names


def _list_images(pool: storage.Pool) -> list[str] | None:
    """Return the disk images of a storage that is a folder; None if it is missing, unmounted or unreadable.

    On Btrfs, a raw image's entry has no suffix (BTRFSPlugin.pm), so ``.raw`` is added.
    """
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
    except OSError:
        # The folder cannot be listed, for example because its disk has failed. The storage counts as absent.
        return None
    names = [f"{vmid}/{name}" for vmid, entries in folders.items() for name in entries]
    return [f"{name}.raw" if pool["type"] == "btrfs" and "." not in name else name for name in names]


def _list_folder(path: str) -> list[str]:
    """Return the entries of a folder, or [] if it is missing. Unlike ``glob``, this raises other errors."""
    try:
        return os.listdir(path)
    except (FileNotFoundError, NotADirectoryError):
        return []


def has_disks_in_doubt() -> bool:
    """Return whether guests of this node may have lost their disks in a reinstallation.

    That holds from when the node joins a cluster or a disk is found missing, until a check finds all disks.
    """
    return os.path.exists(files.path(DOUBT_FILE))


def set_disks_in_doubt(is_in_doubt: bool) -> None:
    if is_in_doubt:
        files.write_json(files.path(DOUBT_FILE), {})
    else:
        files.remove(files.path(DOUBT_FILE))
