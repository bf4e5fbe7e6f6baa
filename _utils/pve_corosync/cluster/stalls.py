"""Whether a transfer hangs on its network. Pure.

Only TCP knows: ``zfs send`` keeps logging while nothing moves. Silence alone proves nothing either, because a
slow disk at one end silences the connection too. But then both ends still have it, and neither repeats a
packet.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from pve_corosync.tools.connections import Connection
from pve_corosync.tools.transfers import Transfer

#: seconds without a packet from the peer, and repeats without an answer, before a transfer counts as stalled.
STALL_S = 10.0
MIN_RETRIES = 3

#: ``unanswered``: packets do not get through. ``orphaned``: the other end is gone, so it can never go on.
Cause = Literal["unanswered", "orphaned"]


class Stall(Transfer):
    """A transfer that hangs."""

    peer: str  #: the target of a send, or the node that now has the guest of a receive; "" for a task
    address: str  #: the one on which it waits
    seconds: int
    cause: Cause


def is_unanswered(connection: Connection) -> bool:
    return connection.silent_s >= STALL_S and connection.retries >= MIN_RETRIES


def compare_ends(own: Sequence[Connection], of_peer: Sequence[Connection]) -> Cause | None:
    """Return why a transfer's silent connections hang, given all of the peer's; None if they merely wait."""
    by_ports = {(other.peer_port, other.port): other for other in of_peer}
    ends = [by_ports.get((connection.port, connection.peer_port)) for connection in own]
    if not all(ends):
        return "orphaned"
    return "unanswered" if any(end and end.retries >= MIN_RETRIES for end in ends) else None
