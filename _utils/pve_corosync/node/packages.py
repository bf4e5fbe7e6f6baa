"""Detecting package installations that are in progress, or have stopped half-way."""

from __future__ import annotations

import fcntl
import os
import pathlib
import struct

from pve_corosync.node import files, subprocesses

DATABASE = "/var/lib/dpkg"
#: the states in which dpkg has nothing left to do for a package (dpkg(1)).
SETTLED = ("installed", "config-files", "not-installed")
#: dpkg's lock files. A lock is held by apt from its first prompt until it exits, and by dpkg (apt 1.9.11,
#: dpkg 1.19.1).
LOCKS = (f"{DATABASE}/lock-frontend", f"{DATABASE}/lock")
#: the folder with a file for each inhibitor lock of systemd-logind. The files have lines ``KEY=value``.
INHIBITORS = "/run/systemd/inhibit"
#: 64-bit struct flock: type, whence, start, length, pid.
FLOCK = "hhqqi4x"


def list_installers() -> list[str]:
    """Describe the processes that install packages or block a shutdown.

    If there are none, return the names of the packages that are half installed.
    """
    return _describe_programs(_find_lock_holders() | _list_inhibitors()) or list_unfinished()


def list_lock_holders() -> list[str]:
    """Describe the processes that are installing packages."""
    return _describe_programs(_find_lock_holders())


def list_unfinished() -> list[str]:
    """Return the packages that dpkg has left half installed; none while apt or dpkg is running.

    :raises files.Failed: dpkg cannot read its database.
    """
    database = files.path(DATABASE)
    if not os.path.exists(f"{database}/status") or _find_lock_holders():
        return []
    command = ["dpkg-query", f"--admindir={database}", "-W", "-f", "${Package} ${db:Status-Status}\n"]
    rows = [line.split() for line in subprocesses.output(command).splitlines()]
    return [name for name, state in rows if state not in SETTLED]


def _find_lock_holders() -> dict[int, str]:
    programs: dict[int, str] = {}
    for path in LOCKS:
        if (pid := _find_lock_holder(files.path(path))) not in (0, *programs):
            programs[pid] = (files.read(f"/proc/{pid}/comm") or b"dpkg").decode("utf-8", "replace").strip()
    return programs


def _describe_programs(programs: dict[int, str]) -> list[str]:
    return [f"{program} (process {pid})" for pid, program in programs.items()]


def _find_lock_holder(path: str) -> int:
    """Return the pid that holds a POSIX lock on a file (0: none, -1: unknown), without taking the lock."""
    try:
        with open(path, "rb") as file:
            request = struct.pack(FLOCK, fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
            kind, *_, pid = struct.unpack(FLOCK, fcntl.fcntl(file, fcntl.F_GETLK, request))
    except FileNotFoundError:
        return 0
    return 0 if kind == fcntl.F_UNLCK else pid or -1


def _list_inhibitors() -> dict[int, str]:
    """Return ``{pid: program}`` for the locks that block a shutdown, not those that only delay it."""
    programs: dict[int, str] = {}
    for path in sorted(pathlib.Path(files.path(INHIBITORS)).glob("*")):
        # Read only the files that are named by a number. Each lock also has a FIFO here, and reading that
        # would hang.
        if not path.name.isdigit():
            continue
        lines = (files.read(str(path)) or b"").decode("utf-8", "replace").splitlines()
        lock = dict(line.split("=", 1) for line in lines if "=" in line)
        blocks = lock.get("MODE") == "block" and "shutdown" in lock.get("WHAT", "").split(":")
        # Skip a lock whose process has exited, because logind may not have removed the lock's file yet.
        if blocks and os.path.exists(f"/proc/{lock.get('PID')}"):
            programs[int(lock["PID"])] = lock.get("WHO", "systemd-inhibit")
    return programs
