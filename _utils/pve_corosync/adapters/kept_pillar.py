"""The master's copy of a cluster's last good pillar ``corosync``, for a rescue that cannot get a new one.

A minion gets an edit only with a refresh, so its copy may be much older. A valid key holds no secret.
"""

from __future__ import annotations

import logging
import os
import time

from pve_corosync.cluster.response_schemas import fits, number, text
from pve_corosync.node import files, stored_records
from pve_corosync.pillar.digest import compute_digest

log = logging.getLogger(__name__)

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


def save(folder: str, pillar: dict, digests: dict[str, str]) -> None:
    """Store a pillar unless nothing is new; a failure is only logged."""
    kept = load(folder)
    digests = kept.get("digests", {}) | digests
    if compute_digest(pillar) == compute_digest(kept.get("pillar")) and digests == kept["digests"]:
        return
    record = {"since": time.time(), "digests": digests, "pillar": pillar}
    try:
        files.write_json(os.path.join(folder, FILE), record)
    except (OSError, TypeError) as exc:  # YAML has more types than JSON
        log.warning("the pillar is not kept for an outage: %s", exc)


def is_outdated(kept: dict, minion: str, answer: dict) -> bool:
    """Return whether a minion has received the pillar in its answer after the master kept its own, if any.

    The time alone says too little: clocks differ, and a node dates a pillar only when it first stores it.
    """
    if not kept:
        return True
    is_changed = compute_digest(answer["pillar"]) != kept["digests"].get(minion)
    is_later = answer["since"] is None or answer["since"] >= kept["since"]
    return is_changed and is_later and answer.get("is_good", True)
