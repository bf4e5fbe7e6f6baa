"""Corosync's error messages in the system journal."""

from __future__ import annotations

import re

from pve_corosync.node import children
from pve_corosync.texts import split_lines

#: lines that report an error; an "exiting" line only follows the one with the reason.
_ERROR_LINE = re.compile(
    r"unable|not changed|cannot|can't|not valid|error|exiting|refus|different", re.IGNORECASE
)
_EXIT_LINE = re.compile(r"exiting", re.IGNORECASE)
_SUBSYSTEM_TAG = re.compile(r"\[\w+ *\] *")


def read_errors(since: float) -> list[str]:
    """Return the last error lines logged after ``since``, in seconds since the epoch."""
    argv = ["journalctl", "-t", "corosync", f"--since=@{int(since)}", "-o", "cat", "--no-pager", "-n", "200"]
    result = children.run(argv, timeout=5.0)
    lines = [line.strip() for line in split_lines(result.out) if _ERROR_LINE.search(line)]
    return list(dict.fromkeys(lines))[-10:]


def describe_start_failure(since: float) -> str:
    """Return Corosync's reason for a failed start, prefixed with "; ", or "" if it logged none."""
    reasons = [line for line in read_errors(since) if not _EXIT_LINE.search(line)]
    return f"; Corosync: {_SUBSYSTEM_TAG.sub('', reasons[-1], count=1)}" if reasons else ""
