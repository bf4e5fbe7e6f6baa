"""The tools on this node that ban an address after refused SSH logins."""

from __future__ import annotations

import re
from collections.abc import Collection

from pve_corosync import addresses as ip
from pve_corosync.node import subprocesses

#: ``{systemd unit: the command that prints its exempt addresses and subnets}``
TOOLS = {
    "fail2ban": ["fail2ban-client", "get", "sshd", "ignoreip"],
    "crowdsec": ["grep", "-Rho", "^[^#]*", "/etc/crowdsec/parsers/s02-enrich", "/etc/crowdsec/postoverflows"],
    "sshguard": ["grep", "-o", "^[^#]*", "/etc/sshguard/whitelist"],
}


def list_unexempting(peers: Collection[str]) -> list[str]:
    """Return the running tools that are not seen to exempt all of these addresses."""
    states = subprocesses.run_all({unit: ["systemctl", "is-active", unit] for unit in TOOLS})
    lists = subprocesses.run_all({unit: TOOLS[unit] for unit, state in states.items() if state.rc == 0})
    return [unit for unit, result in lists.items() if not all(_is_listed(at, result.out) for at in peers)]


def _is_listed(address: str, text: str) -> bool:
    words = re.findall(r"[0-9a-fA-F:.]+(?:/[0-9]+)?", text)
    return any(ip.parse(word) == ip.parse(address) or ip.is_in(address, word) for word in words)
