"""What is left of a guest whose node lacks some of its disks, and which copy is the newest. Pure.

Replication rolls its target back to the common snapshot, so a guest that starts from an older copy overwrites
a newer one (pve-guest-common, ``Replication.pm``).
"""

from __future__ import annotations

from dataclasses import dataclass, field

from pve_corosync.tools.storage import Pool, Volume

#: ``{volume ID: its replication state}`` of the disks of one guest on one node.
Copies = dict[str, Volume]


def supersedes(copies: Copies, others: Copies) -> bool:
    """Return whether ``copies`` is known to contain all the data that ``others`` contains.

    The age of a copy is known only from its last replication. A copy that was written to since then, or was
    never replicated, may have any age.
    """

    def has_data_of(own: Volume | None, other: Volume) -> bool:
        if not (own and own["synced"] and other["synced"]):
            return False
        return not other["is_written"] and own["synced"] >= other["synced"]

    return all(has_data_of(copies.get(disk), volume) for disk, volume in others.items())


def compute_age(copies: Copies, now: float) -> int | None:
    """Return the seconds since the least recently replicated disk was replicated; None if none ever was."""
    times = [row["synced"] for row in copies.values() if row["synced"]]
    return max(0, int(now - min(times))) if times else None


@dataclass(frozen=True)
class DiskLoss:
    """The disks of a guest whose node lacks some of them."""

    guest: str
    node: str
    disks: list[str]  #: all disks of the guest on local storages
    #: the local disks that the guest's node lacks, or has on a storage that is not enabled for that node
    missing: list[str]
    shared: list[str]  #: the guest's disks on shared storages
    #: ``{node: its copies of the guest's disks}`` for each node that has any, the guest's node included
    copies: dict[str, Copies]
    #: the storages that may still hold missing disks: the guest's node cannot read them, or may not use them
    unreadable: list[str]
    #: ``{node: storages that it cannot read}`` of the other nodes that may have an unreported copy. The list
    #: is empty if the node has not answered, has answered with an error, or has too old a release.
    unasked: dict[str, list[str]]
    holder: str | None  #: the node from whose copies the guest would be recovered; None if there is none
    pools: dict[str, Pool]
    now: float = field(compare=False)
    #: the disks on the node to recover from (``holder``) whose first replication may have been cut off. Such
    #: a copy may end at an old snapshot of the guest.
    unfinished: list[str] = field(compare=False)
    #: the node to recover from, if the operator has named one; ``holder`` is then the same node
    chosen: str | None = field(default=None, compare=False)

    @property
    def held(self) -> Copies:
        return self.copies.get(self.holder or "", {})

    @property
    def lacking(self) -> list[str]:
        """The guest's disks of which the node to recover from (``holder``) has no copy."""
        return [disk for disk in self.disks if disk not in self.held]

    @property
    def surviving(self) -> list[str]:
        """The disks that are left on the guest's node, unless a recovery from another node loses nothing.

        The list is empty if the node to recover from has all of the guest's disks, with all of their data.
        """
        own = self.copies.get(self.node, {})
        return [] if not self.lacking and supersedes(self.held, own) else [*own]

    @property
    def rivals(self) -> list[str]:
        """The further nodes whose copies of the guest's disks may have data that ``holder`` lacks.

        ``holder`` is the node to recover from. The guest's own node is not listed.
        """
        third = {name: row for name, row in self.copies.items() if name not in (self.node, self.holder)}
        return [name for name, row in third.items() if not supersedes(self.held, row)]

    def has_copy(self, disks: list[str]) -> bool:
        """Return whether any node has reported a copy of at least one of these disks."""
        return any(disk in row for row in self.copies.values() for disk in disks)


@dataclass(frozen=True)
class DivergedCopies:
    """The disks that have no common snapshot on a guest's node and on its replication target."""

    own: Copies
    on_target: Copies
    datasets: list[str]  #: the ZFS datasets of the guest's disks that have no common snapshot
    now: float
