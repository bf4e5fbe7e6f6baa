"""The pillar `corosync` that this node had last from its master, on its own disk.

For the day on which the master is unreachable, or makes a pillar that does not compile: a minion that is
refreshed then has nothing left in its memory. A master's question for the facts has it written
(``_modules/corosync.py``), so no installation step is needed, and nobody can pass one in. It holds the key
`corosync` alone, for root's eyes.
"""

from __future__ import annotations

import time
from typing import Any

from pve_corosync.cluster import answers
from pve_corosync.node import files, stored

PLACE = f"{files.STATE_DIR}/pillar.json"
FORMAT = 1
_FORM = {
    "format!": answers.one_of(FORMAT),
    "since!": answers.number,
    "digest": answers.text,
    "pillar!": answers.fits("a mapping", lambda value: isinstance(value, dict)),
}


def kept() -> dict[str, Any]:
    """Return ``{"pillar", "since", "digest"}``, empty if there is none that can be read."""
    return stored.read(files.path(PLACE), _FORM) or {}


def keep(pillar: dict, digest: str) -> None:
    """Keep a pillar; ``digest`` tells the next one apart."""
    files.write_json(
        files.path(PLACE), {"format": FORMAT, "since": time.time(), "digest": digest, "pillar": pillar}
    )
