"""This project's rules in Proxmox VE's ``cluster.fw`` and ``host.fw``; see also :mod:`.firewall_table`.

Facts of cluster.fw (PVE/Firewall.pm): a second ``[IPSET x]`` header empties the set, so an existing one is
used; a comment at the end of a rule, an entry or an IPSET header survives PVE's own rewriting, one on a line
of its own does not; the automatic corosync rules open 5404:5405 between the addresses of one link only; ssh
is let in from the set ``management``. Established connections are accepted before any rule. Other people's
entries stay.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.findings import Finding, found
from pve_corosync.texts import parse_integer
from pve_corosync.tools.ssh import DEFAULT_PORT

#: one port a link (corosync totemconfig.c), lowest and highest.
PORTS = (5405, 5412)
MAX_PORT = 65535
SET = "pve-corosync"
#: the set from which Proxmox VE accepts :data:`MANAGEMENT_PORTS` (PVE/Firewall.pm enable_host_firewall).
MANAGEMENT_SET = "IPSET management"
MANAGEMENT_PORTS = "-p tcp -dport 22,3128,5900:5999,8006,60000:60050 -log nolog"
#: a rule may have 15 port numbers, of which a range is two (PVE/Firewall.pm parse_port_name_number_or_range).
MAX_PORTS = 13
#: who may use ssh besides the nodes. The set ``management`` would not do: PVE puts the whole network in which
#: the node's name lies into it (PVE/Firewall.pm local_network).
SSH_SET = "pve-corosync-ssh"
MARK = "# pve-corosync"
#: marks the entries of :mod:`.firewall_access`, which the rest of this module leaves alone.
FAILOVER_MARK = f"{MARK}-failover"
#: the comment of the entry for the subnet of the nodes' names, in a set ``management`` that we made.
LOCAL_NETWORK = "local network"
#: the ports from which Linux opens connections (net.ipv4.ip_local_port_range), and those above them.
CLIENT_PORTS = "32768:65535"

_MARKED = re.compile(r"#\s*pve-corosync(:.*)?\s*$")
_HEADER = re.compile(r"^\s*\[(\w+)(?:\s+(\S+))?\]\s*(?:#.*)?$")
_OPTION = re.compile(r"^\s*(\w+):\s*(\S+)\s*$")
_ALIAS = re.compile(r"^\s*local_network\s+(\S+)", re.IGNORECASE)
_ACCEPTS_SSH = re.compile(r"^\s*IN\s+(SSH\(ACCEPT\)|ACCEPT\s.*-dport\s+(22|ssh)\b)", re.IGNORECASE)
_MANAGEMENT_USE = re.compile(r"\s\+(dc/)?management(\s|$)", re.IGNORECASE)
#: a header of rules takes no comment: this line before it says that we made it.
_SECTION_NOTE = f"{MARK}: made the next section\n"


class FirewallError(ValueError):
    """A text that cannot be edited safely, or an argument that cannot be written into it."""


@dataclass
class FirewallSection:
    """A section: its kind and name in lower case, its lines with the header first, and whether we made it."""

    kind: str
    name: str
    lines: list[str]
    made: bool = False
    note: str = ""  #: the line before its header that says so

    def has_header(self, header: str) -> bool:
        """Return whether this is the section with a header such as ``IPSET management``."""
        kind, _, name = header.lower().partition(" ")
        return (self.kind, self.name) == (kind, name)


def parse_sections(data: bytes) -> list[FirewallSection]:
    """Return what precedes the first header, as a section without kind and header, and all sections."""
    text = data.decode("latin-1")
    if text and not text.endswith("\n"):
        text += "\n"
    sections = [FirewallSection("", "", [])]
    for line in text.split("\n")[:-1]:  # not splitlines: it cuts at bytes that are a part of UTF-8 letters
        header = _HEADER.match(line)
        before = sections[-1].lines
        if header:
            noted = before[-1:] == [_SECTION_NOTE]
            if noted:
                before.pop()
            ours = noted or bool(_MARKED.search(line))
            kind, name = header[1].lower(), (header[2] or "").lower()
            sections.append(FirewallSection(kind, name, [f"{line}\n"], ours, _SECTION_NOTE * noted))
        else:
            before.append(f"{line}\n")
    return sections


def _theirs(data: bytes) -> list[FirewallSection]:
    """Return the sections without anything of ours; one that we made stays if others use it, too."""
    kept: list[FirewallSection] = []
    for section in parse_sections(data):
        header = bool(section.kind)
        body = section.lines[header:]
        marked = [bool(_MARKED.search(line)) for line in section.lines[header:]]
        rest = [line for line, ours in zip(body, marked) if not ours]
        if not section.made or any(line.strip() and not line.startswith("#") for line in rest):
            section.lines[header:] = rest
            if any(line.strip() and FAILOVER_MARK not in line for line in rest):
                section.note = ""
            kept.append(section)
            continue
        end = len(body) - marked[::-1].index(True) if True in marked else 0
        comments = [line for line, ours in zip(body[:end], marked) if not ours and line.strip()]
        blank = body[end : end + 1] == ["\n"]  # we put it behind the section
        kept[-1].lines += comments + body[end + blank :]
    return kept


def join_sections(sections: list[FirewallSection]) -> bytes:
    """Return the file that consists of these sections."""
    return "".join(section.note + "".join(section.lines) for section in sections).encode("latin-1")


def _lines(sections: list[FirewallSection], kind: str, name: str | None = None) -> list[str]:
    """Return the lines of all sections of a kind, or of those with this name."""
    chosen = [section for section in sections if section.kind == kind and name in (None, section.name)]
    return [line for section in chosen for line in section.lines]


def put_first(sections: list[FirewallSection], header: str, ours: Iterable[str]) -> None:
    """Put lines of ours first into a section; one that is missing is made, before all others."""
    kind, _, name = header.lower().partition(" ")
    lines = [f"{line}\n" for line in ours]
    for section in sections:
        if section.has_header(header):
            section.lines[1:1] = lines
            return
    head = [f"[{header}] {MARK}\n"] if name else [_SECTION_NOTE, f"[{header}]\n"]
    sections.insert(1, FirewallSection(kind, name, [*head, *lines, "\n"]))


def put_last(sections: list[FirewallSection], header: str, ours: Iterable[str]) -> None:
    """Put lines of ours last into a section that exists, but before those of a failover."""
    section = next(section for section in sections if section.has_header(header))
    used = [bool(line.strip()) and FAILOVER_MARK not in line for line in section.lines]
    end = len(used) - used[::-1].index(True)
    section.lines[end:end] = [f"{line}\n" for line in ours]


def cluster_fw(
    data: bytes,
    networks: dict[str, dict[str, str]],
    management: Iterable[str] = (),
    ports: Iterable[int] = (),
    close_ssh: bool = False,
    ssh_ports: Iterable[int] = (DEFAULT_PORT,),
    *,
    local_network: str | None = None,
    needs_set: bool = False,
) -> bytes:
    """Return the file with the nodes let in: corosync's UDP ports and ssh; that UDP dropped for all others.

    Everything that was there stays, byte for byte; entries of ours that are out of date go. Doing it twice
    changes nothing.

    :param management: addresses or CIDRs that get the access of the set ``management``, as the nodes do.
    :param close_ssh: drop ssh from everyone but the nodes and ``management``, ahead of the file's own rules;
        else it is left to those and to the policy.
    :param ssh_ports: the TCP ports on which the nodes reach each other by ssh.
    :param local_network: a subnet that would lose its access because the set ``management`` exists.
    :param needs_set: a rule in another file names that set.
    :raises FirewallError: text before the first section; a bad address.
    """
    sections = _theirs(data)
    for number, line in enumerate(sections[0].lines, 1):
        if line.strip() and not line.lstrip().startswith("#"):
            raise FirewallError(
                f"cluster.fw line {number}: {line.strip()!r} stands before the first [section]"
            )
    nodes: dict[str, str] = {}
    for name, addresses in sorted(networks.items()):
        for node, address in sorted(addresses.items()):
            nodes.setdefault(network(address), f"{format_name(node)} on {format_name(name)}")
    if not nodes:
        raise FirewallError(
            "no address of any node: every network in use is needed, or the nodes lock each other out"
        )
    admins = dict.fromkeys(drop_covered(map(network, management)), "management")
    lines = [f"{rule} {MARK}" for rule in rules(ports, close_ssh, bool(admins), ssh_ports)]
    uses_set = needs_set or has_management_set(data) or names_management_set(data)
    if not uses_set:
        lines.append(_format_management_rule(SET))
    put_first(sections, "RULES", lines)
    if uses_set:
        accepted = nodes | ({local_network: LOCAL_NETWORK} if local_network else {}) | admins
        _put_entries(sections, MANAGEMENT_SET, _list_missing_entries(sections, accepted))
    elif admins:  # as the rules of that set, it comes after the administrator's
        put_last(sections, "RULES", [_format_management_rule(SSH_SET)])
    _put_entries(sections, f"IPSET {SET}", {item: nodes[item] for item in drop_covered(nodes)})
    _put_entries(sections, f"IPSET {SSH_SET}", admins if close_ssh or not uses_set else {})
    return join_sections(sections)


def names_management_set(data: bytes) -> bool:
    """Return whether a rule in any file of the firewall names the set ``management``, even a disabled one."""
    sections = parse_sections(data)
    lines = [*_lines(sections, "rules"), *_lines(sections, "group")]
    return any(_MANAGEMENT_USE.search(line.partition("#")[0]) for line in lines)


def has_management_set(data: bytes) -> bool:
    """Return whether cluster.fw has the set ``management``, other than for a failover.

    The state makes that set only for a rule that names it: once it exists, proxmox-firewall before 1.2.0
    stops accepting the subnet of the node's name (firewall.rs create_management_ipset, before commit
    0d7d42d). It then stays, because any host.fw, and any guest or its backup, may have such a rule.
    """
    sections = parse_sections(data)
    lines = _lines(sections, "ipset", "management")
    is_theirs = any(section.has_header(MANAGEMENT_SET) and not section.made for section in sections)
    return is_theirs or any(
        line.partition("#")[0].strip() and FAILOVER_MARK not in line for line in lines[1:]
    )


def _list_missing_entries(sections: list[FirewallSection], accepted: dict[str, str]) -> dict[str, str]:
    """Return those of ``{address or CIDR: comment}`` that the set ``management`` needs from the state."""
    lines = _lines(sections, "ipset", "management")[1:]
    have = [entry for line in lines if FAILOVER_MARK not in line and (entry := parse_entry(line))]
    # a second entry with the same address is an error, also if one of them is an exclusion
    taken = {parse_entry(line.lstrip().removeprefix("!")) for line in lines}
    failovers = [entry for line in lines if FAILOVER_MARK in line and (entry := parse_entry(line))]
    have += [entry for entry in failovers if ip.written(entry) in accepted]
    return {item: accepted[item] for item in drop_covered(accepted, have) if parse_entry(item) not in taken}


def _put_entries(sections: list[FirewallSection], header: str, entries: dict[str, str]) -> None:
    if entries:
        put_first(sections, header, (f"{item} {MARK}: {comment}" for item, comment in entries.items()))


def _format_management_rule(source: str) -> str:
    return f"IN ACCEPT -source +dc/{source} {MANAGEMENT_PORTS} {MARK}: as the set management"


def format_name(name: object) -> str:
    """Return the name of a node or a network as one harmless word of a comment."""
    return re.sub(r"[^A-Za-z0-9_.,:+/-]", "_", str(name)) or "_"


def host_fw(data: bytes, masters: Iterable[str], ports: Iterable[int]) -> bytes:
    """Return a node's ``host.fw`` with rules that accept the replies of its Salt masters.

    At a boot the minion may connect before the rules are loaded. Connection tracking does not know that
    connection, so the policy would drop every job until the minion's TCP keepalive, five minutes later.
    """
    sections = _theirs(data)
    lines = [
        f"IN ACCEPT -source {network(master)} -p tcp -dport {CLIENT_PORTS} -sport {port} -log nolog"
        for master in sorted(set(masters))
        for port in sorted(set(map(check_port, ports)))
    ]
    if lines:
        put_first(sections, "RULES", (f"{line} {MARK}: Salt master" for line in lines))
    return join_sections(sections)


def remove(data: bytes) -> bytes:
    """Return the file without anything of ours; a file that we made from others' text is theirs again, to the
    byte.

    (A newline that was missing at the end of the file stays added.)
    """
    return join_sections(_theirs(data))


def same(one: bytes, other: bytes) -> bool:
    """Tell whether two files mean the same to PVE, which rewrites it in an order of its own: sections,
    options, aliases and entries of sets sorted, empty lines left out (PVE/Firewall.pm save_clusterfw_conf).
    """
    return _meaning(one) == _meaning(other)


def _meaning(data: bytes) -> dict[tuple[str, str], tuple[bool, list]]:
    """Return ``{section: (marked, its lines)}``: in order where order counts, which is in rules."""
    sections: dict[tuple[str, str], tuple[bool, list]] = {}
    for section in parse_sections(data)[1:]:
        header, *lines = section.lines
        rows = sections.setdefault((section.kind, section.name), (bool(_MARKED.search(header)), []))[1]
        words = [line.split() for line in lines if line.strip() and not line.lstrip().startswith("#")]
        if section.kind in ("rules", "group"):
            rows += map(_rule, words)
        else:
            rows[:] = sorted(rows + [" ".join(row) for row in words])
    return sections


def _rule(words: list[str]) -> tuple:
    """Return the words of a rule: type and action, its options in a fixed order, its comment."""
    rule, mark, comment = " ".join(words).partition("#")
    words = rule.split()
    first = next((at for at, word in enumerate(words) if word.startswith("-")), len(words))
    options = sorted(zip(words[first::2], words[first + 1 :: 2]))
    return (*words[:first], *options, mark + comment.strip())


def options(data: bytes) -> dict[str, Any]:
    """Return ``{"enabled": bool, "policy_in": text, "policy_out": text, "ours": bool, "local_network":
    text | None, "ssh": [rule]}`` of the file.

    ``ours`` is whether anything of ours is in it, ``local_network`` the alias that bounds what PVE counts as
    management, ``ssh`` others' rules that accept ssh. PVE's defaults are disabled and DROP; a number
    above 1 is the time at which it was enabled for a minute (PVE/Firewall.pm parse_clusterfw_option).
    """
    values = _options(data)
    sections = parse_sections(data)
    aliases = [alias[1] for line in _lines(sections, "aliases") if (alias := _ALIAS.match(line))]
    theirs = [line for line in _lines(sections, "rules") if not _MARKED.search(line)]
    return {
        "enabled": parse_integer(values.get("enable")) == 1,
        "policy_in": values.get("policy_in", "DROP").upper(),
        "policy_out": values.get("policy_out", "ACCEPT").upper(),
        "ours": any(_MARKED.search(line) for line in data.decode("latin-1").split("\n")),
        "local_network": aliases[-1] if aliases else None,
        "ssh": [line.strip() for line in theirs if _ACCEPTS_SSH.match(line)],
    }


def _options(data: bytes) -> dict[str, str]:
    """Return what the lines of ``[OPTIONS]`` set."""
    lines = _lines(parse_sections(data), "options")
    return {option[1].lower(): option[2] for line in lines if (option := _OPTION.match(line))}


def host_options(data: bytes) -> dict[str, bool]:
    """Return ``{"enabled": bool, "nftables": bool}`` of the ``host.fw`` of a node.

    PVE makes no rule for a node whose file has ``enable: 0``, whatever ``cluster.fw`` says (PVE/Firewall.pm
    compile, proxmox-firewall firewall.rs). Without the file it is 1.
    """
    values = _options(data)
    return {"enabled": values.get("enable", "1") != "0", "nftables": values.get("nftables") == "1"}


def rules(
    ports: Iterable[int] = (),
    close_ssh: bool = False,
    admins: bool = False,
    ssh_ports: Iterable[int] = (DEFAULT_PORT,),
) -> list[str]:
    """Return the rules as they stand in ``[RULES]``, without the mark; what is let in stands first.

    :param ports: UDP ports of links besides 5405 to 5412.
    :param close_ssh: with a rule that drops ssh from others.
    :param admins: whether the set of those who may use ssh besides the nodes is there.
    """
    low, high = PORTS
    udp = _split_ports([f"{low}:{high}", *more_ports(ports)])
    tcp = _split_ports(sorted(set(map(check_port, ssh_ports))))
    # proxmox-firewall before 1.2.0 loads no rule at all if a set lacks its scope (bug 6107)
    lines = [f"IN ACCEPT -source +dc/{SET} -p udp -dport {part}" for part in udp]
    for source in (SET, SSH_SET) if close_ssh and admins else (SET,):
        lines += [f"IN ACCEPT -source +dc/{source} -p tcp -dport {part}" for part in tcp]
    lines += [f"IN DROP -p udp -dport {part}" for part in udp]
    lines += [f"IN DROP -p tcp -dport {part}" for part in tcp if close_ssh]
    return [f"{line} -log nolog" for line in lines]


def _split_ports(ports: list) -> list[str]:
    return [",".join(map(str, ports[at : at + MAX_PORTS])) for at in range(0, len(ports), MAX_PORTS)]


def more_ports(ports: Iterable[int]) -> list[int]:
    """Return those of the ports that the range of PVE does not have, in order, once each."""
    return sorted({port for port in map(check_port, ports) if not PORTS[0] <= port <= PORTS[1]})


def check_port(port: object) -> int:
    """Return a port as a number.

    :raises FirewallError: it is none.
    """
    number = parse_integer(str(port))
    if number is None or not 0 < number <= MAX_PORT:
        raise FirewallError(f"{port!r} is no port; allowed: 1 to {MAX_PORT}")
    return number


def notes(settings: dict, running: bool) -> list[Finding]:
    """Return findings on what PVE's firewall does by itself."""
    findings = []
    if settings["enabled"] and not running:
        findings.append(found("firewall-idle"))
    if settings["enabled"] and not settings["local_network"]:
        findings.append(found("firewall-local-network"))
    return findings


