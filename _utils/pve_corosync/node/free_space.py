"""The file systems of this node that will soon be too full for a failover."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable
from typing import TypedDict

#: a file system is low with less than this share of its space or inodes free.
LOW_SHARE = 0.1
#: so many free bytes are enough on a file system of any size.
ENOUGH_BYTES = 10 * 2**30


class LowDisk(TypedDict):
    """A file system that is running out of something."""

    folder: str  #: its mount point
    lacks: str  #: ``space`` or ``inodes``
    percent: int  #: what is free of that


def list_low_disks(folders: Iterable[str]) -> list[LowDisk]:
    """Return what the file systems of some folders lack. The folders need not exist."""
    rows = []
    for mount in sorted({_find_mount_point(folder) for folder in folders}):
        with contextlib.suppress(OSError):  # what is not known is no alarm
            state = os.statvfs(mount)
            amounts = {"inodes": (state.f_favail, state.f_files)}  # Btrfs has no number of inodes
            if state.f_bavail * state.f_frsize < ENOUGH_BYTES:
                amounts["space"] = (state.f_bavail, state.f_blocks)
            rows += [
                LowDisk(folder=mount, lacks=name, percent=100 * free // total)
                for name, (free, total) in amounts.items()
                if free < LOW_SHARE * total
            ]
    return rows


def _find_mount_point(folder: str) -> str:
    path = os.path.realpath(folder)
    while not os.path.ismount(path):
        path = os.path.dirname(path)
    return path
