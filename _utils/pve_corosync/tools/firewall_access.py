"""The entries that a failover adds to ``cluster.fw``, so that only the nodes' own access changes.

Proxmox VE accepts SSH and the web interface from the set ``management``, and from the alias
``local_network``. Without that alias it takes the subnet of the node's name (PVE/Firewall.pm compile), so the
access would move with the name. A failover pins the alias, and puts the nodes' new addresses into the set.
The comment of such an entry lists the nodes that need it. Each node has its original address there: once the
node's name is back at that address, the node's failover has ended::

    local_network 10.66.0.0/24 # pve-corosync-failover: until pve1=10.66.0.1 pve2=10.66.0.2
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

from pve_corosync import addresses as ip
from pve_corosync.tools import firewall
from pve_corosync.tools.firewall import MANAGEMENT_PORTS, MANAGEMENT_SET

#: the lines that a failover has added to cluster.fw, as ``{line without its comment: {node: address}}``. A
#: node needs the line until its name is back at that address.
Entries = dict[str, dict[str, str]]

ALIAS = "local_network"
#: the value of ``local_network`` that accepts nobody. Proxmox VE uses this value if it finds no subnet.
NOBODY = "127.0.0.0/8"

_ENTRY = re.compile(rf"^\s*([^#\s][^#]*?)\s*{firewall.FAILOVER_MARK}: until((?: +\S+=\S+)+)\s*$")
_LOCAL_NETWORK = re.compile(r"^network auto detect: (\S+)$", re.MULTILINE)


@dataclass(frozen=True)
class NameMove:
    """A move of the node names, as one node sees it."""

    node: str
    current: dict[str, str]  #: ``{node: the address of its name}``, as pmxcfs publishes it now
    wanted: dict[str, str]
    subnet: str | None  #: the subnet of this node's current address; None if unknown, or a single address


def parse_local_network(output: str) -> str | None:
    """Return the subnet that ``pve-firewall localnet`` detected, or None if it found no route."""
    match = _LOCAL_NETWORK.search(output)
    subnet = ip.interface(match[1]) if match else None
    return None if subnet is None or subnet.is_loopback else ip.written(subnet.network)


def read_entries(data: bytes) -> Entries:
    """Return the lines that failovers have added to cluster.fw: an alias, rules, and members of a set.

    Each line maps to the ``{node: address before the failover}`` that its comment lists.
    """
    entries = {}
    for line in data.decode("latin-1").split("\n"):
        if match := _ENTRY.match(line):
            entries[" ".join(match[1].split())] = dict(word.split("=", 1) for word in match[2].split())
    return entries


def find_end(data: bytes, node: str) -> str | None:
    """Return the address that a node's name had before the failover, as the entries in cluster.fw record it.

    Return None if no entry lists the node.
    """
    return next((nodes[node] for nodes in read_entries(data).values() if node in nodes), None)


def list_sources(entries: Iterable[str]) -> list[str]:
    """Return the addresses and subnets that a failover's cluster.fw lines open SSH and the GUI for."""
    sources = [entry.split()[3 if entry.startswith("IN ") else -1] for entry in entries]
    return [source for source in dict.fromkeys(sources) if firewall.parse_entry(source) and source != NOBODY]


def is_substitute(data: bytes, addresses: Collection[str]) -> bool:
    """Return whether cluster.fw suggests that a failover has put the node names on these addresses.

    A failover adds the names' new addresses to the set ``management``, so the result is True if one of
    ``addresses`` was added. An added subnet does not count, because a failover adds only the subnet that the
    names have left. It adds no address that the set accepts permanently. So if no single address was added,
    the result is whether the set permanently covers all ``addresses``, which can be so without any failover.
    """
    networks = filter(None, map(firewall.parse_entry, read_entries(data)))
    added = [network for network in networks if network.num_addresses == 1]
    if not added:
        return not find_uncovered(data, addresses)
    return any(firewall.is_covered(address, added) for address in addresses)


def is_filtering(data: bytes) -> bool:
    """Return whether cluster.fw enables the firewall, with an input policy other than ACCEPT."""
    options = firewall.options(data)
    return bool(options["enabled"]) and options["policy_in"] != "ACCEPT"


def find_open_subnet(data: bytes, subnet: str | None) -> str | None:
    """Return ``subnet`` if the firewall admits it only because the node's name resolves into it, or None."""
    network = firewall.parse_entry(subnet or "")
    if not subnet or not network or network.num_addresses == 1:
        return None
    if not is_filtering(data) or firewall.options(data)["local_network"]:
        return None
    return next(iter(find_uncovered(data, [subnet])), None)


