"""The socket for PVE::IPCC (server.c). It knows one request: to set the status key `nodeip`."""

import contextlib
import errno
import os
import socket
import struct
import sys
import threading
from pathlib import Path

SOCKET = "\0pve2-standin"
SET_STATUS, KEY_SIZE = 4, 256
#: While this file exists, the address is accepted and ignored, as by the draft of pmxcfs in Rust.
IGNORES = Path("/etc/lab-pmxcfs-ignores-address")
#: The number of requests whose broadcast is lost.
LOSES = Path("/run/lab-pmxcfs-loses-broadcasts")
SYMBOL = b"nodeip_hash_set"


def run_as_binary():
    """Continue in a copy of Python that contains the name of the real program's function for the address."""
    if IGNORES.exists() or os.readlink("/proc/self/exe").startswith("/memfd:"):
        Path("/proc/self/comm").write_text("pmxcfs", encoding="ascii")
        return
    binary = os.memfd_create("pmxcfs")
    os.write(binary, Path("/proc/self/exe").read_bytes() + SYMBOL)
    os.execve(binary, [sys.executable, *sys.orig_argv[1:]], os.environ)


def start(status):
    """Answer requests in a thread, until the process ends."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind(SOCKET)
    listener.listen()
    threading.Thread(target=_serve, args=(listener, status), name="ipc", daemon=True).start()


def _serve(listener, status):
    while True:
        with listener.accept()[0] as client, contextlib.suppress(OSError):
            _, uid, _ = struct.unpack("3i", client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
            client.send(b"1")
            if request := client.recv(65536):
                client.send(struct.pack("!I", errno.EPERM if uid else _answer(request, status)))


def _answer(request, status):
    """Carry out a request, and return the errno. Any text is published, and without quorum too."""
    key, value = request[4 : 4 + KEY_SIZE].rstrip(b"\0"), request[4 + KEY_SIZE :]
    if request[:4] != struct.pack("!I", SET_STATUS) or key != b"nodeip":
        return errno.ECHRNG
    if not value.endswith(b"\0"):
        return errno.ENOMEM
    if not IGNORES.exists():
        status.set_address(value.partition(b"\0")[0].decode(), broadcasts=not _is_lost())
    return 0


def _is_lost():
    count = int(LOSES.read_text(encoding="ascii")) if LOSES.exists() else 0
    if count:
        LOSES.write_text(str(count - 1), encoding="ascii")
    return bool(count)
