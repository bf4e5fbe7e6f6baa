"""What Corosync wrote into the system's log when it refused something."""

from __future__ import annotations

import re

from pve_corosync.node import children
from pve_corosync.texts import split_lines

#: lines that name a refusal; those that only say that it ends follow them.
_TELLING = re.compile(
    r"unable|not changed|cannot|can't|not valid|error|exiting|refus|different", re.IGNORECASE
)
_ENDS = re.compile(r"exiting", re.IGNORECASE)
_PART = re.compile(r"\[\w+ *\] *")


def refusals(since: float) -> list[str]:
    """Return the lines that name a refusal since a time, in seconds since the epoch."""
    argv = ["journalctl", "-t", "corosync", f"--since=@{int(since)}", "-o", "cat", "--no-pager", "-n", "200"]
    result = children.run(argv, timeout=5.0)
    lines = [line.strip() for line in split_lines(result.out) if _TELLING.search(line)]
    return list(dict.fromkeys(lines))[-10:]


def why(since: float) -> str:
    """Return "; " and the reason that Corosync gives for a start that failed, "" if it gives none."""
    named = [line for line in refusals(since) if not _ENDS.search(line)]
    return f"; Corosync: {_PART.sub('', named[-1], count=1)}" if named else ""
