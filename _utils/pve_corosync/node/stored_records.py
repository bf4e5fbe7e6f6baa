"""Reading stored JSON records, with validation. A damaged record counts as missing, and is backed up."""

from __future__ import annotations

import glob
import json
import logging
import os
from typing import Any, TypedDict

from pve_corosync.cluster import response_schemas
from pve_corosync.node import files
from pve_corosync.texts import MAX_FILE, TOO_LARGE

log = logging.getLogger(__name__)

#: the backup of a damaged file is named ``FILE.damaged-DIGEST``.
_BACKUP_INFIX = ".damaged-"


class DamagedFile(TypedDict):
    """A stored file that was found damaged."""

    path: str
    backup: str
    in_place: bool  #: the damaged file has not been replaced or removed


class DamagedRecord(ValueError):
    """A stored record is invalid; the message gives the reason."""


def parse(data: bytes | str, schema: Any) -> Any:
    """Return a record as it was stored. Keys outside the schema are accepted: a later release wrote them.

    :param schema: as for :func:`.cluster.response_schemas.shaped`.
    :raises DamagedRecord: it is too large or not JSON, or does not match the schema.
    """
    if len(data) > MAX_FILE:
        raise DamagedRecord(TOO_LARGE)
    try:
        record = json.loads(data)
        response_schemas.shaped(schema, record)
    except response_schemas.BadAnswer as error:
        raise DamagedRecord(str(error)) from None
    except (ValueError, RecursionError):
        raise DamagedRecord("it is not JSON") from None
    return record


def read(path: str, schema: Any) -> Any:
    """Return the record in a file, or None if it is missing or damaged.

    A damaged file stays in place. A backup is made, so that :func:`find_damaged` can report the damage even
    after the file is overwritten. Of one that is too large, the backup has the beginning.
    """
    data = files.read(path, MAX_FILE + 1)
    if data is None:
        return None
    try:
        return parse(data, schema)
    except DamagedRecord as error:
        _back_up_damaged(path, data, error)
        return None


def try_read(path: str, schema: Any) -> Any:
    """Return what :func:`read` does, and None also if the file cannot be read."""
    try:
        return read(path, schema)
    except OSError:
        return None


def find_damaged(*folders: str) -> list[DamagedFile]:
    """Return the files below some folders that :func:`read` has found damaged.

    They are found by their backups, ``FILE.damaged-DIGEST``, which hold the damaged content. So a file is
    listed until that backup is deleted, even if the file itself has been replaced.
    """
    damaged = []
    for folder in folders:
        pattern = os.path.join(glob.escape(folder), "**", f"*{_BACKUP_INFIX}{'[0-9a-f]' * 8}")
        for backup in sorted(glob.glob(pattern, recursive=True)):
            path = backup.rpartition(_BACKUP_INFIX)[0]
            damaged.append(DamagedFile(path=path, backup=backup, in_place=_is_backup_of(path, backup)))
    return damaged


def _is_backup_of(path: str, backup: str) -> bool:
    try:
        data = files.read(path, MAX_FILE + 1)
    except OSError:
        return False
    return data is not None and _build_backup_path(path, data) == backup


def _build_backup_path(path: str, data: bytes) -> str:
    return f"{path}{_BACKUP_INFIX}{files.sha256(data)[:8]}"


def _back_up_damaged(path: str, data: bytes, error: DamagedRecord) -> None:
    backup = _build_backup_path(path, data)
    try:
        if not os.path.exists(backup):
            files.replace(backup, data, mode=0o600)
    except OSError as failure:
        backup = f"none, {files.why(failure)}"
    log.warning("%s is damaged (%s) and counts as missing. Its backup: %s", path, error, backup)
