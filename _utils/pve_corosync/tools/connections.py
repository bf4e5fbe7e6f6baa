"""TCP connections as ``ss`` prints them (ss(8); ``struct tcp_info`` in the kernel)."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass

from pve_corosync.addresses import canonical

#: lists all TCP sockets that have a peer, one per line, with timer, inode and the times of the last packets.
COMMAND = ["ss", "-HOtnoei"]

_ROW = re.compile(
    r"^(?P<state>[A-Z][A-Z0-9-]+) +\d+ +\d+ +\S+:(?P<port>\d+)"
    r" +\[?(?P<peer>[0-9a-f:.]+)\]?(?:%\S+)?:(?P<peer_port>\d+)(?P<details>\s.*)",
    re.MULTILINE,
)


@dataclass(frozen=True)
class Connection:
    """One end of a TCP connection."""

    port: int
    peer: str  #: the address of the other end
    peer_port: int
    inode: int
    silent_s: float  #: seconds since the peer's last data or acknowledgement; infinite if there was none
    retries: int  #: how often a packet or a probe was repeated without an answer


def parse_connections(text: str) -> list[Connection]:
    """Return the connections in the output of :data:`COMMAND`."""
    connections = []
    for row in _ROW.finditer(text):
        details = row["details"]
        silent_ms = min(_read_number("lastrcv:", details), _read_number("lastack:", details))
        connection = Connection(
            port=int(row["port"]),
            peer=canonical(row["peer"].removeprefix("::ffff:")),
            peer_port=int(row["peer_port"]),
            inode=_read_number("ino:", details),
            silent_s=math.inf if row["state"] == "SYN-SENT" else silent_ms / 1000,
            retries=_read_number(r"timer:\(\w+,[^,]*,", details),
        )
        connections.append(connection)
    return connections


def _read_number(label: str, details: str) -> int:
    """Return the number after a label, or 0 if the label is missing: ``ss`` omits values that are 0."""
    match = re.search(rf"\s{label}(\d+)", details)
    return int(match[1]) if match else 0
