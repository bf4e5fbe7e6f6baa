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
#: The schema of the file with the master's copy of the last good pillar. ``since`` is when the copy was
#: stored. ``digests`` is ``{minion: digest of its pillar at that time}``.
_SCHEMA = {
    "since!": number,
    "digests!": {text: text},
    "pillar!": fits("a mapping", lambda value: isinstance(value, dict)),
}


def load(folder: str) -> dict:
    """Return the master's copy of the last good pillar; ``{}`` if the file is missing or unreadable.

    The keys are ``pillar``, ``since`` (when the copy was stored) and ``digests``, which is
    ``{minion: digest of its pillar at that time}``.
    """
    try:
        return stored_records.read(os.path.join(folder, FILE), _SCHEMA) or {}
    except OSError as exc:
        log.warning("the master's copy of the pillar is not used: %s", exc)
        return {}


def save(folder: str, pillar: dict, digests: dict[str, str], read_sent: ReadSentDigest) -> None:
    """Store a pillar in a cluster's folder as the master's last good copy. A failure is only logged.

    The file is normally not rewritten if it already has this pillar and these digests. :func:`is_outdated`
    uses the digests to see whether a minion's pillar has changed since.

    :param digests: ``{minion: digest of the pillar that it has now}``.
    :param read_sent: Returns the digest of the last pillar that Salt sent to a minion, if sent after a given
        time.
    """
    kept = load(folder)
    digests = kept.get("digests", {}) | digests
    own = compute_digest(pillar)
    if own == compute_digest(kept.get("pillar")) and digests == kept["digests"]:
        behind = [minion for minion in digests if digests[minion] != own]
        # The pillar to save equals the stored copy, so the file is normally left as it is. The minions in
        # ``behind`` have a different pillar. If Salt sent one of them that pillar after the copy was stored,
        # the pillar was changed in between and has now been changed back. Then store the copy with a new
        # date. Otherwise is_outdated would take that minion's pillar for the newer one, and a failover could
        # use it in place of the copy.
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

    Digests are compared as well as timestamps, because clocks differ, and a node dates a pillar only when it
    first stores it. If an edit is reverted before the node has received it, the next refresh brings the
    pillar that the node already has. Only Salt's master knows of that refresh, and ``read_sent`` returns the
    digest of the pillar that it sent.

    :param kept: The master's copy, as :func:`load` returns it.
    :param answer: The minion's pillar, as ``cached_pillar.describe_pillar`` returns it.
    """
    if not kept:
        return True
    if not answer["is_good"]:
        return False
    digest = compute_digest(answer["pillar"])
    if digest != compute_digest(kept["pillar"]) and read_sent(minion, kept["since"]) == digest:
        return True
    is_changed = digest != kept["digests"].get(minion)
    is_later = answer["since"] is None or answer["since"] >= kept["since"]
    return is_changed and is_later
