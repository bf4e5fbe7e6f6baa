"""Whether a transfer hangs on its network, and whether an import still has a sender. Pure.

Only TCP knows: ``zfs send`` keeps logging while nothing moves. Silence alone proves nothing either, because a
slow disk at one end silences the connection too. But then both ends still have it, and neither repeats a
packet.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from pve_corosync.tools.connections import Connection
from pve_corosync.tools.process_list import ListedProcess
from pve_corosync.tools.tasks import COPY_VOLUME, identify_worker
from pve_corosync.tools.transfers import Transfer, identify_transfer

#: seconds without a packet from the peer, and repeats without an answer, before a transfer counts as stalled.
STALL_S = 10.0
MIN_RETRIES = 3
#: seconds by which two nodes may disagree on an age: ``ps`` rounds down, and clocks drift.
AGE_MARGIN_S = 2.0

#: ``unanswered``: packets do not get through. ``orphaned``: the other end is gone, so it can never go on.
Cause = Literal["unanswered", "orphaned"]


class _Stall(Transfer):
    peer: str  #: the node at the other end, or ""; for a replication's receive the one that has the guest now
    address: str  #: the one on which it waits
    seconds: int
    cause: Cause


class Stall(_Stall, total=False):
    """A transfer that hangs."""

    can_stop: bool  #: of a migration: its source still has the guest, so stopping the task is safe


def is_orphaned_import(stall: Stall) -> bool:
    """Return whether an import can only fail, and then rolls back or destroys whatever has its name."""
    return stall["kind"] == "receive" and stall["cause"] == "orphaned"


def is_unanswered(connection: Connection) -> bool:
    return connection.silent_s >= STALL_S and connection.retries >= MIN_RETRIES


def compare_ends(own: Sequence[Connection], of_peer: Sequence[Connection]) -> Cause | None:
    """Return why a transfer's silent connections hang, given all of the peer's; None if they merely wait."""
    by_ports = {(other.peer_port, other.port): other for other in of_peer}
    ends = [by_ports.get((connection.port, connection.peer_port)) for connection in own]
    if not all(ends):
        return "orphaned"
    return "unanswered" if any(end and end.retries >= MIN_RETRIES for end in ends) else None


def has_sender(of_source: Sequence[ListedProcess], receive: Transfer, snapshot: str, age: float) -> bool:
    """Return whether the source of an import still has the work that has started it.

    Each attempt of a job has a snapshot of its own, which its ssh names. A migration's ssh can outlive its
    task, so only the task counts.

    :param snapshot: the one that the import receives. :param age: of the import, in seconds.
    """
    if receive["job"]:
        return any(snapshot in process.command for process in of_source)
    workers = (identify_worker(process.pid, process.command) for process in _select_older(of_source, age))
    is_copying = any(task and task.type == COPY_VOLUME for task in workers)
    return is_copying or bool(list_migrations(of_source, receive["guest"], age))


def list_migrations(of_source: Sequence[ListedProcess], guest: str, age: float) -> list[Transfer]:
    """Return the migrations that may have started a process on their target. A younger one is a repeat.

    :param guest: a VMID, or "" for any. :param age: of that process, in seconds.
    """
    older = _select_older(of_source, age)
    found = filter(None, (identify_transfer(process.pid, [process.command]) for process in older))
    return [row for row in found if row["kind"] == "migration" and guest in ("", row["guest"])]


def _select_older(of_source: Sequence[ListedProcess], age: float) -> list[ListedProcess]:
    return [process for process in of_source if process.age + AGE_MARGIN_S >= age]
