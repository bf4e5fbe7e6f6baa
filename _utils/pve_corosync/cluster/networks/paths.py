"""What carriers and pings show of the path between two addresses. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node


def check_path(cluster: Cluster, ends: Mapping[str, str]) -> bool | None:
    """Return whether two addresses reach each other; None if nothing shows it.

    Linux answers ARP for its addresses on any card, so a neighbour's reply may have come over another cable.
    It outranks neither a failed ping in the other direction nor a lost carrier.

    :param ends: ``{node: address}`` of the two nodes.
    """
    answers = _collect_answers(cluster, ends)
    if False in answers or any(_is_cut_off(cluster, ends, *way) for way in itertools.permutations(ends)):
        return False
    return True if True in answers else None


def _is_cut_off(cluster: Cluster, ends: Mapping[str, str], name: str, peer: str) -> bool:
    """Return whether a node has lost its carrier, and no ping shows that a router leads around its card."""
    node, other = cluster.node(name), cluster.node(peer)
    if not is_unplugged(node, ends[name]) or node.pings.get(ends[peer]):
        return False
    return ip.is_in(ends[peer], node.own[ends[name]][1]) or not other.pings.get(ends[name])


def is_unanswered(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether an ssh port behind a router was tried and did not respond. It may be firewalled."""
    return _collect_answers(cluster, ends) == {None}


def _collect_answers(cluster: Cluster, ends: Mapping[str, str]) -> set[bool | None]:
    first, second = ends
    directions = ((cluster.node(first).pings, ends[second]), (cluster.node(second).pings, ends[first]))
    return {pings[address] for pings, address in directions if address in pings}


def is_unplugged(node: Node, address: str) -> bool:
    """Return whether a node has an address only on interfaces that no packet can leave."""
    interfaces = node.list_interfaces(address)
    return bool(interfaces) and interfaces <= {*node.portless, *node.no_carrier}


def list_addresses_near(node: Node, addresses: Collection[str]) -> list[str]:
    """Return a node's addresses that share a subnet with any of these."""
    usable = [(own, subnet) for own, (_interface, subnet) in sorted(node.own.items()) if not ip.unusable(own)]
    return [own for own, subnet in usable if any(ip.is_in(address, subnet) for address in addresses)]