def find_uncovered(data: bytes, sources: Iterable[str]) -> list[str]:
    """Return the sources that no permanent entry of the set ``management`` accepts or explicitly excludes."""
    lines = _list_lasting_lines(data)
    accepted = [entry for line in lines if (entry := firewall.parse_entry(line))]
    # Also leave out a source that the set excludes with "!". Adding it would give the set two entries with
    # the same address, which is an error to Proxmox VE.
    excluded = [firewall.parse_entry(line.lstrip()[1:]) for line in lines if line.lstrip().startswith("!")]
    return [
        source
        for source in sources
        if not firewall.is_covered(source, accepted) and ipaddress.ip_network(source) not in excluded
    ]


def has_set_of_earlier_release(data: bytes) -> bool:
    """Return whether the set ``management`` in cluster.fw counts as made by an earlier release.

    That is so if the set has entries besides a failover's temporary ones, and they all bear the mark of this
    project's Salt state for the firewall.
    """
    lines = [line for line in _list_lasting_lines(data) if line.partition("#")[0].strip()]
    return bool(lines) and all(firewall.MARK in line for line in lines)


def find_lasting_subnet(data: bytes, addresses: Collection[str], own: str | None) -> str | None:
    """Return the node names' usual subnet, which the firewall state must add to the IP set ``management``.

    Once that set exists, proxmox-firewall before 1.2.0 no longer admits the subnet by itself. So if this
    project has made the set, as earlier releases did, it must list the subnet there. The result is None if
    there is no such set, if the administrator has entries in it, or if the subnet is not known.

    All nodes come to the same answer. During a failover, the answer is the subnet from before the failover if
    cluster.fw records it, and otherwise None.

    :param data: The content of cluster.fw.
    :param addresses: The addresses that the node names resolve to.
    :param own: The subnet of the address that this node's name resolves to.
    """
    if not has_set_of_earlier_release(data):
        return None
    if alias := firewall.parse_entry(firewall.options(data)["local_network"] or ""):
        return None if alias.is_loopback else ip.written(alias)
    lines = _list_lasting_lines(data)
    listed = [line.split()[0] for line in lines if line.rstrip().endswith(f": {firewall.LOCAL_NETWORK}")]
    if read_entries(data):
        return next(iter(listed), None)
    subnets = filter(None, [*listed, own])
    return next((subnet for subnet in subnets if all(ip.is_in(at, subnet) for at in addresses)), None)


def keep(data: bytes, move: NameMove) -> bytes:
    """Return cluster.fw with the lines that keep SSH and the web interface reachable during a failover.

    The subnet that the node names leave keeps its access, and of the new network only the nodes get access.
    The lines stay until the name of the last node has moved back.
    """
    entries = read_entries(data)
    until = find_end(data, move.node) or move.current[move.node]
    others = next((nodes for entry, nodes in entries.items() if entry.startswith(ALIAS)), {})
    for entry in _list_needed(data, move, is_first=until == move.current[move.node]):
        entries.setdefault(entry, others)
    return _write_entries(data, {entry: nodes | {move.node: until} for entry, nodes in entries.items()})


def restore(data: bytes, move: NameMove) -> bytes:
    """Return cluster.fw with the lines of a failover that another program has deleted.

    A line with the same effect counts as present, with or without the failover's comment.

    :param move: The move from the names' original addresses to the present ones of those that are away.
    """
    restored = keep(data, move)
    if read_entries(restored).keys() == read_entries(data).keys():
        return data
    for node in move.wanted:  # the lines must stay until the last of these names is back
        restored = keep(restored, replace(move, node=node, subnet=None))
    return restored


def drop_strangers(data: bytes, known: Collection[str]) -> bytes:
    """Return cluster.fw without the addresses that a failover has admitted, and that no node has any more.

    The hoster gives the public address of a removed or renumbered node to another customer.
    """
    alias = firewall.options(data)["local_network"]
    entries = read_entries(data)
    strangers = {entry for entry in entries if ip.parse(entry)} - {alias, *map(firewall.network, known)}
    return _write_entries(data, {entry: nodes for entry, nodes in entries.items() if entry not in strangers})


def release(data: bytes, nodes: Collection[str]) -> bytes:
    """Return cluster.fw with these nodes no longer listed on the lines that a failover has added.

    The comment of each such line lists the nodes that need it. A line that then lists no node is deleted.
    """
    entries = {}
    for entry, ends in read_entries(data).items():
        if remaining := {node: address for node, address in ends.items() if node not in nodes}:
            entries[entry] = remaining
    return _write_entries(data, entries)


