"""What carriers and pings show of the path between two addresses. Pure."""

from __future__ import annotations

import itertools
import math
from collections.abc import Collection, Mapping

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node

#: round trips in ms: Proxmox asks for less than the first, and doubts more than the second (pvecm(1)).
NEAR_MS = 5
FAR_MS = 10
#: from this one on, a ping may have given up before its answer.
LATE_MS = 250


def check_path(cluster: Cluster, ends: Mapping[str, str]) -> bool | None:
    """Return whether two addresses reach each other; None if nothing shows it.

    Linux answers ARP for its addresses on any card, so a neighbour's reply may have come over another cable.
    It outranks neither a failed ping in the other direction nor a lost carrier.

    :param ends: ``{node: address}`` of the two nodes.
    """
    if measure_round_trip(cluster, ends) >= LATE_MS:
        return True
    answers = _collect_answers(cluster, ends)
    for way in itertools.permutations(ends):
        if _is_cut_off(cluster, ends, *way) or _has_no_route(cluster, ends, *way):
            return False
    if False in answers:
        return False
    return True if True in answers else None


def measure_round_trip(cluster: Cluster, addresses: Mapping[str, str]) -> float:
    """Return the ms between the two most distant of some nodes; 0 if nothing has measured it.

    On each path the fastest answer counts, so that a busy node makes no network slow.
    """
    fastest: dict[frozenset[str], float] = {}
    for pair in itertools.permutations(addresses, 2):
        node, target = cluster.node(pair[0]), addresses[pair[1]]
        burst = node.bursts.get(target)
        for ms in (node.round_trips.get(target), burst.get("round_trip_ms") if burst else None):
            if ms is not None:
                fastest[frozenset(pair)] = min(max(ms, 0.01), fastest.get(frozenset(pair), math.inf))
    return max(fastest.values(), default=0)


def is_confirmed(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether each of two nodes has had an answer from the other."""
    for name, peer in itertools.permutations(ends):
        node = cluster.node(name)
        if not node.pings.get(ends[peer]) and ends[peer] not in node.bursts:
            return False
    return True


def _has_no_route(cluster: Cluster, ends: Mapping[str, str], name: str, peer: str) -> bool:
    """Return whether a private address behind a router is out of a node's reach, as behind NAT.

    A firewall may explain a silent ssh port. So the node must have a public address, or UDP must fail too.
    """
    node, target = cluster.node(name), ends[peer]
    if node.pings.get(target, True) is not None or target in node.bursts or not ip.private(target):
        return False
    return target in node.filtered or not ip.private(ends[name])


def _is_cut_off(cluster: Cluster, ends: Mapping[str, str], name: str, peer: str) -> bool:
    """Return whether a node has lost its carrier, and no ping shows that a router leads around its card."""
    node, other = cluster.node(name), cluster.node(peer)
    if not is_unplugged(node, ends[name]) or node.pings.get(ends[peer]):
        return False
    return ip.is_in(ends[peer], node.own[ends[name]][1]) or not other.pings.get(ends[name])


def is_unanswered(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether an ssh port behind a router was tried and did not respond. It may be firewalled."""
    return _collect_answers(cluster, ends) == {None} and measure_round_trip(cluster, ends) < LATE_MS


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
