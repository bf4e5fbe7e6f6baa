"""When a timed write to ``/etc/pve`` means something, and what it means. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node

#: a write hangs if it takes so many seconds. A sound one takes milliseconds, and each lost token 0.7 s.
HANGING_S = 4.0


def can_time_write(node: Node) -> bool:
    """Return whether a node may write, and has a sign of life from every other member.

    Quorum outlasts a cut by some seconds. A write would then hang for no new reason, and keep pmxcfs busy
    for 5 s after the failover.
    """
    return node.quorate and node.writable and not list_unheard_members(node)


def list_unheard_members(node: Node) -> list[str]:
    """Return the members to which every link is down, and has returned no test packet."""
    heard = {*node.bursts, *filter(node.pings.get, node.pings)}
    return [
        peer
        for peer, links in node.links.items()
        if node.nodelist.get(peer, {}).get("nodeid") in node.members
        and not any(up or node.running.get(n, {}).get(peer) in heard for n, up in links.items())
    ]


def list_fellows(cluster: Cluster, node: Node) -> list[Node]:
    """Return the nodes of a node's membership that answer, itself included."""
    return [other for other in cluster.answered.values() if other.nodeid in node.members]


def is_membership_stalled(cluster: Cluster, node: Node) -> bool:
    """Return whether the writes of all members hang. If only some do, a disk or a pmxcfs is stuck."""
    fellows = [other for other in list_fellows(cluster, node) if other.name not in cluster.skip]
    return len(fellows) > 1 and all(other.write_hangs for other in fellows)
