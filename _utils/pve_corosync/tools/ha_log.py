"""Reading from a node's journal for how long HA's manager has been able to work undisturbed.

Without quorum there is no manager. After a change of members or a restart of pve-cluster on any node, the
manager may wait 120 s for a lock. pmxcfs logs all these events (pve-cluster, ``status.c`` and ``dfsm.c``).
"""

from __future__ import annotations

import re

#: how many seconds back from now the journal of pve-cluster and pve-ha-crm is read.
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
    """Return the length in seconds of each undisturbed period with quorum, the current period first.

    A change of members ends a period, and so does a restart of pve-cluster on another node.

    :param log: The output of :data:`COMMAND` on a node that has quorum now. The part before the last start of
        pve-cluster or pve-ha-crm is ignored.
    :param since: The earliest time to count, in epoch seconds. At most :data:`WINDOW_S` seconds are counted.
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
