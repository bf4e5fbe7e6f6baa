"""Group machines into clusters by their facts alone, for use before a pillar exists. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import components
from pve_corosync.cluster.node import Node


def group_minions(nodes: dict[str, Node]) -> list[list[str]]:
    """Return the minion ids of each cluster.

    Two machines belong together if one lists a link address of the other, and they have the same Corosync
    key. For a machine that has the name of a disconnected member, either the address or the key is enough,
    unless any two machines have the same node name. Different cluster names rule out a match.

    :param nodes: ``{minion id: node}``.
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
    """Return whether a machine is a stopped clone of a running member.

    That is so if the machine's Corosync is stopped, while a node of ``group`` is connected to a member of the
    same name. A clone has the member's files and key, so only the links tell the two apart.
    """
    return node.is_stopped and any(_is_connected(viewer, node) for viewer in group)


def get_cluster_name(node: Node) -> str | None:
    return node.cluster_name or node.conf.cluster_name


def _is_connected(viewer: Node, node: Node) -> bool:
    """Return whether ``viewer`` has a connected link to a member with the name of ``node``."""
    return any(viewer.links.get(node.name, {}).values())


def _knows(viewer: Node, node: Node) -> bool:
    own = set(node.list_ends(node.name))
    return any(own.intersection(link.values()) for link in (viewer.running or viewer.configured).values())


def _share_key(one: Node, two: Node) -> bool:
    """Return whether two nodes may use the same Corosync key. An unknown key counts as the same.

    Different key files do not matter if the nodes are in one membership, because a key that was replaced on
    the disk is not in use yet.
    """
    return len({one.key, two.key} - {None}) < 2 or (one.runs and one.ring_id == two.ring_id)


def _is_missing(viewer: Node, node: Node) -> bool:
    """Return whether ``node`` may be a member that ``viewer`` has in its nodelist, but is not connected to.

    The name must match, and also the Corosync key or an address.
    """
    listed = set(viewer.list_ends(node.name))
    if not listed or _is_connected(viewer, node):
        return False
    return _share_key(viewer, node) or _knows(viewer, node) or not listed.isdisjoint(node.own)
