"""The file in which the beacon stores the recent history of this node's links.

Its times are in seconds since the boot.
"""

from __future__ import annotations

import contextlib
from typing import Any

from pve_corosync.cluster.networks.link_history import LinkHistory
from pve_corosync.cluster.response_schemas import FLAP_PINGS, LOST_PINGS, number, text
from pve_corosync.node import files, stored_records

NOTE = f"{files.RUN_DIR}/watch.json"
#: the link history that the beacon stores is ignored if it is older than this many seconds.
UPTIMES_S = 75
#: if the link history that the beacon stores is older than this many seconds, it is used only for how long
#: each link has been up, and not for the links' faults.
FAULTS_S = 15
_FORM = {
    "at!": number,
    "flapping": FLAP_PINGS,
    "lost_pings": LOST_PINGS,
    "alive dead disturbed": {text: {text: number}},
}


def record_look(history: LinkHistory, look: dict[str, Any], now: float) -> dict[str, Any]:
    """Add a reading of the links to the history, store its summary, and return that like :func:`read_note`.

    :param look: The beacon's latest result of ``corosync_look.look``.
    """
    history.add_look(look, now)
    note = history.summarize() | {"at": now}
    # Ignore a failed write: without the stored history, the master does not learn how long a link has been up
    # or down already, and only waits longer before it acts.
    with contextlib.suppress(OSError):
        files.write_json(files.path(NOTE), note)
    return _interpret_note(note, now)


def read_note(now: float) -> dict[str, Any]:
    """Return the stored link history, as ``corosync.link_history`` describes it; {} if missing or too old."""
    note = stored_records.try_read(files.path(NOTE), _FORM)
    if note and 0 <= now - note["at"] <= UPTIMES_S:
        return _interpret_note(note, now)
    return {}


def _interpret_note(note: dict[str, Any], now: float) -> dict[str, Any]:
    known: dict[str, Any] = {key: note[key] or {} for key in ("flapping", "lost_pings") if key in note}
    known["is_resending"] = bool(note.get("is_resending"))
    for state in ("alive", "dead", "disturbed"):
        known[f"{state}_for"] = {
            peer: {link: round(now - since, 1) for link, since in links.items()}
            for peer, links in (note.get(state) or {}).items()
        }
    return known if now - note["at"] <= FAULTS_S else {"alive_for": known["alive_for"]}
