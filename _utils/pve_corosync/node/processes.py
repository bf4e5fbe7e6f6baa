"""This node's processes, from ``/proc`` (proc(5)). Any of them may exit while it is read.

``/proc`` also shows the processes of containers and of other users, and any process can choose its own title.
So trust only the titles from :meth:`ProcessTable.read_commands`, which leaves such processes out.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterable
from dataclasses import dataclass

from pve_corosync.node import files

#: the kernel keeps so many characters of a process's name.
NAME_LENGTH = 15


@dataclass(frozen=True)
class Process:
    """A process. The start time distinguishes it from a later process with the same pid."""

    pid: int
    parent: int
    #: the process's name: the first 15 characters of its program's name, or of the title that it has set.
    name: str
    started: int  #: in clock ticks since the boot

    @property
    def age(self) -> float:
        """The seconds since its start."""
        return time.clock_gettime(time.CLOCK_BOOTTIME) - self.started / os.sysconf("SC_CLK_TCK")

    def is_running(self) -> bool:
        current = find_process(self.pid)
        return current is not None and current.started == self.started

    def is_trusted(self) -> bool:
        """Return whether the process belongs to the minion's user (root), and runs outside any container.

        ``NSpid`` has one id for each PID namespace, from that of ``/proc/1`` down to the process's own. The
        real user id is compared, because anybody can start a setuid program.
        """
        rows = (line.partition(":") for line in _read(self.pid, "status").split("\n"))
        status = {key: value.split() for key, _, value in rows}
        return status.get("Uid", [])[:1] == [str(os.getuid())] and len(status.get("NSpid", ())) == 1

    def read_argv(self) -> list[str]:
        return _read(self.pid, "cmdline").rstrip("\0").split("\0")

    def read_variable(self, name: str) -> str:
        """Return a variable of the environment with which it started, or ""."""
        entries = (entry.partition("=") for entry in _read(self.pid, "environ").split("\0"))
        return next((value for key, _, value in entries if key == name), "")

    def list_open_files(self) -> list[str]:
        """Return the paths of its open files; a socket is ``socket:[INODE]``."""
        paths = []
        for descriptor in files.list_folder(f"/proc/{self.pid}/fd"):
            with contextlib.suppress(OSError):
                paths.append(os.readlink(files.path(f"/proc/{self.pid}/fd/{descriptor}")))
        return paths

    def is_writing_to(self, path: str) -> bool:
        """Return whether the process's standard output is the file that is now at ``path``."""
        try:
            return os.path.samefile(files.path(f"/proc/{self.pid}/fd/1"), path)
        except OSError:
            return False

    def list_sockets(self) -> list[int]:
        """Return the inodes of its sockets."""
        names = (name.partition(":") for name in self.list_open_files())
        return [int(inode.strip("[]")) for kind, _, inode in names if kind == "socket"]

    def send_signal(self, number: signal.Signals) -> None:
        if self.is_running():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)


class ProcessTable:
    """The processes at one moment. One pass over ``/proc`` answers any number of questions."""

    def __init__(self, pids: Iterable[int] | None = None) -> None:
        """Read the processes with the given pids, or by default all processes."""
        self._processes = [*filter(None, map(find_process, list_pids() if pids is None else pids))]

    def read_commands(self, *names: str) -> dict[Process, list[str]]:
        """Return the command lines of the trusted processes whose names begin with one of ``names``.

        A process is trusted if it belongs to the minion's user (root), and runs outside any container. No
        other command line is read: it lies in the process's own memory, so the read blocks while the process
        itself is stuck waiting for that memory.
        """
        return {process: process.read_argv() for process in self.list_trusted(*names)}

    def list_trusted(self, *names: str) -> list[Process]:
        """Return the trusted processes whose names begin with one of ``names``."""
        prefixes = tuple(name[:NAME_LENGTH] for name in names)
        return [row for row in self._processes if row.name.startswith(prefixes) and row.is_trusted()]

    def list_family(self, ancestor: Process) -> list[Process]:
        """Return a process and its descendants, each parent before its children; [] if it has exited."""
        family = [ancestor] if ancestor.is_running() else []
        for member in family:
            family += [row for row in self._processes if row.parent == member.pid]
        return family


def find_process(pid: int) -> Process | None:
    """Return the process with an id, None if it has exited."""
    name, _, rest = _read(pid, "stat").partition("(")[2].rpartition(")")
    fields = rest.split()
    if not fields or fields[0] in "ZX":
        return None
    return Process(pid, parent=int(fields[1]), name=name, started=int(fields[19]))


def list_pids() -> list[int]:
    return [int(name) for name in files.list_folder("/proc") if name.isdigit()]


def describe_survivors(killed: Iterable[Process]) -> str:
    """Return a message on the processes that still run after their KILL, or ""."""
    names = ", ".join(f"{process.name} (pid {process.pid})" for process in killed if process.is_running())
    return names and f"{names} was killed, but still waits in the kernel; see zpool status"


def _read(pid: int, name: str) -> str:
    return files.try_read_text(files.path(f"/proc/{pid}/{name}"))
