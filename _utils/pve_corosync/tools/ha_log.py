"""For how long nothing has kept HA's manager from its work, by a node's journal.

Without quorum there is no manager. After a change of members or a restart of pve-cluster on any node, it may
wait 120 s for a lock. pmxcfs logs all of these (pve-cluster, ``status.c`` and ``dfsm.c``).
"""

from __future__ import annotations

import re

#: the seconds of the log that are read.
WINDOW_S = 1800
COMMAND = (
    "journalctl",
    "-b",
    "-u",
    "pve-cluster",
    "-u",
    "pve-ha-crm",
    f"--since=-{WINDOW_S}s",
    "-o",
    "short-unix",
)
_EVENT = re.compile(r"(?m)^(\d+\.\d+) .*?: (Started|node has quorum|node lost quorum|members:)")


def list_calm_spans(log: str, since: float, now: float) -> list[float]:
    """Return the seconds of each span with quorum and without an event, the present one first.

    :param log: the output of :data:`COMMAND` on a node with quorum. It counts from the last start of a unit.
    """
    since = max(since, now - WINDOW_S)
    spans = []
    end = now
    has_quorum = True
    for time, event in reversed([(since, "Started"), *_EVENT.findall(log)]):
        start = max(since, float(time))
        if has_quorum:
            spans.append(end - start)
        if event == "Started":
            break
        end = start
        if event != "members:":
            has_quorum = event == "node lost quorum"
    return spans
