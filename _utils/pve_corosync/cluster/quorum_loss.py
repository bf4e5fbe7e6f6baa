"""Quorum loss: which nodes lose quorum while a node is down. Pure.

Only a node that has quorum can lose it, and that includes nodes that did not respond. So votes are counted
over the membership that the node and its peers see, not over the nodes that responded.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from pve_corosync.cluster import pauses
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality
from pve_corosync.cluster.node import Node

#: the node ID of the quorum device in a membership.
DEVICE_ID = 0


@dataclass(frozen=True)
class Loss:
    """The remainder of a membership after a node leaves."""

    #: the members besides the leaving nodes; empty if no membership with quorum has a leaving node
    others: tuple[str, ...] = ()
    #: the votes left after the nodes leave, according to the member that would have the fewest above quorum
    votes: int = 0
    needed: int = 0  #: the votes needed for quorum

    @property
    def losers(self) -> tuple[str, ...]:
        return self.others if self.votes < self.needed else ()


def predict_loss(cluster: Cluster, *nodes: Node) -> Loss | None:
    """Return the effect on the other nodes' quorum if these nodes leave, or None if it is unknown.

    If no node with quorum has any of ``nodes`` as a member, the :class:`Loss` is empty. But the result is
    then None if one of ``nodes`` runs Corosync and has not reported whether it has quorum.

    :param cluster: The cluster with its active layout.
    """
    leaving = {node.nodeid or cluster.layout.nodes[node.name].nodeid for node in nodes}
    reports = [peer for peer in cluster.answered.values() if peer.quorate and leaving & peer.members]
    if not reports:
        return None if any(node.runs and not node.tells_quorum for node in nodes) else Loss()
    names: dict[int, str] = {}
    others: set[int] = set()
    rows = []
    for peer in reports:
        names |= {row["nodeid"]: name for name, row in peer.nodelist.items()}
        others |= peer.members - {DEVICE_ID, *leaving}
        leaving_votes = sum(
            (peer.quorum.get("votes") or {}).get(nodeid, 1) for nodeid in leaving & peer.members
        )
        remaining_votes = (peer.quorum.get("total") or 0) - leaving_votes
        needed_votes = peer.quorum.get("quorum") or 1
        rows.append((remaining_votes, needed_votes))
    votes, needed = min(rows, key=lambda row: row[0] - row[1])
    return Loss(tuple(sorted(names.get(member, str(member)) for member in others)), votes, needed)


def has_working_quorum(cluster: Cluster, skip: Collection[str] = ()) -> bool:
    """Return whether all nodes but the skipped ones report quorum, and nothing stalls their writes.

    The result can still be True just after a network has failed, because Corosync needs some seconds to
    notice that quorum is lost.
    """
    nodes = [cluster.node(name) for name in (*cluster.answered, *cluster.without_facts) if name not in skip]
    if not all(node.quorate and node.writable for node in nodes):
        return False
    have_written = all(node.write_hangs is False for node in nodes)
    return have_written or not (quality.list_disturbing_paths(cluster) or pauses.list_just_paused(cluster))


def has_regained_quorum(before: Cluster, now: Cluster) -> bool:
    """Return whether some node had no quorum before, and all nodes that answer have quorum now."""
    lost = any(node.lost_quorum for node in before.answered.values())
    return lost and bool(now.answered) and all(node.quorate for node in now.answered.values())
