"""Which networks connect the nodes where no link shows it. Pure.

Corosync watches the networks that have a link. Of the others, the interfaces show whether they can connect
nodes at all, and a ping (``run/ping.py``) whether they do.
"""

from __future__ import annotations

import itertools

from pve_corosync.addresses import canonical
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


def find_portless(cluster: Cluster, network: str) -> list[str]:
    """Return the nodes that have a network of the pillar on a bridge without a port: it connects no nodes."""
    interfaces = _find_interfaces(cluster, network)
    return [name for name, interface in interfaces.items() if interface in cluster.members[name].portless]


def is_same_interface(cluster: Cluster, first: str, second: str) -> bool:
    """Return whether two networks of the pillar share an interface on every node, and so fail together.

    A VLAN is an interface of its own: it can fail while its card works.
    """
    interfaces = _find_interfaces(cluster, first)
    return (
        bool(interfaces)
        and "lo" not in interfaces.values()
        and interfaces == _find_interfaces(cluster, second)
    )


def can_replace(cluster: Cluster, spare: str, failed: str) -> bool:
    """Return whether a network of the pillar is likely to connect the nodes when another has failed."""
    return not find_portless(cluster, spare) and not is_same_interface(cluster, spare, failed)


def _find_interfaces(cluster: Cluster, network: str) -> dict[str, str]:
    """Return ``{node: interface}`` of the nodes that report their address on a network."""
    addresses = cluster.layout.networks.get(network, {})
    rows = {name: node.own.get(canonical(addresses.get(name, ""))) for name, node in cluster.members.items()}
    return {name: row[0] for name, row in rows.items() if row}
