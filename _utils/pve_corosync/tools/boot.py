"""What the kernel and Corosync's log show of a node's present boot."""

from __future__ import annotations

import re
from typing import Any

#: read one after the other, they give the text for :func:`parse_uptime`.
UPTIME_FILES = ("/proc/uptime", "/proc/1/stat")
#: the unit of the times in ``/proc/PID/stat`` (USER_HZ).
TICKS_PER_S = 100
#: two readings of the time of a boot may differ by so much although nobody has set the clock.
MIN_STEP_S = 2

#: Corosync's ``exec/main.c`` and ``exec/cmap.c``.
_STARTED = "Corosync Cluster Engine .*starting up"
_OUTDATED = "Received config version .* is different than my config version"
LOG_COMMAND = ("journalctl", "-b", "-t", "corosync", "-o", "cat", f"--grep={_STARTED}|{_OUTDATED}")


def parse_uptime(text: str) -> float | None:
    """Return the seconds since process 1 started, None if the text lacks them. No setting of the clock
    changes them, and a container has its own."""
    match = re.match(r"(\d+\.\d+) \S+\n1 \(.*\)(?: \S+){19} (\d+) ", text)
    return round(float(match[1]) - int(match[2]) / TICKS_PER_S, 2) if match else None


def follow_clock(lock: dict[str, Any] | None, booted: float | None) -> dict[str, Any] | None:
    """Return a run's lock with its ``until`` moved by as much as the clock was set since it was written.

    After a boot, the first answer of a time server may set the clock by hours.

    :param booted: when this boot began, by the clock as it is set now. The lock has the same of its own time.
    """
    if not lock or booted is None or lock.get("booted") is None:
        return lock
    step = booted - lock["booted"]
    return lock | {"until": lock["until"] + step, "booted": booted} if abs(step) > MIN_STEP_S else lock


def has_quit_on_old_file(log: str) -> bool:
    """Return whether Corosync's last start ended on its outdated file, by the output of :data:`LOG_COMMAND`.

    Its unit does not show that. It is inactive as after ``systemctl stop``, or failed: ``ExecStop`` runs
    after the daemon has gone (seen with Corosync 3.1.9).
    """
    return bool(re.search(_OUTDATED, re.split(_STARTED, log)[-1]))
