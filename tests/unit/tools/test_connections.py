"""The reader of ``ss``, against the real program and against the states of a cut."""

import math
import os
import socket
import subprocess

import pytest
from pve_corosync.tools.connections import COMMAND, Connection, parse_connections


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (
            "ESTAB 0 9120 10.66.0.1:40000 10.66.0.2:22 timer:(on,1min2sec,9) ino:7 lastrcv:90 lastack:80",
            Connection(40000, "10.66.0.2", 22, inode=7, silent_s=0.08, retries=9),
        ),
        (
            "FIN-WAIT-1 0 1 [fd00::1]%vrf:22 [fd00:0::2]:40000 timer:(persist,,4) ino:0 lastack:61000",
            Connection(22, "fd00::2", 40000, inode=0, silent_s=0, retries=4),
        ),
        (
            "SYN-SENT 0 1 [::ffff:10.66.0.1]:40000 [::ffff:10.66.0.2]:22 timer:(on,3.1sec,5) ino:7",
            Connection(40000, "10.66.0.2", 22, inode=7, silent_s=math.inf, retries=5),
        ),
    ],
)
def test_a_line_is_a_connection(line, expected):
    assert parse_connections(f"Welcome to pve2\n{line}\n") == [expected]


@pytest.mark.slow
def test_the_real_program_lists_both_ends():
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as own,
    ):
        rows = parse_connections(subprocess.check_output(COMMAND, text=True))
        (row,) = (row for row in rows if row.inode == os.fstat(own.fileno()).st_ino)
        assert (row.peer, row.peer_port) == server.getsockname() and row.retries == 0
        assert (row.peer_port, row.port) in [(other.port, other.peer_port) for other in rows]
