"""Parsers for ``zfs list`` and ``zpool import``.

While ZFS receives an increment, it writes to a hidden clone of the base snapshot, ``DATASET/%recv``. A first
copy is an ordinary dataset that is ``inconsistent`` until its first snapshot is complete (OpenZFS 2.3).
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from pve_corosync.texts import split_lines
from pve_corosync.tools.storage import Pool

#: lists only the snapshots' names, which is quick. Any other property makes ZFS open each snapshot.
LIST_SNAPSHOTS = ["zfs", "list", "-H", "-t", "snapshot", "-o", "name"]
LIST_PROPERTIES = ["zfs", "list", "-H", "-p", "-o", "name,written,inconsistent,clones"]


@dataclass
class Dataset:
    """The state of a volume or a file system."""

    is_written: bool = False  #: whether the dataset was written to since its last replication
    is_inconsistent: bool = False
    is_receiving: bool = False  #: whether ZFS holds a partly received incremental stream for the dataset


def parse_sync_times(snapshots: str, pools: Mapping[str, Pool]) -> dict[str, int]:
    """Return ``{volume: time of its last replication}``, which is in the name of a snapshot.

    :param snapshots: the output of :data:`LIST_SNAPSHOTS`.
    """
    times: dict[str, int] = {}
    for place, dataset, stamp in re.findall(r"(?m)^(\S+)/(\S+)@__replicate_\d+-\d+_(\d+)__$", snapshots):
        for volume in (f"{name}:{dataset}" for name, pool in pools.items() if pool["place"] == place):
            times[volume] = max(int(stamp), times.get(volume, 0))
    return times


def list_later_snapshots(snapshots: str) -> list[str]:
    """Return the snapshots that were taken after the last replication of their dataset.

    :param snapshots: the output of :data:`LIST_SNAPSHOTS`, in the order of their creation.
    """
    later: dict[str, list[str]] = {}
    for name in split_lines(snapshots):
        dataset, _, snapshot = name.partition("@")
        if snapshot.startswith("__replicate_"):
            later[dataset] = []
        elif dataset in later:
            later[dataset].append(name)
    return [name for names in later.values() for name in names]


def find_rollback_snapshot(snapshots: str, dataset: str, before: float) -> str:
    """Return a dataset's last replication snapshot before a time, or "".

    The result is also "" if a rollback to it would destroy a snapshot that is not one of a replication.

    :param snapshots: the output of :data:`LIST_SNAPSHOTS`, in the order of their creation.
    """
    base = ""
    for name in split_lines(snapshots):
        if name.startswith(f"{dataset}@"):
            stamp = re.search(r"@__replicate_\d+-\d+_(\d+)__$", name)
            if not stamp:
                base = ""
            elif int(stamp[1]) < before:
                base = name
    return base


def list_base_snapshots(snapshots: str) -> list[str]:
    """Return the snapshots on which an incremental replication can be based.

    These are all replication snapshots, and the newest snapshot of each dataset.
    """
    names = split_lines(snapshots)
    newest = {name.partition("@")[0]: name for name in names}
    return [*(name for name in names if "@__replicate_" in name), *newest.values()]


def parse_datasets(properties: str, snapshots: str, parent: str) -> dict[str, Dataset] | None:
    """Return the children of a dataset by name; None if it does not exist.

    The property ``written`` counts only from the previous snapshot. So a child also counts as written to if
    any of its snapshots since the last replication has written data.

    :param properties: the output of :data:`LIST_PROPERTIES`, for datasets and some of their snapshots.
    :param snapshots: the output of :data:`LIST_SNAPSHOTS`.
    """
    rows = re.findall(r"(?m)^(.+)\t(\S+)\t(\S+)\t(.*)$", properties)
    if all(row[0] != parent for row in rows):
        return None
    later = set(list_later_snapshots(snapshots))
    children: dict[str, Dataset] = {}
    for name, written, inconsistent, clones in rows:
        path = name.partition("@")[0]
        folder, _, child = path.rpartition("/")
        if folder != parent:
            continue
        dataset = children.setdefault(child, Dataset())
        dataset.is_written |= (name == path or name in later) and written not in ("0", "-")
        dataset.is_inconsistent |= name == path and inconsistent == "1"
        dataset.is_receiving |= f"{path}/%recv" in clones.split(",")
    return children


def has_only_missed_names(error: str) -> bool:
    """Return whether ``zfs list`` has failed only because some of the named datasets do not exist."""
    return re.fullmatch(r"(cannot open '.+': dataset does not exist\n?)+", error) is not None


def parse_importable_pools(text: str) -> list[str]:
    """Return the pools that ``zpool import`` lists."""
    return re.findall(r"(?m)^ *pool: (.+)$", text)


def lists_no_pools(error: str) -> bool:
    """Return whether ``zpool import`` has found nothing; some releases exit with 1 then."""
    return "no pools available" in error
