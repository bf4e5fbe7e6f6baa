"""Which of this node's disconnected links answer their pings, and only have yet to reach their pong count.

knet does not report how far it has counted, so two readings of its totals must tell.
"""

from __future__ import annotations

import time
from typing import Any

from pve_corosync.cluster.node import Node
from pve_corosync.corosync_timers import is_answering
from pve_corosync.node import sampler

#: seconds between the two readings: three of knet's ticks, and a margin.
SAMPLE_S = 0.7


def mark_counting(node: Node, read_at: float) -> None:
    """Add ``counting`` to the facts of each slow link that is disconnected. Without one, it takes no time.

    :param read_at: when the node's links were read, on the monotonic clock.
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
