"""The inbound host rules of PVE/Firewall.pm (enable_host_firewall), for IPv4, as a table of nftables."""

from __future__ import annotations

import re

TABLE = "ip pvefw"
MANAGEMENT_PORTS = "{ 22, 3128, 5900-5999, 8006, 60000-60050 }"
MACROS = {"SSH": {"-p": "tcp", "-dport": "22"}, "Ping": {"-p": "icmp"}}

Config = dict[str, list[str]]


def parse(text: str) -> Config:
    """Return ``{section in lower case: its lines without comments}`` of a .fw file."""
    config: Config = {}
    lines: list[str] = []
    for line in filter(None, (line.partition("#")[0].strip() for line in text.splitlines())):
        if line.startswith("["):
            lines = config.setdefault(line.strip("[]").lower(), [])
        else:
            lines.append(line)
    return config


def get_option(config: Config, name: str, default: str) -> str:
    """Return a value of the section OPTIONS."""
    rows = (line.partition(":") for line in config.get("options", ()))
    return next((value.strip() for key, _, value in rows if key == name), default)


def get_aliases(cluster: Config) -> dict[str, str]:
    """Return ``{name: address or CIDR}``."""
    return {line.split()[0].lower(): line.split()[1] for line in cluster.get("aliases", ())}


def compile_table(cluster: Config, host: Config, local_network: str, corosync: list[tuple[str, str]]) -> str:
    """Return the table, or "" if the firewall is off.

    :param corosync: ``(peer's address, own address)`` of each link.
    """
    if get_option(cluster, "enable", "0") != "1" or get_option(host, "enable", "1") != "1":
        return ""
    management = [*_expand(cluster, "+management"), get_aliases(cluster).get("local_network", local_network)]
    rules = ['iifname "lo" accept', "ct state invalid drop", "ct state established,related accept"]
    for line in [*host.get("rules", ()), *cluster.get("rules", ())]:
        if line.startswith("IN "):
            rules += _translate(cluster, line)
    rules += [f"ip saddr {source} tcp dport {MANAGEMENT_PORTS} accept" for source in management]
    rules += [f"ip saddr {peer} ip daddr {own} udp dport 5404-5405 accept" for peer, own in corosync]
    rules.append(get_option(cluster, "policy_in", "DROP").lower())
    body = "".join(f"    {rule}\n" for rule in rules)
    return f"table {TABLE} {{\n  chain input {{\n    type filter hook input priority 0;\n{body}  }}\n}}\n"


def _expand(cluster: Config, source: str) -> list[str]:
    """Return the IPv4 addresses and CIDRs that a set, an alias or an address stands for."""
    name = source.lstrip("+").removeprefix("dc/").lower()
    if source.startswith("+"):
        return [item for line in cluster.get(f"ipset {name}", ()) for item in _expand(cluster, line)]
    address = get_aliases(cluster).get(name, source)
    return [] if ":" in address else [address]


def _translate(cluster: Config, line: str) -> list[str]:
    """Return a rule in the language of nftables, once for each of its sources."""
    _direction, action, *words = line.split()
    options = dict(zip(words[::2], words[1::2]))
    if macro := re.fullmatch(r"(\w+)\((\w+)\)", action):
        options |= MACROS[macro[1]]
        action = macro[2]
    if unknown := options.keys() - {"-source", "-p", "-dport", "-sport", "-log"}:
        raise ValueError(f"the stand-in does not know {', '.join(sorted(unknown))}: {line}")
    matches = [f"meta l4proto {options['-p']}"] if "-p" in options else []
    for port in ("sport", "dport"):
        if ports := options.get(f"-{port}"):
            matches.append(f"th {port} {{ {ports.replace(':', '-')} }}")
    sources = _expand(cluster, options["-source"]) if "-source" in options else ["0.0.0.0/0"]
    return [" ".join([f"ip saddr {source}", *matches, action.lower()]) for source in sources]
