"""The free space of a node or the master: whether a disk is full, and which ones soon will be."""

from __future__ import annotations

import contextlib
import errno
import os
import tempfile
from collections.abc import Iterable
from typing import TypedDict

#: a file system is low with less than this share of its space or inodes free.
LOW_SHARE = 0.1
#: a file system with this many free bytes is never low on space, however large it is.
ENOUGH_BYTES = 10 * 2**30
#: bytes that a change of the links needs at least in each directory.
NEEDED_BYTES = 2**16


class LowDisk(TypedDict):
    """A file system that is running out of space or inodes."""

    folder: str  #: the mount point of the file system
    lacks: str  #: ``space`` or ``inodes``
    percent: int  #: the percentage of the space or inodes that is still free


def find_write_error(folder: str, needed_bytes: int = NEEDED_BYTES) -> str:
    """Return why a folder's file system takes no more data: it is full or read-only. Otherwise return "".

    No counter proves that a disk is full. Root can often write while ``f_bavail`` is 0, and ext4 counts
    blocks in ``f_bfree`` that even root cannot use. So a disk without available space gets a test write.

    :param folder: If it does not exist, its nearest existing parent is examined.
    :raises OSError: the file system cannot be examined.
    """
    existing = os.path.abspath(folder)
    while not os.path.isdir(existing):
        existing = os.path.dirname(existing)
    state = os.statvfs(existing)
    if state.f_flag & os.ST_RDONLY:
        return os.strerror(errno.EROFS)
    # Btrfs reports a total of 0 inodes, which does not mean that it has run out of them.
    has_inodes = state.f_favail or not state.f_files
    if has_inodes and state.f_bavail * state.f_frsize >= needed_bytes:
        return ""
    try:
        with tempfile.TemporaryFile(dir=existing) as file:
            # Write random bytes, because ZFS would compress zeros to almost nothing.
            file.write(os.urandom(needed_bytes))
    except OSError as exc:
        return exc.strerror or str(exc)
    return ""


def list_low_disks(folders: Iterable[str]) -> list[LowDisk]:
    """Return the file systems of these folders that are low on space or inodes. A folder need not exist."""
    rows = []
    for mount in sorted({_find_mount_point(folder) for folder in folders}):
        with contextlib.suppress(OSError):  # a file system that cannot be examined is not reported
            state = os.statvfs(mount)
            # ``{resource: (free, total)}``. Btrfs reports a total of 0 inodes, so it never counts as low on
            # inodes.
            amounts = {"inodes": (state.f_favail, state.f_files)}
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
