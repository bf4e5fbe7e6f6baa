"""The two firewalls between the nodes: PVE's ``/etc/pve/firewall/cluster.fw``, and a table of our own.

Facts of cluster.fw (PVE/Firewall.pm): a second ``[IPSET x]`` header empties the set, so an existing one is
used; a comment at the end of a rule, an entry or an IPSET header survives PVE's own rewriting, one on a line
of its own does not; the automatic corosync rules open 5404:5405 between the addresses of one link only; ssh
is let in from the set ``management``. Established connections are accepted before any rule. Other people's
entries stay.

The table ``inet pve_corosync`` is for nodes where PVE's firewall is off. It only ever speaks about two
things, corosync's UDP ports and ssh; everything else passes it untouched. An ``accept`` there does not
overrule a ``drop`` in another table (nft(8), base chains). Loading the text replaces the table in one
transaction.
"""

from __future__ import annotations

import ipaddress
import json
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
SET = "pve-corosync"
#: who may use ssh besides the nodes. The set ``management`` would not do: PVE puts the whole network in which
#: the node's name lies into it (PVE/Firewall.pm local_network).
SSH_SET = "pve-corosync-ssh"
MARK = "# pve-corosync"
#: marks the entries of :mod:`.firewall_access`, which the rest of this module leaves alone.
FAILOVER_MARK = f"{MARK}-failover"
#: the comment of the entry for the subnet of the nodes' names.
LOCAL_NETWORK = "local network"
#: the ports from which Linux opens connections (net.ipv4.ip_local_port_range), and those above them.
CLIENT_PORTS = "32768:65535"

_MARKED = re.compile(r"#\s*pve-corosync(:.*)?\s*$")
_HEADER = re.compile(r"^\s*\[(\w+)(?:\s+(\S+))?\]\s*(?:#.*)?$")
_OPTION = re.compile(r"^\s*(\w+):\s*(\S+)\s*$")
_ALIAS = re.compile(r"^\s*local_network\s+(\S+)", re.IGNORECASE)
_ACCEPTS_SSH = re.compile(r"^\s*IN\s+(SSH\(ACCEPT\)|ACCEPT\s.*-dport\s+(22|ssh)\b)", re.IGNORECASE)
#: a header of rules takes no comment: this line before it says that we made it.
_SECTION_NOTE = f"{MARK}: made the next section\n"

FAMILY = "inet"
TABLE = "pve_corosync"
#: before the filter chains of others (0), so that counters of ours see what arrives.
PRIORITY = -10
NFT_FILE = "/etc/pve-corosync/firewall.nft"
#: the table that waits for its confirmation: a reboot meanwhile loads the one before it.
PENDING_NFT_FILE = f"{NFT_FILE}.new"
UNIT = "pve-corosync-firewall.service"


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
            sections.append(
                FirewallSection(
                    header[1].lower(), (header[2] or "").lower(), [f"{line}\n"], ours, _SECTION_NOTE * noted
                )
            )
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
    lines = []
    for section in sections:
        if section.kind == kind and name in (None, section.name):
            lines += section.lines
    return lines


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


