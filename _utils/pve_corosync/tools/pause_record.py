"""Corosync's record of the times for which it stood still (``exec/main.c``, ``exec/stats.c``).

It notes a pause when that ends, and only one of more than 0.8 token timeouts. The stats map has the latest
ones. The log has them too, and can be read while the daemon stands still again.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, TypedDict

from pve_corosync.tools.link_log import WINDOW_S

#: the number of pauses in the stats map.
KEPT = 10
#: the seconds by which a pause may end after the clock was read. Beyond that, the clock has been set back.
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
    """Return the recent pauses in the stats map, the newest first."""
    rows = (
        (stats.get(f"stats.schedmiss.{place}.timestamp"), stats.get(f"stats.schedmiss.{place}.delay"))
        for place in range(KEPT)
    )
    return _select_recent(((end_ms / 1000, ms) for end_ms, ms in rows if end_ms and ms), now)


def parse_log(text: str, now: float) -> list[Pause]:
    """Return the recent pauses in the output of :data:`LOG_COMMAND`, the newest first."""
    return _select_recent(((float(end), float(ms)) for end, ms in _LOGGED.findall(text)), now)


def _select_recent(rows: Iterable[tuple[float, float]], now: float) -> list[Pause]:
    """:param rows: the time at which each pause ended, and its milliseconds."""
    return [
        Pause(ago=round(max(0.0, now - end), 1), seconds=round(ms / 1000, 1))
        for end, ms in sorted(rows, reverse=True)
        if -LEAD_S <= now - end <= WINDOW_S
    ][:KEPT]
