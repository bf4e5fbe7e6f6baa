"""The backup link: a link on the network that worked before a planned change, kept until its end. Pure.

corosync.conf marks it with priority 0, which Corosync treats as the default of 1. So every master and node
recognizes it without a record, also after an interrupted run. ``plan.backup_choice`` chooses it.
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.base_layout import read_link_options
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.effective_layout import name_network
from pve_corosync.pillar.layout import Layout, Link
from pve_corosync.pillar.link_options import to_conf

MARK = to_conf({"priority": 0})


def find_backup_links(cluster: Cluster, layout: Layout) -> dict[int, Link]:
    """Return the marked links that a daemon runs on numbers that a layout does not use."""
    links = {}
    for node in cluster.nodes.values():
        for number in node.running.keys() - layout.links.keys():
            options = read_link_options(cluster.view, number)
            if MARK.items() <= options.items():
                addresses = node.running[number]
                links[number] = Link(name_network(layout, addresses), addresses, options, optional=True)
    return links


def add_backup_links(cluster: Cluster, layout: Layout) -> Layout:
    """Return a layout with the backup links that still run."""
    return replace(layout, links=layout.links | find_backup_links(cluster, layout))
