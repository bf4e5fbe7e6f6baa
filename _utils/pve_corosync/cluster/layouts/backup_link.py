"""The backup link: a link on the network that worked before a planned change, kept until its end. Pure.

corosync.conf marks it with priority 0, which Corosync treats as the default of 1. So every master and node
recognizes it without a record, also after an interrupted run. ``plan.backup_choice`` chooses it.
A pillar may give a link that priority, too; the layout record then tells the two apart.
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.base_layout import read_link_options
from pve_corosync.cluster.layouts.effective_layout import name_network
from pve_corosync.cluster.layouts.layout_record import BACKUP_MARK
from pve_corosync.cluster.node import Node
from pve_corosync.pillar.layout import Layout, Link


def find_backup_links(cluster: Cluster, layout: Layout) -> dict[int, Link]:
    """Return the marked links that a daemon runs on numbers that a layout does not use."""
    links = {}
    for node in cluster.nodes.values():
        for number in node.running.keys() - layout.links.keys():
            options = read_link_options(cluster.view, number)
            is_marked = BACKUP_MARK.items() <= options.items()
            if is_marked and not _is_from_pillar(cluster, layout, node, number):
                addresses = node.running[number]
                network = name_network(layout, addresses)
                links[number] = Link(network, addresses, options, optional=True, is_backup=True)
    return links


def _is_from_pillar(cluster: Cluster, layout: Layout, node: Node, number: int) -> bool:
    """Return whether a marked link belongs to the recorded layout, and not to a change to this one."""
    record = cluster.find_newest_note(layout.cluster_name)
    if not record:
        return False
    is_unchanged = node.version == record.version
    if record.layout != layout.name:
        return is_unchanged
    # releases before 0.7.0 record no ``finishing``, and keep no backup link
    return number in (record.lowest or ()) or (is_unchanged and record.finishing is None)


def add_backup_links(cluster: Cluster, layout: Layout) -> Layout:
    """Return a layout with the backup links that still run."""
    return replace(layout, links=layout.links | find_backup_links(cluster, layout))
