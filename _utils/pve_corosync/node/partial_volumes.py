"""The record of the volumes that were left half written when this project killed their ``pvesm import``.

ZFS discards an incomplete stream. On LVM and in a directory, the data that ``dd`` has written stays, and
looks like any other volume (``volume_import`` in PVE/Storage/Plugin.pm and LVMPlugin.pm). A later migration
can reuse the volume's name for a guest's only disk, so the record identifies the file itself, and not just
its name.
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
from pve_corosync.texts import decode_utf8

RECORD = f"{files.STATE_DIR}/partial-volumes.json"
_SCHEMA = {"volumes!": [{"volume! path! identity!": text}]}


class PartialVolume(TypedDict):
    volume: str
    path: str
    identity: str


def find_output(family: Iterable[Process]) -> str:
    """Return the path of the file that an import's ``dd`` is writing.

    Return "" if there is no ``dd``, or if that path now belongs to another file.

    :param family: The import process and its descendants.
    """
    for process in family:
        words = process.read_argv() if process.name == "dd" else []
        for path in (decode_utf8(word.removeprefix("of=")) for word in words if word.startswith("of=")):
            if process.is_writing_to(path):
                return path
    return ""


def record_volume(requested: str, path: str) -> None:
    """Record the half-written volume of an import that was killed.

    :param requested: The volume ID on the import's command line. If that volume existed, the import has
        chosen another name, so the name is taken from ``path``.
    """
    volume = re.sub(r"[^:/]+$", lambda _name: os.path.basename(path), requested)
    if identity := _identify_file(path):
        rows = [*_read_unchanged(), PartialVolume(volume=volume, path=path, identity=identity)]
        files.write_json(files.path(RECORD), {"volumes": rows})


def list_volumes() -> list[str]:
    """Return the volumes that were left half written when this project killed their ``pvesm import``.

    A volume is left out once it may hold other data, such as a guest's only disk: if its file was replaced,
    if an image file was written to, or, for a device, after a reboot, which invalidates the recorded inode.
    """
    return [row["volume"] for row in _read_unchanged()]


def _read_unchanged() -> list[PartialVolume]:
    with contextlib.suppress(OSError):
        if record := stored_records.read(files.path(RECORD), _SCHEMA):
            return [row for row in record["volumes"] if _identify_file(row["path"]) == row["identity"]]
    return []


def _identify_file(path: str) -> str:
    """Return a string that distinguishes a file from a later file at the same path; "" if it is missing.

    For a device the string includes the boot id, because a device's inode is valid only until the next boot.
    """
    try:
        status = os.stat(path)
    except OSError:
        return ""
    return f"{status.st_ino} {status.st_mtime_ns if stat.S_ISREG(status.st_mode) else files.boot_id()}"
