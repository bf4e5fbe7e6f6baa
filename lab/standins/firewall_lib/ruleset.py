"""The host rules of PVE/Firewall.pm (enable_host_firewall) for IPv4, and how proxmox-firewall differs."""

from __future__ import annotations

import ipaddress
import itertools
import re
from dataclasses import dataclass

TABLE = "ip pvefw"
MANAGEMENT_PORTS = "22,3128,5900:5999,8006,60000:60050"
MACROS = {"SSH": {"-p": "tcp", "-dport": "22"}, "Ping": {"-p": "icmp"}}
#: the numbers in one list of ports (parse_port_name_number_or_range).
MAX_PORTS = 15
ANY = "0.0.0.0/0"

Config = dict[str, list[str]]


@dataclass(frozen=True)
class Rule:
    """A rule for new connections; the first that matches decides."""

    direction: str
    action: str
    source: str = ANY
    dest: str = ANY
    protocol: str = ""
    dport: str = ""
    sport: str = ""

    def matches(self, source: str, dest: str, port: int) -> bool:
        """Return whether it applies to a TCP connection from an ordinary client port."""
        ranges = [part.split(":") for part in (self.dport or "0:65535").split(",")]
        return (
            self.protocol in ("", "tcp")
            and not self.sport
            and any(int(ends[0]) <= port <= int(ends[-1]) for ends in ranges)
            and ipaddress.ip_address(source) in ipaddress.ip_network(self.source)
            and ipaddress.ip_address(dest) in ipaddress.ip_network(self.dest)
        )

    def __str__(self) -> str:
        words = [f"ip saddr {self.source} ip daddr {self.dest}"]
        words += [f"meta l4proto {self.protocol}"] * bool(self.protocol)
        for name, ports in (("sport", self.sport), ("dport", self.dport)):
            words += [f"th {name} {{ {ports.replace(':', '-')} }}"] * bool(ports)
        return " ".join([*words, self.action.lower()])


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


def list_errors(text: str) -> list[str]:
    """Return the lines that PVE/Firewall.pm refuses, with which the web interface loads and saves the file.

    It follows generic_fw_config_parser, for the sections and options that this project writes.
    """
    errors = []
    section = ""
    entries: set[str] = set()
    sets = {name.lower() for name in re.findall(r"(?im)^\[ipset (\S+)\]", text)}
    for line in (line.strip() for line in text.split("\n")):
        body = line.partition("#")[0].strip()
        if not body:
            continue
        if header := re.fullmatch(r"(?i)\[(options|aliases|rules)\]|\[(ipset|group) [\w-]+\]\s*(#.*)?", line):
            section, entries = (header[1] or header[2]).lower(), set()
            continue
        if section == "ipset":
            entry = body.lstrip("! ")
            is_valid = _is_address(entry) and entry not in entries
            entries.add(entry)
        elif section == "aliases":
            is_valid = bool(re.fullmatch(r"\S+\s\S+", body)) and _is_address(body.split()[1])
        else:
            is_valid = section == "options" or (bool(section) and _is_rule(body, sets))
        errors += [] if is_valid else [line]
    return errors


def _is_address(text: str) -> bool:
    try:
        return "%" not in text and ipaddress.ip_network(text, strict=False).prefixlen > 0
    except ValueError:
        return False


def _is_rule(line: str, sets: set[str]) -> bool:
    if not re.fullmatch(r"\|?(IN|OUT) \S+( -(source|dest|p|dport|sport|log) \S+)*", line):
        return False
    for key, value in re.findall(r" -(\w+) (\S+)", line):
        if key.endswith("port"):
            numbers = re.split("[,:]", value)
            if len(numbers) > MAX_PORTS or not all(part.isdigit() and int(part) < 2**16 for part in numbers):
                return False
        elif key in ("source", "dest") and not (_is_address(value) or value.removeprefix("+dc/") in sets):
            return False
    return True


def get_option(config: Config, name: str, default: str) -> str:
    """Return a value of the section OPTIONS."""
    rows = (line.partition(":") for line in config.get("options", ()))
    return next((value.strip() for key, _, value in rows if key == name), default)


def get_aliases(cluster: Config) -> dict[str, str]:
    """Return ``{name: address or CIDR}``."""
    return {line.split()[0].lower(): line.split()[1] for line in cluster.get("aliases", ())}


def uses_nftables(host: Config) -> bool:
    """Return whether proxmox-firewall loads the rules. The stand-in is a version before 1.2.0."""
    return get_option(host, "nftables", "0") == "1"


