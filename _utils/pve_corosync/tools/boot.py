"""What the kernel and Corosync's log show of a node's present boot."""

from __future__ import annotations

import re
from typing import Any

#: the files whose contents, joined in this order, are the input of :func:`parse_uptime`.
UPTIME_FILES = ("/proc/uptime", "/proc/1/stat")
#: clock ticks per second (USER_HZ). ``/proc/PID/stat`` gives its times in ticks.
TICKS_PER_S = 100
#: two readings of the boot time may differ by this many seconds although nobody has set the clock. A larger
#: difference counts as a step of the clock, and shifts a lock's expiry.
MIN_STEP_S = 2

#: Corosync's log message at its start (``exec/main.c``).
_STARTED = "Corosync Cluster Engine .*starting up"
#: Corosync's log message when it exits because its corosync.conf is outdated (``exec/cmap.c``).
_OUTDATED = "Received config version .* is different than my config version"
LOG_COMMAND = ("journalctl", "-b", "-t", "corosync", "-o", "cat", f"--grep={_STARTED}|{_OUTDATED}")


def parse_uptime(text: str) -> float | None:
    """Return the seconds since process 1 started, or None if the text cannot be parsed.

    Setting the clock does not change this uptime. In a container, it is the uptime of the container.
    """
    match = re.match(r"(\d+\.\d+) \S+\n1 \(.*\)(?: \S+){19} (\d+) ", text)
    return round(float(match[1]) - int(match[2]) / TICKS_PER_S, 2) if match else None


def follow_clock(lock: dict[str, Any] | None, booted: float | None) -> dict[str, Any] | None:
    """Return a run's lock with its expiry ``until`` corrected for any jump of the clock since it was written.

    After a boot, the first answer of a time server may set the clock by hours.

    :param booted: The boot time according to the clock now. The lock's ``booted`` is the boot time according
        to the clock when the lock was written, so the difference is the jump.
    """
    if not lock or booted is None or lock.get("booted") is None:
        return lock
    step = booted - lock["booted"]
    return lock | {"until": lock["until"] + step, "booted": booted} if abs(step) > MIN_STEP_S else lock


def has_quit_on_old_file(log: str) -> bool:
    """Return whether Corosync exited after its last start because its corosync.conf was outdated.

    The systemd unit does not show this cause. The unit is either inactive, as after ``systemctl stop``, or
    failed, because ``ExecStop`` runs after the daemon has gone (seen with Corosync 3.1.9).

    :param log: The output of :data:`LOG_COMMAND`.
    """
    return bool(re.search(_OUTDATED, re.split(_STARTED, log)[-1]))
