"""What knet's own pings show of a link that has just been added. Pure.

Its counters start at zero. The end that has loaded it first pings in vain until the other has it too, so only
what both ends have lost counts. A daemon that stands still sends nothing, and so its end loses nothing.
"""

from __future__ import annotations

import itertools
from collections.abc import Mapping

from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.networks.quality import rate_bursts
from pve_corosync.cluster.node import Burst

#: fewer unanswered pings prove nothing: one may be under way, and a firewall opens only for the second.
MIN_UNANSWERED = 4


def find_lost_pings(cluster: Cluster, number: int, addresses: Mapping[str, str]) -> dict[Pair, Burst]:
    """Return the pings of each pair between which a new link is down, or loses more than a few of them.

    :param addresses: ``{node: address}`` of the link.
    """
    lost = {}
    for pair in itertools.combinations(sorted(addresses), 2):
        ends = [_count_pings(cluster, name, peer, number) for name, peer in itertools.permutations(pair)]
        pings = min(ends, key=lambda row: row["lost"])
        if pings["lost"] >= MIN_UNANSWERED and (rated := rate_bursts([pings])) and not rated.is_slight:
            lost[pair] = pings
    return lost


def _count_pings(cluster: Cluster, name: str, peer: str, number: int) -> Burst:
    row = cluster.node(name).measured.get(peer, {}).get(number, {})
    sent = row.get("pings") or 0
    return {"sent": sent, "lost": sent - (row.get("pongs") or 0), "limit": None, "udp": True}


def record_lost_pings(cluster: Cluster, addresses: Mapping[str, str], lost: Mapping[Pair, Burst]) -> Cluster:
    """Return the cluster with these pings as its measurement of loss. A link without any answer is down."""
    for pair, pings in lost.items():
        if pings["lost"] == pings["sent"]:
            continue
        for name, peer in itertools.permutations(pair):
            node = cluster.node(name)
            cluster = cluster.with_nodes(node.with_facts(bursts=node.bursts | {addresses[peer]: pings}))
    return cluster
