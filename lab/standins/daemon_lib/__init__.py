"""How Proxmox VE's daemons start and reload (PVE/Daemon.pm).

At SIGHUP a daemon ends its current work, and executes itself anew. While it loads its modules it does not
catch that signal, so a second one ends it.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import sys
import time

#: the real daemons need 1 to 15 s to load their modules.
LOAD_SECONDS = 2.0
RESTARTED = "RESTART_PVE_DAEMON"


class Daemon:
    """The signals of a daemon. Creating it ends the daemon's start, or its reload."""

    def __init__(self) -> None:
        is_restart = os.environ.pop(RESTARTED, None)
        if is_restart:
            time.sleep(LOAD_SECONDS)
        log("restarting server" if is_restart else "starting server")
        self.received: set[int] = set()
        self.wakeup, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(writer)
        for number in (signal.SIGHUP, signal.SIGTERM):
            signal.signal(number, self._receive)
        if address := os.environ.pop("NOTIFY_SOCKET", None):
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
                systemd.sendto(b"READY=1", address.replace("@", "\0", 1))

    def _receive(self, number: int, _frame: object) -> None:
        log(f"received signal {signal.Signals(number).name.removeprefix('SIG')}")
        self.received.add(number)

    def sleep(self, seconds: float | None = None) -> bool:
        """Wait between two rounds of work, and reload if that was asked for. Return False at SIGTERM."""
        select.select([self.wakeup], [], [], seconds)
        if signal.SIGTERM in self.received:
            return False
        if signal.SIGHUP in self.received:
            log("server shutdown (restart)")
            os.environ[RESTARTED] = "1"
            os.execv(sys.executable, [sys.executable, *sys.argv])
        return True


def log(text: str) -> None:
    """Write a line to the journal."""
    os.write(2, f"{text}\n".encode())