def _list_needed(data: bytes, move: NameMove, is_first: bool) -> list[str]:
    """Return the cluster.fw lines (alias, rules, members of ``management``) that a move of the names needs.

    :param is_first: Whether this is the failover's first move, in which this node's name leaves its usual
        network. Only that network's subnet keeps its access. A spare network that a later move leaves was
        opened only for the nodes' addresses, so its subnet gets no line.
    """
    options = firewall.options(data)
    present = read_entries(data)
    alias = options["local_network"]
    is_ours = not alias or f"{ALIAS} {alias}" in present
    left = move.subnet if is_first and is_ours else None
    entries = []
    if not alias:
        is_shared = left and all(ip.is_in(address, left) for address in move.current.values())
        alias = left if is_shared else NOBODY
        entries.append(f"{ALIAS} {alias}")
    local = [network] if alias != NOBODY and (network := firewall.parse_entry(alias)) else []
    if left and find_uncovered(data, [left]) and not firewall.is_covered(left, local):
        # The nodes do not share the subnet that this node's name leaves. Let that subnet still reach SSH and
        # the web interface of this node alone, by a rule with this node's address as destination. An entry in
        # the set `management` would admit the subnet on all nodes.
        own = firewall.network(move.current[move.node])
        entries.append(f"IN ACCEPT -source {left} -dest {own} {MANAGEMENT_PORTS}")
    ends = [*move.wanted.values(), *(() if is_first else move.current.values())]
    addresses = [firewall.network(address) for address in ends]
    # If outgoing traffic is filtered, allow the management ports towards the nodes' addresses. Proxmox VE's
    # own outbound rules open those ports only towards ``local_network``.
    if options["policy_out"] != "ACCEPT":
        entries += [
            f"OUT ACCEPT -dest {at} {MANAGEMENT_PORTS}"
            for at in addresses
            if not firewall.is_covered(at, local)
        ]
    # If the set `management` has no permanent entry, also put the subnet of ``local_network`` into the set.
    # proxmox-firewall before 1.2.0 (commit 0d7d42d) ignores that alias, and stops admitting the node's own
    # subnet once the set exists.
    if not any(line.partition("#")[0].strip() for line in _list_lasting_lines(data)):
        addresses = [*map(ip.written, local), *addresses]
    listed = [network for entry in present if (network := firewall.parse_entry(entry))]
    written = {" ".join(line.partition("#")[0].split()) for line in data.decode("latin-1").split("\n")}
    entries = [entry for entry in entries if entry not in written]
    return entries + firewall.drop_covered(find_uncovered(data, addresses), listed)


def _list_lasting_lines(data: bytes) -> list[str]:
    sections = [section for section in firewall.parse_sections(data) if section.has_header(MANAGEMENT_SET)]
    return [line for section in sections for line in section.lines[1:] if not _ENTRY.match(line)]


def _find_header(entry: str) -> str:
    return {ALIAS: "ALIASES", "IN": "RULES", "OUT": "RULES"}.get(entry.split()[0].lstrip("|"), MANAGEMENT_SET)


def _write_entries(data: bytes, entries: Entries) -> bytes:
    before = read_entries(data)
    if entries == before:
        return data
    sections = firewall.parse_sections(data)
    for part in sections:
        part.lines = [line for line in part.lines if not _ENTRY.match(line)]
    for header in dict.fromkeys(map(_find_header, sorted(before | entries))):
        lines = [_format_entry(*row) for row in sorted(entries.items()) if _find_header(row[0]) == header]
        section = next((section for section in sections if section.has_header(header)), None)
        if lines and section and header == "RULES":
            # Like Proxmox VE's built-in rules, the failover's rules come after the administrator's rules.
            end = max(place for place, line in enumerate(section.lines, 1) if line.strip())
            section.lines[end:end] = [f"{line}\n" for line in lines]
        elif lines:
            firewall.put_first(sections, header, lines)
        elif section and section.made and not "".join(section.lines[1:]).strip():
            sections.remove(section)
    text = firewall.join_sections(sections)
    return text if data.endswith(b"\n") or not data else text.removesuffix(b"\n")


def _format_entry(entry: str, nodes: dict[str, str]) -> str:
    ends = " ".join("=".join(map(firewall.format_name, end)) for end in sorted(nodes.items()))
    return f"{entry} {firewall.FAILOVER_MARK}: until {ends}"
