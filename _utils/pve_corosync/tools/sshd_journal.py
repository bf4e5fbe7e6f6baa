"""The logins in sshd's journal. Source: OpenSSH, auth.c (auth_log)."""

from __future__ import annotations

import json
import re

#: sshd logs under these names; as sshd-session since OpenSSH 9.8.
IDENTIFIERS = ("sshd", "sshd-session")
_ACCEPTED = re.compile(r"Accepted (?P<method>\S+) for (?P<user>\S+) from (?P<from>\S+) port (?P<port>\d+)")


def parse_logins(output: str) -> list[dict]:
    """Return the accepted logins, oldest first: ``[{"time": epoch, "user", "method", "from", "port"}]``.

    :param output: The output of ``journalctl -o json``, one object per line.
    """
    logins = []
    for line in output.split("\n"):
        try:
            entry = json.loads(line)
        except ValueError:
            continue
        message = entry.get("MESSAGE") if isinstance(entry, dict) else None
        if isinstance(message, str) and (match := _ACCEPTED.match(message)):
            time = int(entry.get("__REALTIME_TIMESTAMP", 0)) / 1e6
            logins.append({**match.groupdict(), "port": int(match["port"]), "time": time})
    return sorted(logins, key=lambda login: login["time"])
