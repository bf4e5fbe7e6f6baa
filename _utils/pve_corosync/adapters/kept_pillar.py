"""The master's copy of a cluster's last good pillar ``corosync``, for a rescue that cannot get a new one.

A minion gets an edit only with a refresh, so its copy may be much older. A valid key holds no secret.
"""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Callable

from pve_corosync.cluster.response_schemas import fits, number, text
from pve_corosync.node import files, stored_records
from pve_corosync.pillar.digest import compute_digest

log = logging.getLogger(__name__)

#: ``(minion, time) -> digest`` of the pillar that Salt has last sent it, if that was after this time.
ReadSentDigest = Callable[[str, float], str | None]

FILE = "pillar.json"
#: ``digests`` has, by minion, the pillar that it had then.
_SCHEMA = {
    "since!": number,
    "digests!": {text: text},
    "pillar!": fits("a mapping", lambda value: isinstance(value, dict)),
}


def load(folder: str) -> dict:
    """Return the record in a cluster's folder; empty if there is no readable one."""
    try:
        return stored_records.read(os.path.join(folder, FILE), _SCHEMA) or {}
    except OSError as exc:
        log.warning("the master's copy of the pillar is not used: %s", exc)
        return {}


def save(folder: str, pillar: dict, digests: dict[str, str], read_sent: ReadSentDigest) -> None:
    """Store a pillar unless nothing is new; a failure is only logged."""
    kept = load(folder)
    digests = kept.get("digests", {}) | digests
    own = compute_digest(pillar)
    if own == compute_digest(kept.get("pillar")) and digests == kept["digests"]:
        behind = [minion for minion in digests if digests[minion] != own]
        # an edit that was taken back, and is made again, needs a new date
        was_taken_back = any(read_sent(minion, kept["since"]) == digests[minion] for minion in behind)
        if not was_taken_back:
            return
    record = {"since": time.time(), "digests": digests, "pillar": pillar}
    try:
        files.write_json(os.path.join(folder, FILE), record)
    except (OSError, TypeError) as exc:  # YAML has more types than JSON
        log.warning("the pillar is not kept for an outage: %s", exc)


def is_outdated(kept: dict, minion: str, answer: dict, read_sent: ReadSentDigest) -> bool:
    """Return whether a minion has received the pillar in its answer after the master kept its own, if any.

    The time alone says too little: clocks differ, and a node dates a pillar only when it first stores it.
    A refresh after an edit was taken back changes nothing on the node, so only Salt's master knows of it.
    """
    if not kept:
        return True
    if not answer.get("is_good", True):
        return False
    digest = compute_digest(answer["pillar"])
    if digest != compute_digest(kept["pillar"]) and read_sent(minion, kept["since"]) == digest:
        return True
    is_changed = digest != kept["digests"].get(minion)
    is_later = answer["since"] is None or answer["since"] >= kept["since"]
    return is_changed and is_later
