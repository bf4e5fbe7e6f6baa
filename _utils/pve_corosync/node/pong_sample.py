"""Finding this node's links that answer pings again, but stay disconnected until ``knet_pong_count`` is met.

knet does not report its progress towards that count, so two readings of its ping and pong totals are
compared.
"""

from __future__ import annotations

import time
from typing import Any

from pve_corosync.cluster.node import Node
from pve_corosync.corosync_timers import is_answering
from pve_corosync.node import sampler

#: seconds between the two readings of a link's ping and pong totals: three ticks of the timer that sends
#: knet's pings (200 ms each), and a margin.
SAMPLE_S = 0.7


def mark_counting(node: Node, read_at: float) -> None:
    """Set ``counting`` in the facts of each disconnected link that has a high pong count.

    A high ``knet_pong_count`` keeps a repaired link disconnected until that many pings were answered, so the
    link still looks dead. ``counting`` is True if the link answers its pings, and so is collecting these
    pongs. If no link with a high pong count is disconnected, the function returns at once.

    :param read_at: When the node's links were read, on the monotonic clock.
    """
    waiting: list[tuple[str, int, dict[str, Any]]] = [
        (peer, number, row)
        for peer, rows in node.measured.items()
        for number, row in rows.items()
        if number in node.slow_links and not row["connected"]
    ]
    if not waiting:
        return
    time.sleep(max(0.0, read_at + SAMPLE_S - time.monotonic()))
    later = sampler.take_sample().node.measured
    for peer, number, row in waiting:
        if number in later.get(peer, {}):
            row["counting"] = is_answering(row, later[peer][number])
