"""Diagnosis of pve-corosync's firewall rules, if they block a member or are missing for a link. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from pve_corosync import addresses as ip
from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis.diagnosis import Conclusion, Diagnosis
from pve_corosync.findings import Finding, found
from pve_corosync.tools import datacenter
from pve_corosync.tools.firewall_effect import is_dropped

APPLY_RULES = "state.apply corosync.firewall"


class Drop(NamedTuple):
    """A member's address whose packets pve-corosync's firewall rules drop on a node."""

    node: str
    member: str
    address: str


def diagnose_dropped_members(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose members whose Corosync or SSH packets are dropped by pve-corosync's firewall rules.

    Return None if a failed network also separates nodes, so that the verdict reports that network first.

    Dropped SSH packets are reported only if the cluster has quorum and no link is down.
    """
    nodes = diagnosis.nodes
    links = [drop for node in nodes.values() for drop in _list_dropped_links(node)]
    if links and (not diagnosis.is_split() or not _has_other_fault(diagnosis, links)):
        kind = "wrong" if diagnosis.quorate and not diagnosis.is_split() else "no-quorum"
        return _conclude(diagnosis, kind, "firewall/links", links)
    if links or not diagnosis.quorate or diagnosis.is_split() or diagnosis.down_networks:
        return None
    ssh = [drop for node in nodes.values() for drop in _list_dropped_ssh(node, nodes)]
    return _conclude(diagnosis, "wrong", "firewall/ssh", ssh) if ssh else None


def _list_dropped_links(node: Node) -> Iterator[Drop]:
    if not node.restrictions:
        return
    for number, ends in node.running.items():
        for member, address in ends.items():
            is_down = node.seen(member, number) is False and node.pings.get(address) is not False
            if is_down and is_dropped(node.restrictions, "corosync", address):
                yield Drop(node.name, member, address)


def _has_other_fault(diagnosis: Diagnosis, drops: list[Drop]) -> bool:
    """Return whether two nodes have no working link for another reason than these dropped packets."""
    pairs = {frozenset((drop.node, drop.member)) for drop in drops}
    separated = [pair for pair in diagnosis.separated_pairs if {*pair} <= diagnosis.nodes.keys()]
    return any(frozenset(pair) not in pairs for pair in separated)


def _list_dropped_ssh(node: Node, nodes: dict[str, Node]) -> Iterator[Drop]:
    """Yield the members' addresses from which a node's firewall rules drop SSH.

    Only the addresses of the node names, of migration and of replication are checked.
    """
    subnets = datacenter.data_networks(node.datacenter)
    if not node.restrictions:
        return
    for member, published in node.published.items():
        if member == node.name:
            continue
        own = nodes[member].own if member in nodes else {}
        data_addresses = [at for at in own if any(ip.is_in(at, subnet) for subnet in subnets)]
        for address in [published, *data_addresses]:
            if is_dropped(node.restrictions, "ssh", address):
                yield Drop(node.name, member, address)


def _conclude(diagnosis: Diagnosis, kind: str, key: str, drops: list[Drop]) -> Conclusion:
    nodes = sorted({drop.node for drop in drops})
    members = sorted({f"{drop.member} ({drop.address})" for drop in drops})
    # Without a master, suggest a function instead of the firewall state, whose files are on the master.
    call = "pve_firewall.admit_members" if diagnosis.on_node else APPLY_RULES
    return diagnosis.conclude(kind, key, diagnosis.node_command(nodes, call), nodes=nodes, members=members)


def check_open_ports(cluster: Cluster) -> list[Finding]:
    """Return a warning if nodes have a link on a public network, and no firewall for its ports."""
    nodes = sorted(name for name, node in cluster.members.items() if node.has_open_ports)
    command = commands.salt(map(cluster.get_minion, nodes), APPLY_RULES) if nodes else ""
    return [found("firewall-missing", nodes=nodes, command=command)] if nodes else []
