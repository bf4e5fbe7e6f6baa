"""What carriers and pings show of the path between two addresses. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node


def check_path(cluster: Cluster, ends: Mapping[str, str]) -> bool | None:
    """Return whether two addresses reach each other; None if nothing shows it.

    An answered ping, in either direction, outranks the carrier: a router may lead around a dead card.

    :param ends: ``{node: address}`` of the two nodes.
    """
    answers = _collect_answers(cluster, ends)
    if True in answers:
        return True
    if False in answers or any(is_unplugged(cluster.node(name), at) for name, at in ends.items()):
        return False
    return None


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
