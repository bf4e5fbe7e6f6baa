"""Which networks connect the nodes where no link shows it. Pure.

Corosync watches the networks that have a link. Of the others, a ping (``run/ping.py``) shows whether they
connect the nodes.
"""

from __future__ import annotations

import itertools

from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.network_usage import Usage, find_usage


def find_unreachable(cluster: Cluster) -> dict[str, list[Pair]]:
    """Return ``{network: pairs that it does not connect}`` of the networks without a link, used or not.

    This is the form of ``Topology.dead``. A network that was not pinged is absent.
    """
    if not any(node.pings for node in cluster.members.values()):
        return {}
    unreachable = {}
    for name, usage in find_usage(cluster).items():
        pairs = [pair for pair, answered in read_pings(cluster, usage).items() if not answered]
        if pairs and not usage.links:
            unreachable[name] = pairs
    return unreachable


def is_any_used_down(cluster: Cluster) -> bool:
    """Return whether a network is down that is in use and has no link."""
    return any(find_usage(cluster)[name].is_used for name in find_unreachable(cluster))


def read_pings(cluster: Cluster, usage: Usage) -> dict[Pair, bool]:
    """Return whether a network connects each pair that was pinged; an answer in either direction proves it.

    An ssh port behind a router that does not respond may be firewalled. It counts as down only if ssh is
    needed.
    """
    pairs = {}
    for first, second in itertools.combinations(sorted(cluster.members.keys() & usage.addresses.keys()), 2):
        ends = [(cluster.members[a].pings, usage.addresses[b]) for a, b in ((first, second), (second, first))]
        answers = {pings[address] for pings, address in ends if address in pings}
        if answers - {None} or (answers and usage.has_movable_users):
            pairs[first, second] = True in answers
    return pairs


def is_cut_off(cluster: Cluster, usage: Usage, node: str) -> bool:
    """Return whether a node was pinged on a network, and reaches no other node there."""
    return {answered for pair, answered in read_pings(cluster, usage).items() if node in pair} == {False}