def cluster_fw(
    data: bytes,
    networks: dict[str, dict[str, str]],
    management: Iterable[str] = (),
    ports: Iterable[int] = (),
    close_ssh: bool = False,
    ssh_ports: Iterable[int] = (DEFAULT_PORT,),
    *,
    local_network: str | None = None,
) -> bytes:
    """Return the file with the nodes let in: corosync's UDP ports and ssh; that UDP dropped for all others.

    Everything that was there stays, byte for byte; entries of ours that are out of date go. Doing it twice
    changes nothing.

    :param management: further addresses or CIDRs for the set ``management``.
    :param close_ssh: drop ssh from everyone but the nodes and ``management``, ahead of the file's own rules;
        else it is left to those and to the policy.
    :param ssh_ports: the TCP ports on which the nodes reach each other by ssh.
    :param local_network: a subnet that would lose its access because the set ``management`` exists.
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
            nodes.setdefault(network(address), f"{node} on {name}")
    if not nodes:
        raise FirewallError(
            "no address of any node: every network in use is needed, or the nodes lock each other out"
        )
    admins = {network(item): "management" for item in management}
    admins = {item: admins[item] for item in drop_covered(admins)}
    accepted = nodes | ({local_network: LOCAL_NETWORK} if local_network else {}) | admins
    own = [ipaddress.ip_network(item) for item in accepted]
    entries = {
        line: entry for line in _lines(sections, "ipset", "management") if (entry := parse_entry(line))
    }
    # the entries of a failover cover nothing for good, but no address may be listed twice
    have = [entry for line, entry in entries.items() if FAILOVER_MARK not in line or entry in own]
    put_first(
        sections, "RULES", (f"{rule} {MARK}" for rule in rules(ports, close_ssh, bool(admins), ssh_ports))
    )
    missing = {item: accepted[item] for item in drop_covered(accepted, have)}
    for name, rows in (("management", missing), (SET, nodes), (SSH_SET, admins if close_ssh else {})):
        if rows:
            put_first(sections, f"IPSET {name}", (f"{item} {MARK}: {why}" for item, why in rows.items()))
    return join_sections(sections)


def host_fw(data: bytes, masters: Iterable[str], ports: Iterable[int]) -> bytes:
    """Return a node's ``host.fw`` with rules that accept the replies of its Salt masters.

    At a boot the minion may connect before the rules are loaded. Connection tracking does not know that
    connection, so the policy would drop every job until the minion's TCP keepalive, five minutes later.
    """
    sections = _theirs(data)
    lines = [
        f"IN ACCEPT -source {network(master)} -p tcp -dport {CLIENT_PORTS} -sport {port} -log nolog"
        for master in sorted(set(masters))
        for port in sorted(set(ports))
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
    udp = ",".join([f"{low}:{high}", *map(str, more_ports(ports))])
    tcp = ",".join(map(str, sorted(set(ssh_ports))))
    # proxmox-firewall before 1.2.0 loads no rule at all if a set lacks its scope (bug 6107)
    lines = [
        f"IN ACCEPT -source +dc/{SET} -p {ports}" for ports in (f"udp -dport {udp}", f"tcp -dport {tcp}")
    ]
    if close_ssh and admins:
        lines.append(f"IN ACCEPT -source +dc/{SSH_SET} -p tcp -dport {tcp}")
    lines.append(f"IN DROP -p udp -dport {udp}")
    if close_ssh:
        lines.append(f"IN DROP -p tcp -dport {tcp}")
    return [f"{line} -log nolog" for line in lines]


def more_ports(ports: Iterable[int]) -> list[int]:
    """Return those of the ports that the range of PVE does not have, in order, once each."""
    return sorted({int(port) for port in ports if not PORTS[0] <= int(port) <= PORTS[1]})


def notes(settings: dict, running: bool, nftables: bool) -> list[Finding]:
    """Return findings on what PVE's firewall does by itself."""
    findings = []
    if settings["enabled"] and not running:
        findings.append(found("firewall-idle"))
    if settings["enabled"] and nftables:
        findings.append(found("firewall-accepts-everyone"))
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
    if not parsed.prefixlen:
        raise FirewallError(f"{text!r} is everything: the firewall takes no zero prefix")
    return ip.written(parsed)


def parse_entry(line: str) -> ip.Network | None:
    """Return the network of an entry of a set; aliases and exclusions do not count."""
    try:
        return ipaddress.ip_network(line.split("#")[0].strip(), strict=False)
    except ValueError:
        return None


def is_covered(item: str, have: list[ip.Network]) -> bool:
    """Return whether an address or a CIDR lies within one of the networks."""
    own = ipaddress.ip_network(item)
    return any(own.version == other.version and own.subnet_of(other) for other in have)  # type: ignore[arg-type]


