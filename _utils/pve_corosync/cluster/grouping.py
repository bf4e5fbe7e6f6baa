"""Which machines are one cluster, by their facts alone: there is no pillar yet. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import components
from pve_corosync.cluster.node import Node


def group_minions(nodes: dict[str, Node]) -> list[list[str]]:
    """Return the minions of each cluster. A node name that occurs twice counts only with address and key.

    :param nodes: by minion.
    """
    has_twins = len({node.name for node in nodes.values()}) < len(nodes)

    def are_together(one: Node, two: Node) -> bool:
        if len({get_cluster_name(one), get_cluster_name(two)} - {None}) > 1:
            return False
        if (_knows(one, two) or _knows(two, one)) and _share_key(one, two):
            return True
        return not has_twins and (_is_missing(one, two) or _is_missing(two, one))

    return components(sorted(nodes), lambda one, two: are_together(nodes[one], nodes[two]))


def is_stopped_clone(node: Node, group: list[Node]) -> bool:
    """Return whether a machine's Corosync is stopped while its peers are connected to a node of its name.

    A clone has the member's files and key, so only the links tell the two apart.
    """
    return node.is_stopped and any(_is_connected(viewer, node) for viewer in group)


def get_cluster_name(node: Node) -> str | None:
    return node.cluster_name or node.conf.cluster_name


def _list_addresses(viewer: Node, name: str) -> set[str]:
    """Return the addresses of a node's links, as the viewer's daemon has them, or else its file."""
    return {link[name] for link in (viewer.running or viewer.configured).values() if name in link}


def _is_connected(viewer: Node, node: Node) -> bool:
    """Return whether the viewer has a link up to the member of this node's name."""
    return any(viewer.links.get(node.name, {}).values())


def _knows(viewer: Node, node: Node) -> bool:
    own = _list_addresses(node, node.name)
    return any(own.intersection(link.values()) for link in (viewer.running or viewer.configured).values())


def _share_key(one: Node, two: Node) -> bool:
    """Return whether no key tells two nodes apart. One that was replaced on the disk is not in use yet."""
    return len({one.key, two.key} - {None}) < 2 or (one.runs and one.ring_id == two.ring_id)


def _is_missing(viewer: Node, node: Node) -> bool:
    """Return whether the viewer lacks a member of this node's name, and the node has its key or address."""
    listed = _list_addresses(viewer, node.name)
    if not listed or _is_connected(viewer, node):
        return False
    return _share_key(viewer, node) or _knows(viewer, node) or not listed.isdisjoint(node.own)
