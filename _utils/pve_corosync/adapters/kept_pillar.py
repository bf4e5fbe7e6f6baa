"""The master's copy of a cluster's last good pillar ``corosync``.

A failover uses the copy if the current pillar is unusable. The minions have copies too, but these may be much
older, because a minion gets an edit only with a refresh. A valid pillar ``corosync`` contains no secret, so
it can be stored.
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

#: ``(minion, time) -> digest`` of the last pillar that Salt sent to the minion; None unless Salt sent it
#: after that time.
ReadSentDigest = Callable[[str, float], str | None]

FILE = "pillar.json"
#: ``since`` is when the copy was stored. ``digests`` is ``{minion: digest of its pillar at that time}``.
_SCHEMA = {
    "since!": number,
    "digests!": {text: text},
    "pillar!": fits("a mapping", lambda value: isinstance(value, dict)),
}


def load(folder: str) -> dict:
    """Return the stored pillar with its time and digests; ``{}`` if the file is missing or unreadable."""
    try:
        return stored_records.read(os.path.join(folder, FILE), _SCHEMA) or {}
    except OSError as exc:
        log.warning("the master's copy of the pillar is not used: %s", exc)
        return {}


def save(folder: str, pillar: dict, digests: dict[str, str], read_sent: ReadSentDigest) -> None:
    """Store a pillar in a cluster's folder, unless the stored record is current. A failure is only logged.

    :param digests: ``{minion: digest of the pillar that it has now}``.
    """
    kept = load(folder)
    digests = kept.get("digests", {}) | digests
    own = compute_digest(pillar)
    if own == compute_digest(kept.get("pillar")) and digests == kept["digests"]:
        behind = [minion for minion in digests if digests[minion] != own]
        # The pillar to save equals the stored copy, so the file is normally left as it is. The minions in
        # ``behind`` still have an older pillar. If Salt sent one of them that older pillar after the copy was
        # stored, an edit was reverted and has now been made again. Then store the copy with a new date, or
        # is_outdated would prefer that minion's pillar.
        was_taken_back = any(read_sent(minion, kept["since"]) == digests[minion] for minion in behind)
        if not was_taken_back:
            return
    record = {"since": time.time(), "digests": digests, "pillar": pillar}
    try:
        files.write_json(os.path.join(folder, FILE), record)
    except (OSError, TypeError) as exc:
        # TypeError means that the pillar has a YAML value that JSON cannot represent.
        log.warning("the pillar is not kept for an outage: %s", exc)


def is_outdated(kept: dict, minion: str, answer: dict, read_sent: ReadSentDigest) -> bool:
    """Return whether a minion's pillar is newer than the master's copy, or the master has no copy.

    Timestamps alone are not enough: clocks differ, and a node dates a pillar only when it first stores it. If
    an edit is reverted, the next refresh changes nothing on the node, so only Salt's master knows of that
    refresh.

    :param kept: The master's copy, as :func:`load` returns it.
    :param answer: The minion's pillar, as ``cached_pillar.describe_pillar`` returns it.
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
