"""Detecting package installations in progress, which a reboot would interrupt."""

from __future__ import annotations

import fcntl
import os
import pathlib
import struct

from pve_corosync.node import files

#: held by apt from its first prompt until it exits, and by dpkg (apt 1.9.11, dpkg 1.19.1).
LOCKS = ("/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock")
#: a file for each inhibitor lock of systemd-logind, with lines ``KEY=value``.
INHIBITORS = "/run/systemd/inhibit"
#: 64-bit struct flock: type, whence, start, length, pid.
FLOCK = "hhqqi4x"


def list_installers() -> list[str]:
    """Describe the processes that are installing packages or blocking a shutdown."""
    programs = _list_inhibitors()
    for path in LOCKS:
        if (pid := _find_lock_holder(files.path(path))) not in (0, *programs):
            programs[pid] = (files.read(f"/proc/{pid}/comm") or b"dpkg").decode("utf-8", "replace").strip()
    return [f"{program} (process {pid})" for pid, program in programs.items()]


def _find_lock_holder(path: str) -> int:
    """Return the pid that holds a POSIX lock on a file (0: none, -1: unknown), without taking the lock."""
    try:
        with open(path, "rb+") as file:
            request = struct.pack(FLOCK, fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
            kind, *_, pid = struct.unpack(FLOCK, fcntl.fcntl(file, fcntl.F_GETLK, request))
    except FileNotFoundError:
        return 0
    return 0 if kind == fcntl.F_UNLCK else pid or -1


def _list_inhibitors() -> dict[int, str]:
    """Return ``{pid: program}`` for the locks that block a shutdown, not those that only delay it."""
    programs: dict[int, str] = {}
    for path in sorted(pathlib.Path(files.path(INHIBITORS)).glob("*")):
        if not path.name.isdigit():  # each lock also has a FIFO, which would block a reader
            continue
        lines = (files.read(str(path)) or b"").decode("utf-8", "replace").splitlines()
        lock = dict(line.split("=", 1) for line in lines if "=" in line)
        blocks = lock.get("MODE") == "block" and "shutdown" in lock.get("WHAT", "").split(":")
        if blocks and os.path.exists(f"/proc/{lock.get('PID')}"):  # logind may not have seen it exit
            programs[int(lock["PID"])] = lock.get("WHO", "systemd-inhibit")
    return programs
