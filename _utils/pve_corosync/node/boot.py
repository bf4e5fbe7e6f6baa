"""This node's current boot: its uptime, and how Corosync has started or exited since then."""

from __future__ import annotations

import contextlib
import os
import time

from pve_corosync.node import files, subprocesses
from pve_corosync.tools import boot

LOG_TIMEOUT_S = 1.0
PID_FILE = "/run/corosync.pid"


def read_uptime_files() -> str:
    """Return ``/proc/uptime`` followed by ``/proc/1/stat``, for ``tools.boot.parse_uptime``; "" on error."""
    with contextlib.suppress(OSError):
        return "".join(files.read_text(files.path(name)) for name in boot.UPTIME_FILES)
    return ""


def read_boot_time() -> float | None:
    """Return the time of the boot in seconds since the epoch, by the current clock; None if unknown."""
    uptime = boot.parse_uptime(read_uptime_files())
    return None if uptime is None else time.time() - uptime


def has_changed_since_start(path: str) -> bool:
    """Return whether a file was written after Corosync started.

    The file's ctime is compared, because ``scp -p`` preserves the old mtime.
    """
    with contextlib.suppress(OSError):
        return os.stat(files.path(path)).st_ctime > os.stat(files.path(PID_FILE)).st_mtime
    return False


def has_quit_on_old_file() -> bool:
    """Return whether Corosync, at its last start since the boot, exited because its config was outdated."""
    return boot.has_quit_on_old_file(subprocesses.run(boot.LOG_COMMAND, timeout=LOG_TIMEOUT_S).out)
