"""Stored JSON records, validated where they are read. A damaged one counts as missing, and a copy is kept."""

from __future__ import annotations

import json
import logging
import os
from typing import Any

from pve_corosync.cluster import answers
from pve_corosync.node import files

log = logging.getLogger(__name__)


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

    A damaged file stays in place. The log names it with its backup, which outlives the next write.
    """
    data = files.read(path)
    if data is None:
        return None
    try:
        return parse(data, form)
    except DamagedRecord as error:
        _back_up_damaged(path, data, error)
        return None


def _back_up_damaged(path: str, data: bytes, error: DamagedRecord) -> None:
    backup = f"{path}.damaged-{files.sha256(data)[:8]}"
    try:
        if not os.path.exists(backup):
            files.replace(backup, data, mode=0o600)
    except OSError as failure:
        backup = f"none, {files.why(failure)}"
    log.warning("%s is damaged (%s) and counts as missing. Its backup: %s", path, error, backup)
