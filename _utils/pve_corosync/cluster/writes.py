"""When a test write to ``/etc/pve`` is worth making, and what a hanging write shows. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node

#: a write counts as hanging after so many seconds. A normal write takes milliseconds, and each lost Corosync
#: token adds 0.7 s.
HANGING_S = 4.0


def can_time_write(node: Node) -> bool:
    """Return whether a test write on a node makes sense: it may write, and no member is cut off from it.

    Corosync still reports quorum for some seconds after a network has failed. A test write would then hang
    without showing anything new, and keep pmxcfs busy for 5 s after the failover.
    """
    return node.quorate and node.writable and not list_unheard_members(node)


def list_unheard_members(node: Node) -> list[str]:
    """Return the members to which all links of a node are down, and which have answered no test packet."""
    heard = {*node.bursts, *filter(node.pings.get, node.pings)}
    return [
        peer
        for peer, links in node.links.items()
        if node.nodelist.get(peer, {}).get("nodeid") in node.members
        and not any(up or node.running.get(n, {}).get(peer) in heard for n, up in links.items())
    ]


def list_fellows(cluster: Cluster, node: Node) -> list[Node]:
    """Return the answering nodes that are in a node's Corosync membership, the node itself included."""
    return [other for other in cluster.answered.values() if other.nodeid in node.members]


def is_membership_stalled(cluster: Cluster, node: Node) -> bool:
    """Return whether the test writes hang on all answering members of a node's membership.

    Skipped nodes do not count, and at least two members must remain. If the writes hang only on some members,
    the cause is a stuck disk or pmxcfs.
    """
    fellows = [other for other in list_fellows(cluster, node) if other.name not in cluster.skip]
    return len(fellows) > 1 and all(other.write_hangs for other in fellows)
