"""Signs that somebody works on the cluster by hand, which neither highstate nor watch may undo. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found


def find_manual_work(cluster: Cluster, node: Node, start_command: str) -> Finding | None:
    """Return why a node must be left alone, or None.

    A node that joins raises the expected votes to those of its nodelist, which ends a peer's
    ``pvecm expected`` (corosync, exec/votequorum.c).

    :param start_command: the command that starts the node's Corosync all the same.
    """
    if node.fresh:
        return None
    if is_in_local_mode(node):
        return found("manual-work", "local-mode", node=node.name)
    lowered = [name for name, peer in cluster.answered.items() if _expects_fewer_votes(peer, node.name)]
    if node.is_stopped and lowered:
        return found("manual-work", "votes", words={"command": start_command}, node=node.name, peers=lowered)
    return None


def is_in_local_mode(node: Node) -> bool:
    """Return whether pmxcfs takes writes without a cluster. One that waits for Corosync is read-only."""
    return bool(node.pmxcfs.get("writable") and node.pmxcfs.get("members")) and not node.in_cluster


def _expects_fewer_votes(peer: Node, member: str) -> bool:
    """Return whether a peer expects fewer votes than its nodelist has, with that member in it."""
    nodes = peer.conf.nodes
    expected = peer.quorum.get("expected")
    is_listed = any(row["name"] == member for row in nodes)
    return is_listed and expected is not None and expected < sum(row["votes"] for row in nodes)
