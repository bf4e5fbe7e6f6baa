"""Reading this project's current firewall rules, and extending them with further peers and ports.

The type ``Rules`` is a dict of the keyword arguments of :func:`.firewall.cluster_fw`.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable
from typing import Any

from pve_corosync.tools import firewall

Rules = dict[str, Any]

_MAX_MERGED = 64
_PEER = re.compile(rf"^[ \t]*(\S+)[ \t]*{firewall.MARK}: (\S+) on (\S+)\s*$", re.MULTILINE)
_ADMIN = re.compile(rf"^[ \t]*(\S+)[ \t]*{firewall.MARK}: management\s*$", re.MULTILINE)
_RULE = re.compile(rf"^[ \t]*IN (ACCEPT|DROP)\b(.*){firewall.MARK}\s*$", re.MULTILINE)


def read_cluster_fw(data: bytes) -> Rules | None:
    """Return the rules that this project has in cluster.fw, or None if they are missing or incomplete.

    Complete rules have the nodes' addresses (the peers), and the TCP rule that accepts SSH.
    """
    text = data.decode("latin-1")
    networks: dict[str, dict[str, str]] = {}
    for address, node, name in _PEER.findall(text):
        networks.setdefault(name, {})[node] = address
    ports: dict[tuple[str, str | None], list[int]] = {}
    for action, options in _RULE.findall(text):
        words = options.split()
        values = dict(zip(words[::2], words[1::2]))
        numbers = [int(port) for port in values.get("-dport", "").split(",") if port.isdigit()]
        key = action, values.get("-p")
        ports[key] = list(dict.fromkeys([*ports.get(key, ()), *numbers]))
    if not networks or ("ACCEPT", "tcp") not in ports:
        return None
    return {
        "networks": networks,
        "management": list(dict.fromkeys(_ADMIN.findall(text))),
        "ports": ports.get(("ACCEPT", "udp"), []),
        "close_ssh": ("DROP", "tcp") in ports,
        "ssh_ports": ports["ACCEPT", "tcp"],
    }


def read_table(table: dict[str, Any] | None) -> Rules | None:
    """Convert a result of :func:`.firewall_table.listed` to rules; None if there is no nftables table."""
    if not table:
        return None
    return {
        "networks": {"peers": {peer: peer for merged in table["peers"] for peer in _split(merged)}},
        "management": table["management"],
        "ports": [port for low, high in table["ports"] for port in range(low, high + 1)],
        "close_ssh": table["ssh"] == "peers",
        "ssh_ports": table["ssh_ports"],
    }


def _split(peers: str) -> list[str]:
    """Expand a CIDR, into which nft has merged adjacent peers, back into single addresses.

    A CIDR with more addresses than any cluster has nodes is returned unexpanded.
    """
    network = ipaddress.ip_network(peers)
    return [str(address) for address in network] if network.num_addresses <= _MAX_MERGED else [peers]


def extend_rules(rules: Rules, networks: dict[str, dict[str, str]], ports: Iterable[int]) -> Rules:
    """Return the rules, extended by those of the given peers and UDP ports that they do not accept yet.

    :raises firewall.FirewallError: an address is not valid.
    """
    extended = dict(rules["networks"])
    known = [ipaddress.ip_network(peer) for peers in extended.values() for peer in peers.values()]
    for name, peers in networks.items():
        missing = {node: peer for node, peer in peers.items() if not _is_known(peer, known)}
        label = name
        # If the rules already have a network of this name, add the new peers under the name plus "+". The old
        # addresses must stay, because a running link may still use them.
        while label in extended:
            label += "+"
        extended |= {label: missing} if missing else {}
    more_ports = [port for port in firewall.more_ports(ports) if port not in rules["ports"]]
    return rules | {"networks": extended, "ports": [*rules["ports"], *more_ports]}


def _is_known(peer: str, known: list[ipaddress.IPv4Network | ipaddress.IPv6Network]) -> bool:
    address = ipaddress.ip_network(firewall.network(peer)).network_address
    return any(address in network for network in known)
