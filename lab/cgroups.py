"""The cgroups of a lab: everything that it runs is in one with its name, and goes with it."""

from __future__ import annotations

import ctypes
import os
import re
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path

from lab.shell import LabError, note, wait_for

#: the variable by which tests/run learns what the labs of a suite have cost.
CPU_LOG = "LAB_CPU_LOG"
#: seconds between two lines about a program that takes minutes.
TELL_EVERY = 20
#: lines that are shown of the output of a program that has failed.
SHOWN_LINES = 20
#: what a program says to a terminal alone.
TERMINAL = re.compile(r"\x1b\[[?\d;]*[A-Za-z]|.\x08|\r")


def root() -> Path | None:
    """Return the folder where cgroup2 is mounted (also on hybrid hosts), or None."""
    return next((where for kind, where in _mounted() if kind == "cgroup2"), None)


def roots() -> list[Path]:
    """Return every folder below which the cgroups of labs are."""
    return [where for _, where in _mounted()]


def make(name: str) -> Path:
    """Return an empty cgroup of this name; what a killed command left there is killed."""
    cgroup = Path(root() or "/", name)
    kill(cgroup)
    cgroup.mkdir(parents=True)
    return cgroup


def enter(cgroup: Path) -> None:
    """Take this process to a cgroup, with all that it will start."""
    (cgroup / "cgroup.procs").write_text(str(os.getpid()), encoding="ascii")


def run_long(stage: str, argv: list[str], log: Path, cgroup: Path) -> None:
    """Run a stage of a build in a cgroup, and say every few seconds that it still runs.

    Its output goes to a file. If it fails, the end of that file is shown, and LabError is raised.
    """
    begin = time.monotonic()

    def start() -> None:
        enter(cgroup)
        ctypes.CDLL(None).prctl(1, signal.SIGTERM)  # PR_SET_PDEATHSIG: it ends when this process is killed

    note(f"  {stage}")
    with open(log, "a", encoding="utf-8") as sink:
        child = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=sink, stderr=sink, preexec_fn=start)
    while child.returncode is None:
        try:
            child.wait(TELL_EVERY)
        except subprocess.TimeoutExpired:
            note(f"  {stage}: {time.monotonic() - begin:.0f} s so far")
    if child.returncode:
        output = TERMINAL.sub("", log.read_text(encoding="utf-8", errors="replace"))
        note("\n".join(output.strip().splitlines()[-SHOWN_LINES:]))
        raise LabError(f"{stage} failed with exit code {child.returncode}; the whole output is in {log}")


def log_cpu_seconds(cgroup: Path) -> None:
    """Add the CPU seconds of a cgroup as a line to the file that :data:`CPU_LOG` names, if any."""
    words = _lines(cgroup / "cpu.stat")
    if CPU_LOG in os.environ and "usage_usec" in words:
        with suppress(OSError), open(os.environ[CPU_LOG], "a", encoding="ascii") as log:
            print(int(words[words.index("usage_usec") + 1]) / 1e6, file=log)


def kill(cgroup: Path) -> None:
    """Kill what runs in a cgroup of the lab, and remove it; nothing is there but what the lab put there.

    A systemd that is being killed still removes cgroups of its own: what is gone meanwhile is gone.
    """

    def emptied() -> bool:
        pids = [int(pid) for folder, _, _ in os.walk(cgroup) for pid in _lines(Path(folder, "cgroup.procs"))]
        for pid in pids:
            kill_pid(pid)
        return not pids

    wait_for(emptied, 20, every=0.05, what=f"the processes in {cgroup} to end")
    for where in roots():
        for folder, _, _ in os.walk(where / cgroup.relative_to(root() or "/"), topdown=False):
            with suppress(FileNotFoundError):
                os.rmdir(folder)


def kill_pid(pid: int) -> None:
    """kill -9 of a process that may have ended meanwhile."""
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


def _mounted() -> list[tuple[str, Path]]:
    """Return (type, folder) of cgroup2 and, on a hybrid host, of systemd's own hierarchy.

    systemd-nspawn makes the same folders in both, and leaves those of the second one.
    """
    found = []
    with open("/proc/self/mountinfo", encoding="utf-8") as mounts:
        for line in mounts:
            left, right = line.rstrip().split(" - ", 1)
            where, (kind, _, options) = left.split()[4], right.split(" ", 2)
            if where.startswith("/sys/fs/cgroup") and (kind == "cgroup2" or "name=systemd" in options):
                found.append((kind, Path(where)))
    return found


def _lines(path: Path) -> list[str]:
    try:
        return path.read_text(encoding="ascii").split()
    except OSError:  # the cgroup was removed by its own systemd meanwhile
        return []
