"""This node's processes, from ``/proc`` (proc(5)). Any of them may exit while it is read."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterable
from dataclasses import dataclass

from pve_corosync.node import files


@dataclass(frozen=True)
class Process:
    """A process. Its start time tells it from a later one with the same id."""

    pid: int
    parent: int
    name: str  #: the first 15 characters of its program's name or of its title
    started: int  #: in clock ticks since the boot

    @property
    def age(self) -> float:
        """The seconds since its start."""
        return time.clock_gettime(time.CLOCK_BOOTTIME) - self.started / os.sysconf("SC_CLK_TCK")

    def is_running(self) -> bool:
        current = find_process(self.pid)
        return current is not None and current.started == self.started

    def read_argv(self) -> list[str]:
        return _read(self.pid, "cmdline").rstrip("\0").split("\0")

    def read_variable(self, name: str) -> str:
        """Return a variable of the environment with which it started, or ""."""
        entries = (entry.partition("=") for entry in _read(self.pid, "environ").split("\0"))
        return next((value for key, _, value in entries if key == name), "")

    def list_open_files(self) -> list[str]:
        """Return the paths of its open files; a socket is ``socket:[INODE]``."""
        paths = []
        for descriptor in _list_folder(f"/proc/{self.pid}/fd"):
            with contextlib.suppress(OSError):
                paths.append(os.readlink(files.path(f"/proc/{self.pid}/fd/{descriptor}")))
        return paths

    def list_sockets(self) -> list[int]:
        """Return the inodes of its sockets."""
        names = (name.partition(":") for name in self.list_open_files())
        return [int(inode.strip("[]")) for kind, _, inode in names if kind == "socket"]

    def list_descendants(self) -> list[Process]:
        others = list_processes()
        family = [self]
        for member in family:
            family.extend(other for other in others if other.parent == member.pid)
        return family[1:]

    def send_signal(self, number: signal.Signals) -> None:
        if self.is_running():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)


def find_process(pid: int) -> Process | None:
    """Return the process with an id, None if it has exited."""
    name, _, rest = _read(pid, "stat").partition("(")[2].rpartition(")")
    fields = rest.split()
    if not fields or fields[0] in "ZX":
        return None
    return Process(pid, parent=int(fields[1]), name=name, started=int(fields[19]))


def list_processes() -> list[Process]:
    found = (find_process(int(name)) for name in _list_folder("/proc") if name.isdigit())
    return [process for process in found if process]


def describe_survivors(killed: Iterable[Process]) -> str:
    """Return a message on the processes that still run after their KILL, or ""."""
    names = ", ".join(f"{process.name} (pid {process.pid})" for process in killed if process.is_running())
    return names and f"{names} was killed, but still waits in the kernel; see zpool status"


def _read(pid: int, name: str) -> str:
    try:
        return files.read_text(files.path(f"/proc/{pid}/{name}"))
    except OSError:
        return ""


def _list_folder(name: str) -> list[str]:
    try:
        return os.listdir(files.path(name))
    except OSError:
        return []
