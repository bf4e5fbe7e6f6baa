"""Whether two addresses reach each other, judged by pings and by the carrier of the network cards. Pure."""

from __future__ import annotations

import itertools
import math
from collections.abc import Collection, Mapping

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node

#: the round trip in ms below which a network counts as near. Proxmox asks for less than this (pvecm(1)).
NEAR_MS = 5
#: above this round trip in ms, status shows a link's delay, and a spare network ranks lower if a near network
#: has not failed. Proxmox doubts that a longer round trip works (pvecm(1)).
FAR_MS = 10
#: from this round trip in ms on, a ping may time out before its answer arrives.
LATE_MS = 250


def check_path(cluster: Cluster, ends: Mapping[str, str]) -> bool | None:
    """Return whether two addresses reach each other; None if that is not known.

    Linux answers ARP for its addresses on any card, so a neighbour's reply may have come over another cable.
    A reply therefore does not count if the ping in the other direction has failed, or if a card has lost its
    carrier and no ping shows a route around it.

    A path with a round trip of at least :data:`LATE_MS` always counts as up, because its pings may time out.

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
    """Return the longest round trip in ms between any two of these nodes; 0 if none was measured.

    For each pair of nodes the fastest answer counts, so that a busy node does not make a network look slow.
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
    """Return whether each of two nodes has received an answer to a ping or test packet from the other."""
    return all(cluster.node(name).has_reply_from(ends[peer]) for name, peer in itertools.permutations(ends))


def _has_no_route(cluster: Cluster, ends: Mapping[str, str], name: str, peer: str) -> bool:
    """Return whether a node cannot reach a peer's private address behind a router, as with NAT.

    An unanswered SSH port is not enough, because a firewall may explain it. In addition, the node's own
    address must be public, or the UDP test must have failed too.
    """
    node, target = cluster.node(name), ends[peer]
    if node.pings.get(target, True) is not None or target in node.bursts or not ip.private(target):
        return False
    return target in node.filtered or not ip.private(ends[name])


def _is_cut_off(cluster: Cluster, ends: Mapping[str, str], name: str, peer: str) -> bool:
    """Return whether a node's card on a path has no carrier, and no ping shows a route around that card."""
    node, other = cluster.node(name), cluster.node(peer)
    if not is_unplugged(node, ends[name]) or node.pings.get(ends[peer]):
        return False
    return ip.is_in(ends[peer], node.own[ends[name]][1]) or not other.pings.get(ends[name])


def is_unanswered(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether a path leads through a router, and the test of its SSH port got no response.

    The path may be down, or a firewall may block the port.
    """
    return _collect_answers(cluster, ends) == {None} and measure_round_trip(cluster, ends) < LATE_MS


def _collect_answers(cluster: Cluster, ends: Mapping[str, str]) -> set[bool | None]:
    first, second = ends
    directions = ((cluster.node(first).pings, ends[second]), (cluster.node(second).pings, ends[first]))
    return {pings[address] for pings, address in directions if address in pings}


def is_unplugged(node: Node, address: str) -> bool:
    """Return whether a node has an address only on interfaces without a carrier or without a port."""
    interfaces = node.list_interfaces(address)
    return bool(interfaces) and interfaces <= {*node.portless, *node.no_carrier}


def list_addresses_near(node: Node, addresses: Collection[str]) -> list[str]:
    """Return a node's usable addresses whose subnet contains any of ``addresses``."""
    usable = [(own, subnet) for own, (_interface, subnet) in sorted(node.own.items()) if not ip.unusable(own)]
    return [own for own, subnet in usable if any(ip.is_in(address, subnet) for address in addresses)]
