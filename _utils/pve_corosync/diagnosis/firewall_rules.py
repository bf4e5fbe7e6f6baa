"""Diagnosis of this project's firewall rules: members that they drop, and links that lack them. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import NamedTuple

from pve_corosync import addresses as ip
from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis
from pve_corosync.diagnosis.pillar_edit import PillarEdit, find_pillar_edit
from pve_corosync.findings import Finding, found
from pve_corosync.plan.request import Request
from pve_corosync.tools import datacenter
from pve_corosync.tools.firewall_effect import is_dropped

APPLY_RULES = "state.apply corosync.firewall"
APPLY_ALL = "state.apply corosync"


class Drop(NamedTuple):
    """The packets of a member that this project's rules drop on a node."""

    node: str
    member: str
    address: str


def diagnose_dropped_members(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose members that this project's own rules drop. A network that is down as well comes first."""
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
    for number, ends in node.running.items() if node.restrictions else ():
        for member, address in ends.items():
            is_down = node.seen(member, number) is False and node.pings.get(address) is not False
            if is_down and is_dropped(node.restrictions, "corosync", address):
                yield Drop(node.name, member, address)


def _has_other_fault(diagnosis: Diagnosis, drops: list[Drop]) -> bool:
    """Return whether two nodes have no link left that only these rules keep down."""
    pairs = {frozenset((drop.node, drop.member)) for drop in drops}
    separated = [pair for pair in diagnosis.separated_pairs if {*pair} <= diagnosis.nodes.keys()]
    return any(frozenset(pair) not in pairs for pair in separated)


def _list_dropped_ssh(node: Node, nodes: dict[str, Node]) -> Iterator[Drop]:
    """Yield the drops at the addresses of the node names, of migration and of replication."""
    subnets = datacenter.data_networks(node.datacenter)
    for member, published in node.published.items() if node.restrictions else ():
        own = nodes[member].own if member in nodes else {}
        addresses = [published, *(at for at in own if any(ip.is_in(at, subnet) for subnet in subnets))]
        for address in addresses if member != node.name else ():
            if is_dropped(node.restrictions, "ssh", address):
                yield Drop(node.name, member, address)


def _conclude(diagnosis: Diagnosis, kind: str, key: str, drops: list[Drop]) -> Conclusion:
    nodes = sorted({drop.node for drop in drops})
    members = sorted({f"{drop.member} ({drop.address})" for drop in drops})
    if diagnosis.on_node:  # the state's files are on the master
        command = diagnosis.node_command(nodes, "pve_firewall.admit_members")
    else:
        command = diagnosis.node_command(nodes, APPLY_RULES)
    return diagnosis.conclude(kind, key, command, nodes=nodes, members=members)


def find_highstate(cluster: Cluster, edit: PillarEdit, pillar_skip: Collection[str]) -> Command | None:
    """Return the highstate if an edit adds a link that ``corosync.apply`` would leave without our rules.

    :param pillar_skip: the nodes that the pillar skips; a highstate can skip no others.
    """
    lacks_rules = any(node.manages_firewall is False for node in cluster.members.values())
    if not lacks_rules or not any(change.new for change in edit.changes) or {*cluster.skip} - {*pillar_skip}:
        return None
    return Command(commands.salt(map(cluster.get_minion, cluster.members), APPLY_ALL))


def find_highstate_for(request: Request, observed: Cluster) -> Command | None:
    """Return :func:`find_highstate` for a request on the master whose layout has such an edit."""
    edit = find_pillar_edit(request.config, observed, request.skip)
    if request.console or not edit or edit.layout != request.layout.name:
        return None
    return find_highstate(observed.toward(request.layout, request.skip), edit, request.config.skip)


def check_open_ports(cluster: Cluster) -> list[Finding]:
    """Return a warning if nodes have a link on a public network, and no firewall for its ports."""
    nodes = sorted(name for name, node in cluster.members.items() if node.has_open_ports)
    command = commands.salt(map(cluster.get_minion, nodes), APPLY_RULES) if nodes else ""
    return [found("firewall-missing", nodes=nodes, command=command)] if nodes else []
