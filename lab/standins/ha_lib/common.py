"""What the HA programs share: their files in /etc/pve, the watchdog, the pace."""

import json
import os
import re
import signal
import socket
import stat
import sys
import time
from contextlib import suppress
from pathlib import Path

NODE = socket.gethostname().partition(".")[0]
PVE = Path("/etc/pve")
MUX = Path("/run/watchdog-mux.active")
CALLS = Path("/var/log/ha-manager-calls.log")
MASTER_LOCK = PVE / "priv/lock/ha_manager_lock"
FENCE_AFTER = float(os.environ.get("FENCE_AFTER", "60"))
IDLE_ROUNDS = 60
#: the state of a service while it moves, by its kind: a container is stopped for that.
MOVES = {"vm": "migrate", "ct": "relocate"}
DEAD_AFTER = 30
#: an idle LRM of the real ones writes every five seconds or so (measured with pmxcfs 8.1.3 and 9.1.6)
WRITE_EVERY = 5


class Failure(Exception):
    """What the command prints on standard error, with its exit status."""

    def __init__(self, text, status=255):
        super().__init__(text)
        self.status = status


def record(text):
    with open(CALLS, "a", encoding="utf-8") as file:
        file.write(f"{time.time():.3f} {NODE} {text}\n")


def has_option(word):
    path = Path("/etc/lab-ha")
    return path.exists() and word in path.read_text().split()


def old():
    return has_option("old")


def paced(seconds):
    """Return how long something takes that takes the real programs so many seconds."""
    return seconds if has_option("real-pace") else 1.0


def mounted():
    """Tell whether /etc/pve answers; while pve-cluster restarts, every look at it may fail with ENOTCONN."""
    try:
        return stat.S_ISLNK((PVE / "local").lstat().st_mode)
    except OSError:
        return False


def quorate():
    try:
        mode = (PVE / "local").lstat().st_mode
    except OSError:
        return False
    return stat.S_ISLNK(mode) and bool(mode & 0o200)


def found_in(pattern):
    """Return the paths of a pattern below /etc/pve, none while it does not answer."""
    try:
        return sorted(PVE.glob(pattern))
    except OSError:
        return []


def waiting_commands():
    try:
        return (PVE / "ha/crm_commands").read_text()
    except OSError:
        return ""


def read(name, default):
    try:
        return json.loads((PVE / name).read_text())
    except (OSError, ValueError):
        return default


def write(name, data):
    """Replace a file below /etc/pve; returns False where the cluster file system refuses."""
    path = PVE / name
    new = path.with_name(f"{path.name}.tmp.{os.getpid()}")
    if not mounted():
        return False  # never into the mount point itself
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        new.write_text(data if isinstance(data, str) else json.dumps(data))
        new.rename(path)
    except OSError:
        return False
    return True


def resources():
    """Return {"vm:100": "started"} of resources.cfg."""
    found, current = {}, None
    try:
        text = (PVE / "ha/resources.cfg").read_text()
    except OSError:
        return found
    for line in text.splitlines():
        head = re.match(r"(vm|ct):\s*(\d+)", line)
        if head:
            current = f"{head[1]}:{head[2]}"
            found[current] = "started"
        elif current and line.split()[:1] == ["state"]:
            found[current] = line.split()[1]
    return found


def home(service):
    """Return the node that has the service's guest."""
    vmid = service.partition(":")[2]
    return next((path.parts[4] for path in found_in(f"nodes/*/*/{vmid}.conf")), None)


def keep_resources(services):
    text = "".join(
        f"{name.replace(':', ': ')}\n\tstate {state}\n\n" for name, state in sorted(services.items())
    )
    if not write("ha/resources.cfg", text):
        raise Failure("update resources config failed: cfs-lock 'domain-ha' error: no quorum!", 13)


class DomainLock:
    """The cluster-wide lock of HA: ten tries, one a second, then `no quorum!` (or a timeout)."""

    def __init__(self, prefix=""):
        self.path, self.prefix = PVE / "priv/lock/domain-ha", prefix

    def __enter__(self):
        for attempt in range(10):
            status = 13
            try:
                self.path.parent.mkdir(exist_ok=True)
                self.path.mkdir()
                return self
            except FileExistsError:
                status = 17
                with suppress(OSError):
                    os.utime(self.path, (0, 0))
            except OSError as error:
                status = error.errno
            if attempt:
                print("trying to acquire cfs lock 'domain-ha' ...", file=sys.stderr, flush=True)
            time.sleep(1)
        why = "got lock request timeout" if quorate() else "no quorum!"
        raise Failure(f"{self.prefix}cfs-lock 'domain-ha' error: {why}", status)

    def __exit__(self, *_exc):
        with suppress(OSError):
            self.path.rmdir()


class Watchdog:
    """One client of watchdog-mux; it says so once when a real one would have let the node reset."""

    def __init__(self, client):
        self.path, self.lost, self.fenced = MUX / client, None, False

    @property
    def held(self):
        return self.path.exists()

    def hold(self):
        if not self.held:
            MUX.mkdir(exist_ok=True)
            self.path.touch()
            record(f"watchdog open {self.path.name}")

    def release(self):
        if self.held:
            self.path.unlink()
            record(f"watchdog closed {self.path.name}")
            try:
                MUX.rmdir()
            except OSError:
                pass  # the other client still holds it

    def feed(self, alive):
        if alive or not self.held:
            self.lost, self.fenced = None, False
            return
        self.lost = self.lost or time.monotonic()
        if time.monotonic() - self.lost > FENCE_AFTER and not self.fenced:
            record(f"FENCE {self.path.name}")
            self.fenced = True


class Stop:
    """Set by SIGTERM."""

    def __init__(self):
        self.asked = False
        signal.signal(signal.SIGTERM, self._ask)

    def _ask(self, *_signal):
        self.asked = True


class Status:
    """A status file below /etc/pve, written anew when something in it has changed, and every five seconds.

    Each write is some messages to all nodes, and each message keeps Corosync's token running for a while.
    """

    def __init__(self, name):
        self.name, self.last, self.written = name, None, 0.0

    def write(self, data):
        young = time.monotonic() - self.written < WRITE_EVERY
        if young and data == self.last and read(self.name, None) is not None:
            return
        done = write(self.name, data | {"timestamp": int(time.time())})
        self.last, self.written = (json.loads(json.dumps(data)) if done else None), time.monotonic()


def manager():
    return read("ha/manager_status", {})


def manager_alive():
    return time.time() - manager().get("timestamp", 0) < 15


def active_services(status, node):
    """Return the services that keep a node's LRM busy (Tools.pm count_active_services)."""
    rows = status.get("service_status", {}).items()
    idle = ("stopped", "freeze", "error", "request_start")
    return [
        name for name, row in rows if node in (row["node"], row.get("target")) and row["state"] not in idle
    ]
