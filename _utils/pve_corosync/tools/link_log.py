"""Finding the links that fail again and again, in Corosync's log.

Test packets do not reveal such a link while it is up.
"""

from __future__ import annotations

import re

#: how many seconds back from now Corosync's journal is read.
WINDOW_S = 120
#: the log message for a link that goes down (libknet's ``threads_heartbeat.c``).
_DOWN = r"link: host: (\d+) link: (\d) is down"
#: the log messages for a reload of Corosync's configuration and for its start (``exec/cfg.c``,
#: ``exec/main.c``). Links that went down before such a message are ignored, because a link number may then
#: have meant another link.
_RESET = "Config reload requested|Corosync Cluster Engine .*starting up"
COMMAND = (
    *("journalctl", "-t", "corosync", f"--since=-{WINDOW_S}s"),
    *("-o", "short-unix", "--no-pager", f"--grep={_DOWN}|{_RESET}"),
)


def parse_failures(text: str) -> dict[tuple[int, int], list[float]]:
    """Return ``{(nodeid, link): times at which it failed}``, from the output of :data:`COMMAND`."""
    lines = [(float(time), line) for time, line in re.findall(r"(?m)^(\d+\.\d+) (.*)", text)]
    since = max((time for time, line in lines if re.search(_RESET, line)), default=0.0)
    failures: dict[tuple[int, int], list[float]] = {}
    for time, line in lines:
        if time > since and (match := re.search(_DOWN, line)):
            failures.setdefault((int(match[1]), int(match[2])), []).append(time)
    return failures
