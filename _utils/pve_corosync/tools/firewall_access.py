"""The entries of ``cluster.fw`` that keep SSH and the web interface open during a failover.

Proxmox VE accepts both from the set ``management``, and adds the subnet of a node's name to it by itself
(PVE/Firewall.pm local_network). When the name moves, that subnet must be in the file. The comment of such an
entry has the nodes that need it, each with the address at which its failover ends::

    10.66.0.0/24 # pve-corosync-failover: until pve1=10.66.0.1 pve2=10.66.0.2
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable

from pve_corosync import addresses as ip
from pve_corosync.tools import firewall

#: ``{source: {node: the address at which the node stops needing it}}``
Entries = dict[str, dict[str, str]]

_ENTRY = re.compile(rf"^\s*(\S+)\s*{firewall.FAILOVER_MARK}: until((?: +\S+=\S+)+)\s*$")
_LOCAL_NETWORK = re.compile(r"^network auto detect: (\S+)$", re.MULTILINE)


def parse_local_network(output: str) -> str | None:
    """Return the subnet that ``pve-firewall localnet`` detected, or None if it found no route."""
    match = _LOCAL_NETWORK.search(output)
    subnet = ip.interface(match[1]) if match else None
    return None if subnet is None or subnet.is_loopback else ip.written(subnet.network)


def read_entries(data: bytes) -> Entries:
    """Return the entries that failovers added to the file."""
    entries = {}
    for line in _list_lines(firewall.parse_sections(data)):
        if match := _ENTRY.match(line):
            entries[match[1]] = dict(word.split("=", 1) for word in match[2].split())
    return entries


def find_needs(data: bytes, node: str) -> dict[str, str]:
    """Return ``{source: address}`` of the entries that a node needs until its name has that address."""
    return {source: nodes[node] for source, nodes in read_entries(data).items() if node in nodes}


def has_lasting_entries(data: bytes) -> bool:
    """Return whether the set has an entry that no failover added."""
    return any(line.partition("#")[0].strip() for line in _list_lasting_lines(data))


def find_uncovered(data: bytes, sources: Iterable[str]) -> list[str]:
    """Return the sources on which the set has no lasting entry, be it one that excludes them."""
    lines = _list_lasting_lines(data)
    accepted = [entry for line in lines if (entry := firewall.parse_entry(line))]
    # an entry with the same address as another one is an error to Proxmox VE
    excluded = [firewall.parse_entry(line.lstrip()[1:]) for line in lines if line.lstrip().startswith("!")]
    return [
        source
        for source in sources
        if not firewall.is_covered(source, accepted) and ipaddress.ip_network(source) not in excluded
    ]


def keep(data: bytes, node: str, sources: Iterable[str], until: str) -> bytes:
    """Return the file in which a node also needs these sources, and all of them until an address."""
    entries = read_entries(data)
    for source in [*sources, *find_needs(data, node)]:
        entries.setdefault(source, {})[node] = until
    return _write_entries(data, entries)


def release(data: bytes, node: str) -> bytes:
    """Return the file in which a node needs nothing; an entry goes with its last node."""
    entries = read_entries(data)
    for nodes in entries.values():
        nodes.pop(node, None)
    return _write_entries(data, {source: nodes for source, nodes in entries.items() if nodes})


def _list_lasting_lines(data: bytes) -> list[str]:
    return [line for line in _list_lines(firewall.parse_sections(data)) if not _ENTRY.match(line)]


def _list_lines(sections: list[firewall.FirewallSection]) -> list[str]:
    return [line for section in sections if _is_management(section) for line in section.lines[1:]]


def _is_management(section: firewall.FirewallSection) -> bool:
    return (section.kind, section.name) == ("ipset", "management")


def _write_entries(data: bytes, entries: Entries) -> bytes:
    if entries == read_entries(data):
        return data
    sections = firewall.parse_sections(data)
    for section in filter(_is_management, list(sections)):
        section.lines = [line for line in section.lines if not _ENTRY.match(line)]
        if section.made and not entries and not "".join(section.lines[1:]).strip():
            sections.remove(section)
    if entries:
        firewall.put_first(sections, "IPSET management", map(_format_entry, sorted(entries.items())))
    text = firewall.join_sections(sections)
    return text if data.endswith(b"\n") else text.removesuffix(b"\n")


def _format_entry(entry: tuple[str, dict[str, str]]) -> str:
    source, nodes = entry
    ends = " ".join(f"{node}={address}" for node, address in sorted(nodes.items()))
    return f"{source} {firewall.FAILOVER_MARK}: until {ends}"
