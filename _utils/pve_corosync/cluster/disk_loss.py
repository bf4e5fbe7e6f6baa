"""What is left of a guest whose node lacks some of its disks, and which copy is the newest. Pure.

Replication rolls its target back to the common snapshot, so a guest that starts from an older copy overwrites
a newer one (pve-guest-common, ``Replication.pm``).
"""

from __future__ import annotations

from dataclasses import dataclass, field

from pve_corosync.tools.storage import Pool, Volume

#: the disks of one guest on one node.
Copies = dict[str, Volume]


def supersedes(copies: Copies, others: Copies) -> bool:
    """Return whether some copies are known to have all the data of some others.

    Only replication dates a copy. One that was written to since, or never replicated, may have any age.
    """

    def has_data_of(own: Volume | None, other: Volume) -> bool:
        if not (own and own["synced"] and other["synced"]):
            return False
        return not other["is_written"] and own["synced"] >= other["synced"]

    return all(has_data_of(copies.get(disk), volume) for disk, volume in others.items())


def compute_age(copies: Copies, now: float) -> int | None:
    """Return the seconds since the oldest replication of some copies, if any was replicated."""
    times = [row["synced"] for row in copies.values() if row["synced"]]
    return max(0, int(now - min(times))) if times else None


@dataclass(frozen=True)
class DiskLoss:
    """The disks of a guest whose node lacks some of them."""

    guest: str
    node: str
    disks: list[str]  #: all that it has on local storages
    missing: list[str]  #: those that its node cannot use
    shared: list[str]  #: its disks on shared storages
    copies: dict[str, Copies]  #: of each node that has any, also its own
    unreadable: list[str]  #: the storages of its node that may have missing disks
    #: the other nodes that may have a copy, with the storages that they cannot read; none without an answer.
    unasked: dict[str, list[str]]
    holder: str | None  #: the other node to recover from
    pools: dict[str, Pool]
    now: float = field(compare=False)
    #: the holder's disks whose first copy may have got only as far as one of the guest's own snapshots.
    unfinished: list[str] = field(compare=False)
    chosen: str | None = field(default=None, compare=False)  #: the holder, if the operator has named it

    @property
    def held(self) -> Copies:
        return self.copies.get(self.holder or "", {})

    @property
    def lacking(self) -> list[str]:
        """The disks that the holder does not have."""
        return [disk for disk in self.disks if disk not in self.held]

    @property
    def surviving(self) -> list[str]:
        """The disks on the guest's node, unless they are only replicas of the holder's."""
        own = self.copies.get(self.node, {})
        return [] if not self.lacking and supersedes(self.held, own) else [*own]

    @property
    def rivals(self) -> list[str]:
        """The third nodes whose copies may have data that the holder lacks."""
        third = {name: row for name, row in self.copies.items() if name not in (self.node, self.holder)}
        return [name for name, row in third.items() if not supersedes(self.held, row)]

    def has_copy(self, disks: list[str]) -> bool:
        """Return whether any node has reported any of some disks."""
        return any(disk in row for row in self.copies.values() for disk in disks)


@dataclass(frozen=True)
class DivergedCopies:
    """The disks that have no common snapshot on a guest's node and on the target of its job."""

    own: Copies
    on_target: Copies
    datasets: list[str]  #: their names in ZFS
    now: float