def network(text: Any) -> str:
    """Return an address or a CIDR as the firewall takes it.

    :raises FirewallError: it is none, or everything.
    """
    try:
        parsed = ipaddress.ip_network(str(text), strict=False)
    except ValueError as exc:
        raise FirewallError(f"{text!r} is neither an address nor a CIDR: {exc}") from None
    if "%" in str(text):  # Python takes any text for the zone of an IPv6 address
        raise FirewallError(f"{text!r} has a zone: the firewall takes only an address or a CIDR")
    if not parsed.prefixlen:
        raise FirewallError(f"{text!r} is everything: the firewall takes no zero prefix")
    return ip.written(parsed)


def parse_entry(line: str) -> ip.Network | None:
    """Return the network of an entry of a set; aliases and exclusions do not count."""
    entry = ip.interface(line.split("#")[0].strip())
    return entry.network if entry else None


def is_covered(item: str, have: list[ip.Network]) -> bool:
    """Return whether an address or a CIDR lies within one of the networks."""
    own = ipaddress.ip_network(item)
    return any(own.version == other.version and own.subnet_of(other) for other in have)  # type: ignore[arg-type]


def drop_covered(items: Iterable[str], have: Iterable[ip.Network] = ()) -> list[str]:
    """Return the items that lie neither within ``have`` nor within each other.

    proxmox-firewall before 1.2.0 cannot load a set whose entries overlap (commit fce33f8).
    """
    networks = {item: ipaddress.ip_network(item) for item in items}
    given = set(have)
    every = given.union(networks.values())
    lengths = {other.prefixlen for other in every}

    def has_supernet(own: ip.Network) -> bool:
        return any(own.supernet(new_prefix=length) in every for length in lengths if length < own.prefixlen)

    return [item for item, own in networks.items() if own not in given and not has_supernet(own)]