def drop_covered(items: Iterable[str], have: Iterable[ip.Network] = ()) -> list[str]:
    """Return the items that lie neither within ``have`` nor within each other.

    proxmox-firewall before 1.2.0 cannot load a set whose entries overlap (commit fce33f8).
    """
    networks = {item: ipaddress.ip_network(item) for item in items}
    return [
        item
        for item, own in networks.items()
        if not is_covered(item, [*have, *(other for other in networks.values() if other != own)])
    ]


def nft_text(wanted: dict[str, Any]) -> str:
    """Return the file for ``nft -f`` that makes the table, or replaces it.

    :param wanted: what :func:`nft_wanted` returned.
    """
    elements = ""
    for name in ("peers", "management"):
        for version in (4, 6):
            members = [item for item in wanted[name] if ipaddress.ip_network(item).version == version]
            elements += f"    set {name}{version} {{\n        type ipv{version}_addr\n"
            elements += "        flags interval\n        auto-merge\n"
            elements += f"        elements = {{ {', '.join(members)} }}\n" if members else ""
            elements += "    }\n"
    udp = ", ".join(f"{low}-{high}" if low != high else str(low) for low, high in wanted["ports"])
    tcp = ", ".join(map(str, wanted["ssh_ports"]))
    if len(wanted["ssh_ports"]) > 1:
        tcp = f"{{ {tcp} }}"
    # only what opens a connection is dropped: if nothing used connection tracking before, it does not know a
    # session that runs, and "ct state established" would cut that (measured)
    others = f"""\
        tcp dport {tcp} ip saddr @management4 counter accept
        tcp dport {tcp} ip6 saddr @management6 counter accept
        tcp dport {tcp} tcp flags & (fin|syn|rst|ack) == syn counter drop comment "ssh from strangers"
"""
    return f"""\
# written by pve-corosync; edit the pillar instead
table {FAMILY} {TABLE}
delete table {FAMILY} {TABLE}
table {FAMILY} {TABLE} {{
{elements}    chain input {{
        type filter hook input priority {PRIORITY}; policy accept;
        iifname "lo" accept
        udp dport {{ {udp} }} ip saddr @peers4 counter accept
        udp dport {{ {udp} }} ip6 saddr @peers6 counter accept
        udp dport {{ {udp} }} counter drop comment "corosync from strangers"
        tcp dport {tcp} ip saddr @peers4 counter accept
        tcp dport {tcp} ip6 saddr @peers6 counter accept
{others if wanted["ssh"] == "peers" else ""}    }}
}}
"""


def removal() -> str:
    """Return the file for ``nft -f`` that removes the table, also when it is not there."""
    return f"table {FAMILY} {TABLE}\ndelete table {FAMILY} {TABLE}\n"


def nft_wanted(
    peers: Iterable[str],
    management: Iterable[str] = (),
    ssh: str = "peers",
    ports: Iterable[int] = (),
    ssh_ports: Iterable[int] = (DEFAULT_PORT,),
) -> dict[str, Any]:
    """Return what the table is to hold, in the shape of :func:`listed`.

    :param peers: addresses of all nodes on every network in use.
    :param management: addresses and CIDRs whose ssh stays possible.
    :param ssh: ``peers``: new ssh sessions from peers and the management networks only; ``open``: ssh is left
        alone.
    :raises FirewallError: a bad address; no peer.
    """
    if ssh != "peers":
        management = ()
    table = {
        "peers": _networks(peers),
        "management": _networks(management),
        "ssh": ssh,
        "ssh_ports": sorted(set(ssh_ports)),
        "ports": _merged([list(PORTS), *[[port, port] for port in more_ports(ports)]]),
    }
    if not table["peers"]:
        raise FirewallError("no address of any node: the nodes would lock each other out")
    return table


