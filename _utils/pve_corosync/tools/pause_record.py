"""Corosync's record of its pauses, in which its process did not run (``exec/main.c``, ``exec/stats.c``).

Corosync records a pause when the pause ends, and only if it lasted more than 0.8 token timeouts. The stats
map has the latest pauses. The log has them too, and can be read even while Corosync is paused again.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, TypedDict

from pve_corosync.tools.link_log import WINDOW_S

#: the most pauses that Corosync's stats map holds. The parsers return no more, also from the log.
KEPT = 10
#: a pause may end up to this many seconds after the caller has read the clock. A pause that ends later is
#: ignored, because the clock must have been set back since.
LEAD_S = 5
LOG_TEXT = "not scheduled"
LOG_COMMAND = (
    *("journalctl", "-t", "corosync", f"--since=-{WINDOW_S}s"),
    *("-o", "short-unix", "--no-pager", f"--grep={LOG_TEXT}"),
)
_LOGGED = re.compile(rf"(?m)^(\d+\.\d+) .*{LOG_TEXT} .*?for (\d+\.?\d*) ms")


class Pause(TypedDict):
    """A time for which a Corosync did not run."""

    ago: float  #: seconds since its end
    seconds: float


def parse_stats(stats: Mapping[str, Any], now: float) -> list[Pause]:
    """Return the times in the last ``WINDOW_S`` seconds in which Corosync did not run, the newest first.

    :param stats: The parsed output of ``corosync-cmapctl -m stats``.
    """
    rows = (
        (stats.get(f"stats.schedmiss.{place}.timestamp"), stats.get(f"stats.schedmiss.{place}.delay"))
        for place in range(KEPT)
    )
    return _select_recent(((end_ms / 1000, ms) for end_ms, ms in rows if end_ms and ms), now)


def parse_log(text: str, now: float) -> list[Pause]:
    """Return the times in the last ``WINDOW_S`` seconds in which Corosync did not run, the newest first.

    :param text: Corosync's "not scheduled" messages, from :data:`LOG_COMMAND`.
    """
    return _select_recent(((float(end), float(ms)) for end, ms in _LOGGED.findall(text)), now)


def _select_recent(rows: Iterable[tuple[float, float]], now: float) -> list[Pause]:
    """Return the pauses that ended within the last ``WINDOW_S`` seconds, the newest first.

    :param rows: For each pause, the time at which it ended and its length in milliseconds.
    """
    return [
        Pause(ago=round(max(0.0, now - end), 1), seconds=round(ms / 1000, 1))
        for end, ms in sorted(rows, reverse=True)
        if -LEAD_S <= now - end <= WINDOW_S
    ][:KEPT]
