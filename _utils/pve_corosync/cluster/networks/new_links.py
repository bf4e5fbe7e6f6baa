"""Whether a link that has just been added loses packets, judged by knet's own pings. Pure.

The link's counters start at zero. The node that loads the link first gets no answers until its peer has the
link too, so only a loss on both nodes counts. A paused daemon sends no pings, and so counts none as lost.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping

from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.networks.quality import rate_bursts
from pve_corosync.cluster.node import Burst

#: the fewest unanswered pings, on each of a new link's two nodes, that count as a loss. One ping may still be
#: on its way. And a stateful firewall may drop the first ping, because it admits a peer's packets only after
#: its own node has sent one.
MIN_UNANSWERED = 4
#: seconds between the two readings of the counters that confirm a loss. A link with the fast ping settings
#: sends five pings meanwhile.
CONFIRM_S = 1.0
#: to confirm that a new link keeps losing pings, its two nodes together must lose so many between two
#: readings of knet's counters, CONFIRM_S apart. Each node may have one ping still on its way.
MIN_NEWLY_LOST = 3


def find_lost_pings(cluster: Cluster, number: int, addresses: Mapping[str, str]) -> dict[Pair, Burst]:
    """Return the ping counts of each pair of nodes between which a new link is down, or loses many pings.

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
    """Return the ping counts of the suspected pairs that get no answer, or keep losing pings on both nodes.

    knet reports only totals. In the totals of a new link, pings that were lost at its start look like steady
    loss. So the reading ``second`` must show more lost pings than the reading ``first``.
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
    """Return a link's sent and lost pings, as counted by the node of the pair that has lost fewer."""
    return min(_count_both_ends(cluster, pair, number), key=lambda row: row["lost"])


def _count_both_ends(cluster: Cluster, pair: Pair, number: int) -> list[Burst]:
    return [_count_pings(cluster, name, peer, number) for name, peer in itertools.permutations(pair)]


def _count_pings(cluster: Cluster, name: str, peer: str, number: int) -> Burst:
    row = cluster.node(name).measured.get(peer, {}).get(number, {})
    sent = row.get("pings") or 0
    return {"sent": sent, "lost": sent - (row.get("pongs") or 0), "limit": None, "udp": True}


def record_lost_pings(cluster: Cluster, addresses: Mapping[str, str], lost: Mapping[Pair, Burst]) -> Cluster:
    """Return the cluster with knet's ping counts stored in place of the results of test packets (bursts).

    The pairs of nodes in ``lost`` are then rated by the pings that their new link has lost.

    A pair that got no answer at all is left out, because its link is down and not lossy.
    """
    for pair, pings in lost.items():
        if is_silent(pings):
            continue
        for name, peer in itertools.permutations(pair):
            node = cluster.node(name)
            cluster = cluster.with_nodes(node.with_facts(bursts=node.bursts | {addresses[peer]: pings}))
    return cluster