def listed(output: str) -> dict | None:
    """Return what the loaded table holds: ``{"peers": [ip], "management": [cidr], "ssh", "ssh_ports": [port],
    "ports": [[low, high]]}``.

    :param output: of ``nft -j list table inet pve_corosync``; None is returned if it holds no table with our
    chain.
    """
    rows = json.loads(output or "{}").get("nftables", [])
    sets = {row["set"]["name"]: row["set"].get("elem", []) for row in rows if "set" in row}
    chains = [row["chain"] for row in rows if "chain" in row]
    if not any(chain.get("hook") == "input" for chain in chains):
        return None
    tcp = _find_ports(rows, "tcp", "accept") or []
    return {
        "peers": _elements(sets.get("peers4", []) + sets.get("peers6", [])),
        "management": _elements(sets.get("management4", []) + sets.get("management6", [])),
        "ssh": "peers" if _find_ports(rows, "tcp", "drop") else "open",
        "ssh_ports": [port for low, high in tcp for port in range(low, high + 1)],
        "ports": _find_ports(rows, "udp", "drop"),
    }


def counters(output: str) -> dict[str, int]:
    """Return the packets dropped so far: ``{"corosync from strangers": 3, "ssh from strangers": 0}``."""
    dropped = {}
    for row in json.loads(output or "{}").get("nftables", []):
        rule = row.get("rule", {})
        for part in rule.get("expr", []):
            if "counter" in part and rule.get("comment"):
                dropped[rule["comment"]] = part["counter"]["packets"]
    return dropped


def nft_unit(nft: str = "/usr/sbin/nft", path: str = NFT_FILE) -> str:
    """Return the systemd unit that loads the file at boot, and again whenever nftables.service flushed
    everything.
    """
    return f"""\
# written by pve-corosync
[Unit]
Description=Firewall table of pve-corosync (corosync and ssh between the nodes)
DefaultDependencies=no
Wants=network-pre.target
After=nftables.service local-fs.target
Before=network-pre.target
PartOf=nftables.service
ReloadPropagatedFrom=nftables.service
ConditionPathExists={path}

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart={nft} -f {path}
ExecReload={nft} -f {path}
ExecStop=-{nft} delete table {FAMILY} {TABLE}

[Install]
WantedBy=multi-user.target nftables.service
"""


def _networks(items: Iterable[Any]) -> list[str]:
    parsed = [ipaddress.ip_network(network(item)) for item in items]
    four = [one for one in parsed if isinstance(one, ipaddress.IPv4Network)]
    six = [one for one in parsed if isinstance(one, ipaddress.IPv6Network)]
    collapsed = ipaddress.collapse_addresses
    return [*map(ip.written, collapsed(four)), *map(ip.written, collapsed(six))]


def _elements(elements: Iterable[Any]) -> list[str]:
    ranges: list[Any] = []
    for element in elements:
        if isinstance(element, str):
            ranges.append(element)
        elif "prefix" in element:
            ranges.append(f"{element['prefix']['addr']}/{element['prefix']['len']}")
        else:
            low, high = (ipaddress.ip_address(part) for part in element["range"])
            ranges += ipaddress.summarize_address_range(low, high)
    return _networks(ranges)


def _ranges(port: Any) -> list[list[int]]:
    """Return the port ranges that a rule is about, lowest first."""
    parts = port.get("set", [port]) if isinstance(port, dict) else [port]
    return _merged(
        list(part["range"]) if isinstance(part, dict) and "range" in part else [part, part] for part in parts
    )


def _merged(ranges: Iterable[list[int]]) -> list[list[int]]:
    """Return ranges in order, those that touch as one, as nft lists them."""
    merged: list[list[int]] = []
    for low, high in sorted(ranges):
        if merged and low <= merged[-1][1] + 1:
            merged[-1][1] = max(merged[-1][1], high)
        else:
            merged.append([low, high])
    return merged


def _find_ports(rows: list[dict], protocol: str, verdict: str) -> list[list[int]] | None:
    """Return the port ranges of the first rule with a protocol and a verdict, None if there is none."""
    field = {"payload": {"protocol": protocol, "field": "dport"}}
    for row in rows:
        parts = row.get("rule", {}).get("expr", [])
        ports = [part["match"]["right"] for part in parts if part.get("match", {}).get("left") == field]
        if ports and any(verdict in part for part in parts):
            return _ranges(ports[0])
    return None
