"""The record of the volumes that ended imports have left half written.

ZFS discards half a stream. On LVM and in a directory, what ``dd`` has written stays, and looks like any other
volume (``volume_import`` in PVE/Storage/Plugin.pm and LVMPlugin.pm). A later migration can give its name to a
guest's only disk, so the record identifies the file and not the name.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
from collections.abc import Iterable
from typing import TypedDict

from pve_corosync.cluster.response_schemas import text
from pve_corosync.node import files, stored_records
from pve_corosync.node.processes import Process

RECORD = f"{files.STATE_DIR}/partial-volumes.json"
_SCHEMA = {"volumes!": [{"volume! path! identity!": text}]}


class PartialVolume(TypedDict):
    volume: str
    path: str
    identity: str


def find_output(family: Iterable[Process]) -> str:
    """Return the file that an import's ``dd`` writes; "" without one, or if another file has its name."""
    for process in family:
        words = process.read_argv() if process.name == "dd" else []
        for path in (word.removeprefix("of=") for word in words if word.startswith("of=")):
            if process.is_writing_to(path):
                return path
    return ""


def record_volume(requested: str, path: str) -> None:
    """Record the output of an import that has ended.

    :param requested: the volume on its command line. If that existed, the import has taken another name.
    """
    volume = re.sub(r"[^:/]+$", lambda _name: os.path.basename(path), requested)
    if identity := _identify_file(path):
        rows = [*_read_unchanged(), PartialVolume(volume=volume, path=path, identity=identity)]
        files.write_json(files.path(RECORD), {"volumes": rows})


def list_volumes() -> list[str]:
    """Return the recorded volumes that are still as their import has left them."""
    return [row["volume"] for row in _read_unchanged()]


def _read_unchanged() -> list[PartialVolume]:
    with contextlib.suppress(OSError):
        if record := stored_records.read(files.path(RECORD), _SCHEMA):
            return [row for row in record["volumes"] if _identify_file(row["path"]) == row["identity"]]
    return []


def _identify_file(path: str) -> str:
    """Return what tells a file from a later one at its path, or "". A device's inode holds for one boot."""
    try:
        status = os.stat(path)
    except OSError:
        return ""
    return f"{status.st_ino} {status.st_mtime_ns if stat.S_ISREG(status.st_mode) else files.boot_id()}"
