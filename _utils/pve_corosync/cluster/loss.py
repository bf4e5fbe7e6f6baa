"""Who loses quorum while a node is down. Pure.

Only a node that has quorum can lose it, and a node that did not answer can, too. So the votes are those of
the membership that the node itself and its peers see, not of those that answered.
"""

from __future__ import annotations

from dataclasses import dataclass

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node

#: the number of the quorum device among the members.
DEVICE = 0


@dataclass(frozen=True)
class Loss:
    """What is left of a node's membership without it."""

    others: tuple[str, ...] = ()  #: its other members that have quorum now
    votes: int = 0  #: of them, as the one counts that has least left
    needed: int = 0  #: for quorum

    @property
    def losers(self) -> tuple[str, ...]:
        return self.others if self.votes < self.needed else ()


def without(cluster: Cluster, *nodes: Node) -> Loss | None:
    """Return what the others lose without some nodes; None if no one reported it.

    :param cluster: seen from the layout in force.
    """
    gone = {node.nodeid or cluster.layout.nodes[node.name].nodeid for node in nodes}
    reports = [one for one in cluster.answered.values() if one.quorate and gone & one.members]
    if not reports:
        return None if any(node.runs and not node.tells_quorum for node in nodes) else Loss()
    names: dict[int, str] = {}
    others: set[int] = set()
    rows = []
    for one in reports:
        names |= {row["nodeid"]: name for name, row in one.nodelist.items()}
        others |= one.members - {DEVICE, *gone}
        own = sum((one.quorum.get("votes") or {}).get(nodeid, 1) for nodeid in gone & one.members)
        rows.append(((one.quorum.get("total") or 0) - own, one.quorum.get("quorum") or 1))
    votes, needed = min(rows, key=lambda row: row[0] - row[1])
    return Loss(tuple(sorted(names.get(member, str(member)) for member in others)), votes, needed)
