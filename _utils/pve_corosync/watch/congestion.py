"""A link that only loses single packets, as in a queue that a backup fills. Pure.

With Corosync's default timers, one lost ping takes a link down for two seconds. At 1 % loss it thus counts as
one that keeps failing (``cluster.networks.flapping``). While writes work, that is worth no failover.
"""

from __future__ import annotations

from pve_corosync.cluster.networks.flapping import are_single
from pve_corosync.watch.watched_cluster import WatchedCluster

#: no event says that writes have begun to hang, so they are tested this often.
CHECK_S = 10


def is_only_congested(seen: WatchedCluster) -> bool:
    """Return whether all nodes write, and single lost pings explain why Corosync's link keeps failing."""
    view, nodes = seen.view, seen.diagnosis.nodes.values()
    if not view.disturbing or not all(node.writable and node.write_hangs is False for node in nodes):
        return False
    loses_test_packets = False
    for network, pairs in view.disturbing.items():
        for pair in {*pairs, *seen.diagnosis.separated_pairs}:
            quality = view.measure(network, pair)
            if not quality or not quality.may_be_congested:
                return False
            loses_test_packets |= quality.loss > 0
    counts = [row for node in nodes for links in node.flap_pings.values() for row in links.values()]
    return are_single(counts) or (bool(counts) and loses_test_packets)
