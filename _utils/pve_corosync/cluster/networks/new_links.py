"""What knet's own pings show of a link that has just been added. Pure.

Its counters start at zero. The end that has loaded it first pings in vain until the other has it too, so only
what both ends have lost counts. A daemon that stands still sends nothing, and so its end loses nothing.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping

from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.networks.quality import rate_bursts
from pve_corosync.cluster.node import Burst

#: fewer unanswered pings prove nothing: one may be under way, and a firewall opens only for the second.
MIN_UNANSWERED = 4
#: seconds between the two readings that confirm a loss. A link with the fast ping sends five pings meanwhile.
CONFIRM_S = 1.0
#: both ends together must lose so many pings between these readings. Each end may have a ping under way.
MIN_NEWLY_LOST = 3


def find_lost_pings(cluster: Cluster, number: int, addresses: Mapping[str, str]) -> dict[Pair, Burst]:
    """Return the pings of each pair between which a new link is down, or loses more than a few of them.

    :param addresses: ``{node: address}`` of the link.
    """
    lost = {}
    for pair in itertools.combinations(sorted(addresses), 2):
        pings = count_shared_loss(cluster, number, pair)
        if pings["lost"] >= MIN_UNANSWERED and (rated := rate_bursts([pings])) and not rated.is_slight:
            lost[pair] = pings
    return lost


def confirm_lost_pings(
    first: Cluster, second: Cluster, number: int, addresses: Mapping[str, str], suspected: Collection[Pair]
) -> dict[Pair, Burst]:
    """Return the pings of the suspected pairs that have no answer, or whose ends both keep losing pings.

    knet reports only totals. In a young link's totals, pings that were lost at its start look like steady
    loss, so a second reading must show more.
    """
    confirmed = {}
    for pair, pings in find_lost_pings(second, number, addresses).items():
        ends = zip(_count_both_ends(first, pair, number), _count_both_ends(second, pair, number))
        newly_lost = [after["lost"] - before["lost"] for before, after in ends]
        keeps_losing = min(newly_lost) > 0 and sum(newly_lost) >= MIN_NEWLY_LOST
        if pair in suspected and (keeps_losing or is_silent(pings)):
            confirmed[pair] = pings
    return confirmed


def is_silent(pings: Burst) -> bool:
    return pings["lost"] == pings["sent"]


def count_shared_loss(cluster: Cluster, number: int, pair: Pair) -> Burst:
    """Return the pings of the end that has lost fewer."""
    return min(_count_both_ends(cluster, pair, number), key=lambda row: row["lost"])


def _count_both_ends(cluster: Cluster, pair: Pair, number: int) -> list[Burst]:
    return [_count_pings(cluster, name, peer, number) for name, peer in itertools.permutations(pair)]


def _count_pings(cluster: Cluster, name: str, peer: str, number: int) -> Burst:
    row = cluster.node(name).measured.get(peer, {}).get(number, {})
    sent = row.get("pings") or 0
    return {"sent": sent, "lost": sent - (row.get("pongs") or 0), "limit": None, "udp": True}


def record_lost_pings(cluster: Cluster, addresses: Mapping[str, str], lost: Mapping[Pair, Burst]) -> Cluster:
    """Return the cluster with these pings as its measurement of loss. A link without any answer is down."""
    for pair, pings in lost.items():
        if is_silent(pings):
            continue
        for name, peer in itertools.permutations(pair):
            node = cluster.node(name)
            cluster = cluster.with_nodes(node.with_facts(bursts=node.bursts | {addresses[peer]: pings}))
    return cluster
