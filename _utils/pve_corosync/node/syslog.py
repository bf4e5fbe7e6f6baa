"""Corosync's error messages in the system journal."""

from __future__ import annotations

from pve_corosync.node import subprocesses
from pve_corosync.texts import split_lines
from pve_corosync.tools import corosync

#: how many of the last journal lines are examined. ``--lines`` cannot select them: combined with ``--since``,
#: it returns the first lines in journalctl 252.
LAST_LINES = 200


def read_errors(since: float) -> list[str]:
    """Return the last error lines logged after ``since``, in seconds since the epoch."""
    argv = ["journalctl", "-t", "corosync", f"--since=@{int(since)}", "-o", "cat", "--no-pager"]
    result = subprocesses.run(argv, timeout=5.0)
    return corosync.list_log_errors(split_lines(result.out)[-LAST_LINES:])


def describe_start_failure(since: float) -> str:
    """Return Corosync's reason for a failed start, as "; Corosync: REASON", or "" if it logged none."""
    reason = corosync.find_exit_reason(read_errors(since))
    return f"; Corosync: {reason}" if reason else ""
