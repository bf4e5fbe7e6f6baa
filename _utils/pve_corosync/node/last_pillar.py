"""An on-disk copy of the last `corosync` pillar that this node received from its master.

The copy is used when the master is unreachable or the pillar does not compile, because a refresh then leaves
the minion without a pillar in memory. The copy is written when a master gathers facts
(``_modules/corosync.py``), so it needs no installation step, and no caller can pass in a pillar of its own.
The file holds only the key `corosync`, and only root can read it.
"""

from __future__ import annotations

import time
from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.node import files, stored_records

PATH = f"{files.STATE_DIR}/pillar.json"
FORMAT = 1
_SCHEMA = {
    "format!": response_schemas.one_of(FORMAT),
    "since!": response_schemas.number,
    "digest": response_schemas.text,
    "pillar!": response_schemas.fits("a mapping", lambda value: isinstance(value, dict)),
}


def load() -> dict[str, Any]:
    """Return the pillar stored on this node as ``{"pillar", "since", "digest"}``; {} if missing or damaged.

    ``since`` is the time at which it was stored, and ``digest`` is the one that :func:`save` was given.
    """
    return stored_records.read(files.path(PATH), _SCHEMA) or {}


def save(pillar: dict, digest: str) -> None:
    """Store a pillar on this node, with its ``digest``, which shows whether a later pillar differs."""
    record = {"format": FORMAT, "since": time.time(), "digest": digest, "pillar": pillar}
    files.write_json(files.path(PATH), record)
