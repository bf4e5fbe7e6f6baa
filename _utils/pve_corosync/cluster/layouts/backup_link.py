"""The backup link, which a planned change keeps until its end on the network that worked before. Pure.

corosync.conf marks the backup link with priority 0, which Corosync treats as the default of 1. So every
master and node recognizes the link without a stored record, even after an interrupted run. The pillar may
give an ordinary link that priority, too, and the layout record then tells the two apart.
``plan.backup_choice`` chooses the backup link.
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
    """Return the running backup links: those with priority 0 whose numbers the layout does not use.

    A link that has its priority 0 from the pillar, according to the layout record, is no backup link.
    """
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
    """Return whether a link with priority 0 is an ordinary link of the recorded layout.

    The recorded layout is the one that the last run reached, by the nodes' layout record. Priority 0 marks a
    backup link, but the pillar may give it to an ordinary link too. False means that the link is the backup
    link of a change to ``layout``.
    """
    record = cluster.find_newest_note(layout.cluster_name)
    if not record:
        return False
    is_unchanged = node.version == record.version
    if record.layout != layout.name:
        return is_unchanged
    # Priority 0 normally marks a backup link. The link is an ordinary one if the nodes' layout record lists
    # it in ``lowest``, the links to which the pillar gives priority 0. It is also ordinary if corosync.conf
    # is unchanged since a record that lacks the key ``finishing``. That key only dates the record here: one
    # without it is from a release before 0.7.0, which keeps no backup link.
    return number in (record.lowest or ()) or (is_unchanged and record.finishing is None)


def add_backup_links(cluster: Cluster, layout: Layout) -> Layout:
    """Return the layout, extended by the backup links that Corosync still runs."""
    return replace(layout, links=layout.links | find_backup_links(cluster, layout))