def list_rules(
    cluster: Config, host: Config, local_network: str, corosync: list[tuple[str, str]]
) -> list[Rule]:
    """Return the rules in their order; none if the firewall is off.

    :param corosync: ``(peer's address, own address)`` of each link.
    :raises ValueError: the files cannot be loaded.
    """
    if get_option(cluster, "enable", "0") != "1" or get_option(host, "enable", "1") != "1":
        return []
    lines = [*host.get("rules", ()), *cluster.get("rules", ())]
    own = [rule for line in lines if line.startswith(("IN ", "OUT ")) for rule in _translate(cluster, line)]
    if uses_nftables(host):
        _check_for_nftables(cluster, lines)
        sources = _expand(cluster, "+management") if "ipset management" in cluster else [local_network]
        rules = [*_accept_management(sources), Rule("IN", "ACCEPT", protocol="udp", dport="5405:5412"), *own]
    else:
        local_network = get_aliases(cluster).get("local_network", local_network)
        rules = [*own, *_accept_management([*_expand(cluster, "+management"), local_network])]
        rules.append(Rule("OUT", "ACCEPT", ANY, local_network, "tcp", "22,3128,5900:5999,8006"))
        for peer, address in corosync:
            rules.append(Rule("IN", "ACCEPT", peer, address, "udp", "5404:5405"))
            rules.append(Rule("OUT", "ACCEPT", address, peer, "udp", "5404:5405"))
    policies = {"IN": "DROP", "OUT": "ACCEPT"}
    return rules + [
        Rule(way, get_option(cluster, f"policy_{way.lower()}", policies[way])) for way in policies
    ]


def is_accepted(rules: list[Rule], direction: str, source: str, dest: str, port: int) -> bool:
    """Return whether a new TCP connection passes, as ``pve-firewall simulate`` does."""
    matching = (rule for rule in rules if rule.direction == direction and rule.matches(source, dest, port))
    return next((rule.action == "ACCEPT" for rule in matching), True)


def format_table(rules: list[Rule]) -> str:
    """Return the rules as a table of nftables; "" without rules."""
    chains = ""
    for direction, hook, card in (("IN", "input", "iifname"), ("OUT", "output", "oifname")):
        lines = [f'{card} "lo" accept', "ct state invalid drop", "ct state established,related accept"]
        lines += [str(rule) for rule in rules if rule.direction == direction]
        body = "".join(f"    {line}\n" for line in lines)
        chains += f"  chain {hook} {{\n    type filter hook {hook} priority 0;\n{body}  }}\n"
    return f"table {TABLE} {{\n{chains}}}\n" if rules else ""


def _accept_management(sources: list[str]) -> list[Rule]:
    return [Rule("IN", "ACCEPT", source, ANY, "tcp", MANAGEMENT_PORTS) for source in sources]


def _check_for_nftables(cluster: Config, lines: list[str]) -> None:
    """Refuse a set without its scope (types/ipset.rs), and one with overlapping entries."""
    for line in lines:
        if re.search(r" \+(?!dc/)", line):
            raise ValueError(f"invalid IPSet name: {line}")
    for name in (section.split()[1] for section in cluster if section.startswith("ipset ")):
        for one, other in itertools.combinations(map(ipaddress.ip_network, _expand(cluster, f"+{name}")), 2):
            if one.overlaps(other):
                raise ValueError(f"conflicting intervals in {name}: {one} and {other}")


def _expand(cluster: Config, source: str) -> list[str]:
    """Return the IPv4 addresses and CIDRs that a set, an alias or an address stands for."""
    name = source.lstrip("+").removeprefix("dc/").lower()
    if source.startswith("+"):
        return [item for line in cluster.get(f"ipset {name}", ()) for item in _expand(cluster, line)]
    address = get_aliases(cluster).get(name, source)
    return [] if ":" in address else [address]


def _translate(cluster: Config, line: str) -> list[Rule]:
    """Return the rules of a line, one for each source and destination."""
    direction, action, *words = line.split()
    options = dict(zip(words[::2], words[1::2]))
    if macro := re.fullmatch(r"(\w+)\((\w+)\)", action):
        options |= MACROS[macro[1]]
        action = macro[2]
    if unknown := options.keys() - {"-source", "-dest", "-p", "-dport", "-sport", "-log"}:
        raise ValueError(f"the stand-in does not know {', '.join(sorted(unknown))}: {line}")
    ends = (_expand(cluster, options.get(key, ANY)) for key in ("-source", "-dest"))
    matches = [options.get(key, "") for key in ("-p", "-dport", "-sport")]
    return [Rule(direction, action, source, dest, *matches) for source, dest in itertools.product(*ends)]
