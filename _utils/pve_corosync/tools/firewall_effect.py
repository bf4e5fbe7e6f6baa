"""What the firewalls of a node let through to Corosync and SSH, as the node reports it. Pure."""

from __future__ import annotations

import functools
import ipaddress
import json
import re
from collections.abc import Iterable
from typing import TypedDict

from pve_corosync.tools import firewall, firewall_additions, firewall_members, firewall_table
from pve_corosync.tools.firewall_access import is_filtering
from pve_corosync.tools.firewall_additions import Rules

_COROSYNC_PORT = re.compile(rf"\b{firewall.PORTS[0]}\b")
#: how the names of nftables tables begin that are not the administrator's. proxmox-firewall's table drops by
#: default, but first accepts Corosync's ports from everywhere (proxmox-firewall.nft, chain default-in).
_MANAGED_TABLES = (firewall_table.TABLE, "proxmox-firewall")


class Restriction(TypedDict):
    """A rule of this project that drops a service for all but some sources."""

    service: str  #: ``corosync`` or ``ssh``
    sources: list[str]  #: the addresses and CIDRs that the rule does not drop


def list_restrictions(listing: str, cluster_fw: bytes) -> list[Restriction]:
    """Return this project's firewall rules that can block a cluster member's Corosync or SSH traffic.

    Only an nftables table without the dynamic sets, which admit each address that Corosync sends to, can
    block Corosync. Proxmox VE's firewall lets it pass: both ends send from the same port, so connection
    tracking takes each packet for a reply. Both firewalls can block SSH.

    :param listing: The loaded nftables table, as nft's JSON.
    :param cluster_fw: The content of cluster.fw if that file is in effect, and otherwise empty.
    """
    table = firewall_additions.read_table(firewall_table.listed(listing))
    restrictions = []
    if table and not firewall_table.has_dynamic_sets(listing):
        restrictions.append(Restriction(service="corosync", sources=_list_peers(table)))
    for rules in (table, firewall_additions.read_cluster_fw(cluster_fw)):
        if rules and rules["close_ssh"]:
            sources = [*_list_peers(rules), *rules["management"]]
            restrictions.append(Restriction(service="ssh", sources=sources))
    return restrictions


def list_pve_peers(cluster_fw: bytes) -> list[str] | None:
    """Return the addresses that this project's rules in cluster.fw admit to SSH.

    Return None if that file drops nothing by default, so that no rule is needed.
    """
    if not is_filtering(cluster_fw):
        return None
    rules = firewall_additions.read_cluster_fw(cluster_fw)
    return _list_peers(rules) if rules else []


def _list_peers(rules: Rules) -> list[str]:
    return [*firewall_members.map_addresses(rules["networks"])]


def is_dropped(restrictions: Iterable[Restriction], service: str, address: str) -> bool:
    """Return whether any restriction drops a service for an address; False for a host name."""
    if not firewall.parse_entry(address):
        return False
    return any(
        not firewall.is_covered(address, _parse_sources(tuple(row["sources"])))
        for row in restrictions
        if row["service"] == service
    )


@functools.lru_cache(maxsize=4)  # status asks for each pair of nodes, and all nodes have the same sources
def _parse_sources(sources: tuple[str, ...]) -> list[ipaddress.IPv4Network | ipaddress.IPv6Network]:
    return [entry for source in sources if (entry := firewall.parse_entry(source))]


def has_own_nft_rules(ruleset: str) -> bool:
    """Return whether the administrator filters Corosync's ports with nftables, from ``nft -j list ruleset``.

    That is assumed if an input chain drops or rejects by default, or a rule does for Corosync's first port.
    """
    rows = json.loads(ruleset or "{}").get("nftables", [])
    chains, rules = (
        [row[kind] for row in rows if kind in row and not row[kind]["table"].startswith(_MANAGED_TABLES)]
        for kind in ("chain", "rule")
    )
    inputs = {(chain["table"], chain["name"]): chain for chain in chains if chain.get("hook") == "input"}
    for rule in rules:
        parts = [part for part in rule.get("expr", []) if not {"counter", "log"} & part.keys()]
        is_final = len(parts) == 1 and (rule["table"], rule["chain"]) in inputs
        drops = any({"drop", "reject"} & part.keys() for part in parts)
        if drops and (is_final or _COROSYNC_PORT.search(json.dumps(parts))):
            return True
    return any(chain.get("policy") == "drop" for chain in inputs.values())


def has_own_iptables_rules(rules: str) -> bool:
    """Return whether the administrator filters Corosync's ports with iptables, from ``iptables -S``.

    That is assumed if the chain INPUT drops or rejects by default, or a rule does for Corosync's first port.
    """
    start = rf"^-P INPUT|^-A INPUT -j|{_COROSYNC_PORT.pattern}.* -j"
    return bool(re.search(rf"({start}) (DROP|REJECT)", rules, re.MULTILINE))
