"""The minion ids and node ids of a lab's nodes."""

from __future__ import annotations

from dataclasses import dataclass

from lab.network import number

DOMAIN = "lab.internal"


@dataclass(frozen=True)
class Naming:
    """How the nodes pve1 to pve9 are known to Salt and to Corosync."""

    #: what follows a node's name in its minion id
    suffix: str
    #: the node ids of pve1 to pve9
    nodeids: tuple[int, ...]

    def minion(self, node: str) -> str:
        """Return a node's minion id."""
        return node + self.suffix

    def nodeid(self, node: str) -> int:
        """Return a node's id in corosync.conf."""
        return self.nodeids[number(node) - 1]


#: Salt's default minion ids, and the node ids of a cluster that has lost and gained nodes over the years.
ORDINARY = Naming(f".{DOMAIN}", (7, 4, 12, 2, 15, 9, 18, 5, 20))
#: The names of the docs and of the example pillar.
SHORT = Naming("", tuple(range(1, 10)))
