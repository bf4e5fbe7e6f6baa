"""Diagnosis of problems with the node names during a failover. Pure.

Another program can rewrite ``/etc/hosts``, and so undo the move of the names. It can also rewrite cluster.fw.
Without the failover's entries there, Proxmox VE's firewall opens SSH and the web interface to the whole
subnet of the names' new addresses, which on a public network includes strangers.
"""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis.diagnosis import Command, Conclusion, Diagnosis
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout


def diagnose_rewritten_hosts(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose nodes on which another program has pointed the names away from the failover's network."""
    record = diagnosis.position.record
    if not record or (record.layout == diagnosis.wanted and record.layout != commands.FAILOVER):
        return None  # the nodes' layout record shows no failover
    if record.layout not in diagnosis.active_layouts or diagnosis.unreachable:
        return None
    layout = diagnosis.layouts[record.layout]
    members = diagnosis.topology.cluster.members  # no run changes a skipped node
    nodes = [name for name, node in members.items() if _is_rewritten(node, layout, record.since)]
    has_missed_it = any(node.version < record.version for node in diagnosis.nodes.values())
    if not nodes or has_missed_it or not diagnosis.networks.is_up(layout.primary):
        return None
    text = diagnosis.format_message("hosts-rewritten", nodes=nodes, network=layout.primary)
    command = Command(commands.command("move_primary", layout.name, diagnosis.skip))
    if diagnosis.on_node:
        command = diagnosis.layout_command(layout.name)
    return Conclusion("wrong", text, command, [format_message("hosts-rewritten/cause")])


def _is_rewritten(node: Node, layout: Layout, since: float) -> bool:
    """Return whether a node's own name resolved to the layout's address, and no longer does.

    Until its next start, pmxcfs still publishes the layout's address. After a reboot, the only evidence is
    that ``/etc/hosts`` was modified after the failover.

    :param since: The time of the failover, in seconds since the epoch.
    """
    wanted = layout.primary_addresses.get(node.name)
    if not node.names or node.resolved(node.name)[:1] == [wanted]:
        return False
    return node.published.get(node.name) == wanted or (node.hosts_changed or 0) > since


def diagnose_rewritten_firewall(diagnosis: Diagnosis) -> Conclusion | None:
    """Diagnose a cluster.fw from which another program has deleted the entries for the moved names."""
    nodes = [name for name, node in diagnosis.nodes.items() if node.lacks_access_entries and node.writable]
    if not nodes:
        return None
    command = diagnosis.node_command(nodes, "pve_firewall.restore_access")
    notes = [format_message("firewall-rewritten/cause")]
    return diagnosis.conclude("wrong", "firewall-rewritten", command, notes)


def check_open_subnets(cluster: Cluster, layouts: dict[str, Layout], wanted: str) -> list[Finding]:
    """Return a finding if a subnet has access through Proxmox VE's firewall because of a failover.

    The firewall accepts SSH and the web interface from the subnet of the node names. So moving the names can
    open their new subnet. A failover normally prevents that, and its entries are restored if they get lost.
    That is not possible if release 0.16.0 or an earlier one made the failover.
    """
    usual = layouts[wanted].primary_addresses
    subnets = set()
    for name, node in cluster.answered.items():
        has_moved_name = node.published.get(name) != usual.get(name)
        is_away = node.reached and node.reached.layout != wanted and has_moved_name
        if node.open_subnet and not node.lacks_access_entries and (is_away or wanted == commands.FAILOVER):
            subnets.add(node.open_subnet)
    return [found("firewall-opened", subnets=sorted(subnets))] if subnets else []
