"""The table ``inet pve_corosync``, for nodes on which no rule in cluster.fw closes Corosync's ports.

It filters only Corosync's UDP ports and SSH. An ``accept`` in it does not overrule a ``drop`` in another
table (nft(8), base chains). Loading the text replaces the table in one transaction.

Corosync pings every address of its nodelist, also on a link that is down. The table notes these addresses
for a while, and accepts Corosync's packets from them. So a node that joins, or a link that is added by hand,
needs no new table.
"""

from __future__ import annotations

import ipaddress
import json
import re
from collections.abc import Iterable
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.tools.firewall import PORTS, FirewallError, more_ports, network
from pve_corosync.tools.ssh import DEFAULT_PORT

FAMILY = "inet"
TABLE = "pve_corosync"
#: our chains run before other filter chains (priority 0), so that our counters see every arriving packet.
PRIORITY = -10
NFT_FILE = "/etc/pve-corosync/firewall.nft"
#: the file of a new table that is not confirmed yet. Until then, a reboot loads the old table, ``NFT_FILE``.
PENDING_NFT_FILE = f"{NFT_FILE}.new"
UNIT = "pve-corosync-firewall.service"
#: the stem of the names of the nftables sets ``contacted4`` and ``contacted6``, which hold the addresses that
#: Corosync sends to.
CONTACTED = "contacted"
#: the seconds for which the table accepts Corosync's packets from an address after this node's Corosync has
#: last sent to it. knet pings several times in each token timeout, which renews the entry.
CONTACTED_S = 120
#: the most addresses in each ``contacted`` set, which holds the addresses that this node's Corosync sends to.
#: It is far more than any cluster needs, even with 8 links for each node.
MAX_CONTACTED = 4096


def nft_text(wanted: dict[str, Any]) -> str:
    """Return the file for ``nft -f`` that makes or replaces this project's table for Corosync and SSH.

    :param wanted: The addresses and ports to admit, and whether SSH is restricted, from :func:`nft_wanted`.
    """
    elements = ""
    for name in ("peers", "management"):
        for version in (4, 6):
            members = [item for item in wanted[name] if ipaddress.ip_network(item).version == version]
            elements += f"    set {name}{version} {{\n        type ipv{version}_addr\n"
            elements += "        flags interval\n        auto-merge\n"
            elements += f"        elements = {{ {', '.join(members)} }}\n" if members else ""
            elements += "    }\n"
    for version in (4, 6):
        elements += f"    set {CONTACTED}{version} {{\n        type ipv{version}_addr\n"
        elements += f"        flags dynamic, timeout\n        timeout {CONTACTED_S}s\n"
        elements += f"        size {MAX_CONTACTED}\n    }}\n"
    udp = ", ".join(f"{low}-{high}" if low != high else str(low) for low, high in wanted["ports"])
    tcp = ", ".join(map(str, wanted["ssh_ports"]))
    if len(wanted["ssh_ports"]) > 1:
        tcp = f"{{ {tcp} }}"
    peers = f"""\
        tcp dport {tcp} ip saddr @peers4 counter accept
        tcp dport {tcp} ip6 saddr @peers6 counter accept
"""
    # Drop only the packets that open a connection. If connection tracking was not in use before, it does not
    # know the running SSH sessions, so relying on "ct state established" would cut them off (measured).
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
        udp dport {{ {udp} }} ip saddr @{CONTACTED}4 counter accept
        udp dport {{ {udp} }} ip6 saddr @{CONTACTED}6 counter accept
        udp dport {{ {udp} }} counter drop comment "corosync from strangers"
{peers if tcp else ""}{others if wanted["ssh"] == "peers" else ""}    }}
    chain output {{
        type filter hook output priority {PRIORITY}; policy accept;
        udp sport {{ {udp} }} udp dport {{ {udp} }} meta skuid 0 update @{CONTACTED}4 {{ ip daddr }}
        udp sport {{ {udp} }} udp dport {{ {udp} }} meta skuid 0 update @{CONTACTED}6 {{ ip6 daddr }}
    }}
}}
"""


def outline(data: bytes) -> str:
    """Summarize a table's file for a short diff: the addresses that it admits, and the ports it closes."""
    text = data.decode("latin-1")
    lines = re.findall(r"^table .* \{$", text, re.MULTILINE)
    for name, elements in re.findall(r"set (\w+) \{[^}]*elements = \{ (.*) \}", text):
        lines.append(f"    {name}: {elements}")
    if has_dynamic_sets(text):
        lines.append(f"    {CONTACTED}: the addresses that Corosync sends to")
    for ports, what in re.findall(r'(\w+ dport (?:\{.*?\}|\d+)) .*drop comment "(.*)"', text):
        lines.append(f"    drop {what}: {ports}")
    return "".join(f"{line}\n" for line in lines)


def has_dynamic_sets(text: str) -> bool:
    """Return whether a table, as a file or as nft lists it, has the ``contacted`` sets.

    These sets learn addresses from Corosync's outgoing packets, so the table admits peers that it does not
    list.
    """
    return f"{CONTACTED}4" in text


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
    """Return the wanted content of the nftables table, in the form that :func:`listed` returns.

    :param peers: addresses of all nodes on every network in use.
    :param management: addresses and CIDRs whose ssh stays possible.
    :param ssh: ``peers`` allows new SSH sessions only from the peers and the management networks. ``open``
        does not restrict SSH.
    :param ssh_ports: empty for a table that has no rule for SSH.
    :raises FirewallError: an address is invalid, or there is no peer.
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

    Return None if the output has no chain on the input hook.

    :param output: The output of ``nft -j list table inet pve_corosync``.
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
    """Return the systemd unit that loads this project's nftables table from the file ``path``.

    It does so at boot, and again whenever nftables.service has flushed all tables.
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
    """Return the port ranges in the port expression of a rule in nft's JSON, lowest first."""
    parts = port.get("set", [port]) if isinstance(port, dict) else [port]
    return _merged(
        list(part["range"]) if isinstance(part, dict) and "range" in part else [part, part] for part in parts
    )


def _merged(ranges: Iterable[list[int]]) -> list[list[int]]:
    """Return the ranges sorted, with adjacent and overlapping ranges merged, as nft lists them."""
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
