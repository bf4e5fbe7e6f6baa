"""Stored JSON records, validated where they are read. A damaged one counts as missing, and a copy is kept."""

from __future__ import annotations

import glob
import json
import logging
import os
from typing import Any, TypedDict

from pve_corosync.cluster import answers
from pve_corosync.node import files

log = logging.getLogger(__name__)

#: between the name of a damaged file and its digest, in the name of its backup.
_MARK = ".damaged-"


class DamagedFile(TypedDict):
    """A stored file that was found damaged."""

    path: str
    backup: str
    in_place: bool  #: nothing has replaced or removed it since


class DamagedRecord(ValueError):
    """The bytes are not the record that they should be; the text says why."""


def parse(data: bytes | str, form: Any) -> Any:
    """Return a record as it was stored. Keys that the form does not have are a later release's, and pass.

    :param form: as for :func:`.cluster.answers.shaped`.
    :raises DamagedRecord: it is not JSON, or does not have the form.
    """
    try:
        record = json.loads(data)
        answers.shaped(form, record)
    except answers.BadAnswer as error:
        raise DamagedRecord(str(error)) from None
    except (ValueError, RecursionError):
        raise DamagedRecord("it is not JSON") from None
    return record


def read(path: str, form: Any) -> Any:
    """Return the record in a file, or None if it is missing or damaged.

    A damaged file stays in place. Its backup outlives the next write: see :func:`find_damaged`.
    """
    data = files.read(path)
    if data is None:
        return None
    try:
        return parse(data, form)
    except DamagedRecord as error:
        _back_up_damaged(path, data, error)
        return None


def find_damaged(*folders: str) -> list[DamagedFile]:
    """Return the files below some folders that were found damaged, as long as their backup is there."""
    damaged = []
    for folder in folders:
        pattern = os.path.join(glob.escape(folder), "**", f"*{_MARK}{'[0-9a-f]' * 8}")
        for backup in sorted(glob.glob(pattern, recursive=True)):
            path = backup.rpartition(_MARK)[0]
            damaged.append(DamagedFile(path=path, backup=backup, in_place=_is_backup_of(path, backup)))
    return damaged


def _is_backup_of(path: str, backup: str) -> bool:
    try:
        data = files.read(path)
    except OSError:
        return False
    return data is not None and _name_backup(path, data) == backup


def _name_backup(path: str, data: bytes) -> str:
    return f"{path}{_MARK}{files.sha256(data)[:8]}"


def _back_up_damaged(path: str, data: bytes, error: DamagedRecord) -> None:
    backup = _name_backup(path, data)
    try:
        if not os.path.exists(backup):
            files.replace(backup, data, mode=0o600)
    except OSError as failure:
        backup = f"none, {files.why(failure)}"
    log.warning("%s is damaged (%s) and counts as missing. Its backup: %s", path, error, backup)
