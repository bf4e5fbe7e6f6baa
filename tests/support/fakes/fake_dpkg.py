"""The database and the lock of dpkg below a test's folder."""

import contextlib
import subprocess
import sys

ROW = "Package: {}\nStatus: install ok {}\nMaintainer: -\nArchitecture: all\nVersion: 1\nDescription: -\n\n"
LOCK = (
    "import fcntl, sys; f = open(sys.argv[1], 'w'); fcntl.lockf(f, fcntl.LOCK_EX); print(flush=True); input()"
)


def write_database(root, states):
    """:param states: ``{package: its state}``."""
    folder = root / "var/lib/dpkg"
    (folder / "updates").mkdir(parents=True)
    (folder / "status").write_text("".join(ROW.format(*item) for item in states.items()))


@contextlib.contextmanager
def hold_lock(root):
    """Have a process hold the lock as apt does, and yield its id."""
    command = [sys.executable, "-c", LOCK, root / "var/lib/dpkg/lock-frontend"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as apt:
        apt.stdout.readline()
        yield apt.pid
        apt.communicate(b"\n")
