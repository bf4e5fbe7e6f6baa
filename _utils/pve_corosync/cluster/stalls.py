"""Whether a transfer hangs on its network, and whether a disk import still has a sender. Pure.

Only the state of the TCP connection shows a hang, because ``zfs send`` keeps logging while no data moves. A
silent connection is no proof either, because a slow disk at one end has the same effect. But with a slow
disk, both ends still have the connection, and neither end retransmits a packet.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, TypedDict

from pve_corosync.tools.connections import Connection
from pve_corosync.tools.process_list import ListedProcess
from pve_corosync.tools.tasks import COPY_VOLUME, identify_worker
from pve_corosync.tools.transfers import Transfer, identify_transfer

#: seconds without a packet from the peer, from which a transfer is examined. It then counts as stalled if
#: either end retransmits in vain, or if the other end is unreachable or gone.
STALL_S = 10.0
#: from this many unanswered retransmissions at either end, a connection that has been silent for STALL_S
#: counts as stalled.
MIN_RETRIES = 3
#: seconds by which two nodes may disagree on the age of a process: ``ps`` rounds down, and clocks drift.
AGE_MARGIN_S = 2.0

#: ``unanswered``: packets do not get through. ``orphaned``: the other end is gone, so the transfer can never
#: continue.
Cause = Literal["unanswered", "orphaned"]


class _Stall(Transfer):
    #: the node at the other end, or "". On the receiving side of a replication, it is the node that has the
    #: guest now.
    peer: str
    address: str  #: the address of the other end, for which the transfer waits
    seconds: int
    cause: Cause


class Stall(_Stall, total=False):
    """A transfer that hangs."""

    can_stop: bool  #: for a migration: the source node still has the guest, so stopping the task is safe
    #: for an orphaned QEMU: ``{volume: snapshot or ""}`` of the disks that HA would boot half written if this
    #: QEMU were ended; see ``node.incoming_vms.find_half_written``
    half_written: dict[str, str]


class Migration(TypedDict):
    """A running migration, as its source node reports it."""

    guest: str
    task: str  #: the UPID
    addresses: list[str]  #: the other ends of its connections; empty between two connections


def is_orphaned_import(stall: Stall) -> bool:
    """Return whether a hanging transfer is a disk import whose sender is gone.

    Such an import can only fail. It then rolls back or destroys whatever volume has the name of its target.
    """
    return stall["kind"] == "receive" and stall["cause"] == "orphaned"


def is_unanswered(connection: Connection) -> bool:
    return connection.silent_s >= STALL_S and connection.retries >= MIN_RETRIES


def compare_ends(own: Sequence[Connection], of_peer: Sequence[Connection]) -> Cause | None:
    """Return why a transfer's silent connections hang; None if they merely wait for data.

    :param own: The transfer's silent TCP connections on this node.
    :param of_peer: All TCP connections of the node at the other end.
    """
    by_ports = {(other.peer_port, other.port): other for other in of_peer}
    ends = [by_ports.get((connection.port, connection.peer_port)) for connection in own]
    if not all(ends):
        return "orphaned"
    return "unanswered" if any(end and end.retries >= MIN_RETRIES for end in ends) else None


def has_sender(of_source: Sequence[ListedProcess], receive: Transfer, snapshot: str, age: float) -> bool:
    """Return whether the replication, migration or copy that started an import still runs on its source.

    Each attempt of a replication job has its own snapshot, whose name is in the command line of the attempt's
    ssh. The ssh of a migration can outlive its task, so there only the task counts.

    :param of_source: The processes of the source node.
    :param snapshot: The snapshot that the import receives.
    :param age: The age of the import, in seconds.
    """
    if receive["job"]:
        return any(snapshot in process.command for process in of_source)
    workers = (identify_worker(process.pid, process.command) for process in _select_older(of_source, age))
    is_copying = any(task and task.type == COPY_VOLUME for task in workers)
    return is_copying or bool(list_migrations(of_source, receive["guest"], age))


def list_migrations(of_source: Sequence[ListedProcess], guest: str, age: float) -> list[Transfer]:
    """Return the migrations on a source node that are old enough to have started a process on the target.

    A migration that is younger than the process is a later attempt.

    :param guest: A VMID, or "" for any guest.
    :param age: The age of the process on the target, in seconds.
    """
    older = _select_older(of_source, age)
    found = filter(None, (identify_transfer(process.pid, [process.command]) for process in older))
    return [row for row in found if row["kind"] == "migration" and guest in ("", row["guest"])]


def _select_older(of_source: Sequence[ListedProcess], age: float) -> list[ListedProcess]:
    return [process for process in of_source if process.age + AGE_MARGIN_S >= age]
