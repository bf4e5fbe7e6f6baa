"""The evidence on which layout is active: the newest layout record, and the links that Corosync runs.

This module also gives the layouts their *base*, the configuration from which a failover derives a layout.
``position.py`` weighs the evidence.
"""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.backup_link import add_backup_links
from pve_corosync.cluster.layouts.base_layout import read_running_base, resolve_base
from pve_corosync.cluster.layouts.corrected_layouts import correct_layouts
from pve_corosync.cluster.layouts.effective_layout import adapt_layout
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.tools import datacenter


def rebase_layouts(layouts: Layouts, cluster: Cluster) -> Layouts:
    """Return the layouts with their base, the configuration from which a failover derives a layout.

    While a derived failover lasts, the base comes from its layout record. Otherwise it is the running
    configuration. Wrong addresses of the pillar are also replaced with the nodes' actual addresses.

    Layouts that already have a base are returned unchanged, because a run changes the running configuration.
    """
    if layouts.observed_base:
        return layouts
    layouts = correct_layouts(layouts, cluster)
    record = cluster.find_newest_note(layouts.home.cluster_name)
    if record and (record.base or record.list_avoided(layouts.home.networks)):
        # A record without a base is from an earlier release, which derived its failover from the pillar's
        # layout. That layout is then the base.
        recorded = layouts.with_base(resolve_base(record.base, layouts) if record.base else layouts.home)
        failover = _derive_recorded(record, recorded)
        if failover and runs_links_of(cluster, failover):
            return recorded
        if record.base and not any(runs_exactly(cluster, layout) for layout in layouts.values()):
            # The running links match no layout of the pillar, because a run has stopped halfway or the links
            # have drifted. So derive layouts from the links that ran before the failover, which the layout
            # record has as its ``base``.
            return recorded
    running = read_running_base(cluster, layouts)
    return layouts.with_base(resolve_base(running, layouts)) if running else layouts


def rebase_config(config: ClusterConfig, cluster: Cluster, anew: bool = False) -> ClusterConfig:
    """Return the configuration with the *base* of its layouts set by :func:`rebase_layouts`.

    The base is what a failover derives a layout from: the running links and primary network, or during a
    derived failover those that ran before it.

    :param anew: Whether to determine the base again, even if the layouts already have one.
    """
    layouts = config.layouts.with_base(None) if anew else config.layouts
    layouts = rebase_layouts(layouts, cluster)
    return replace(config, layouts=layouts, networks=layouts.home.networks)


def find_record(cluster: Cluster, layouts: Layouts) -> LayoutRecord | None:
    """Return the newest layout record of the reachable nodes, with its layout's present name."""
    record = cluster.find_newest_note(layouts.home.cluster_name)
    return record and replace(record, layout=name_recorded_layout(record, rebase_layouts(layouts, cluster)))


def name_recorded_layout(record: LayoutRecord, layouts: Layouts) -> str:
    """Return the name of a record's layout under the present pillar, which may have renamed networks.

    A layout that is not derived keeps its recorded name. If none of the networks that a derived layout avoids
    exists any more, the result is the name of the layout from which it was derived (the base). Otherwise it
    is derived again, and keeps its recorded name if that fails.
    """
    if not record.derived:
        return record.layout
    if not record.list_avoided(layouts.base.networks):
        return layouts.base.name
    layout = _derive_recorded(record, layouts)
    return layout.name if layout else record.layout


def _derive_recorded(record: LayoutRecord, layouts: Layouts) -> Layout | None:
    networks = layouts.base.networks
    avoided = record.list_avoided(networks)
    return layouts.derive(avoided, record.find_substitute(networks)) or layouts.derive(avoided, "")


def list_regained_networks(cluster: Cluster) -> list[str]:
    """Return the networks that the last run moved away from, and on which the target layout relies again.

    The target is ``cluster.layout``. It relies on the networks of its links and node names, and on the
    migration and replication networks that a failback puts back into datacenter.cfg.

    If the last run's layout is defined in the pillar and not derived, two kinds of network are omitted: those
    of the target's links that are marked ``optional``, and its primary network, which may be needed to end an
    outage. ``rules.entered_networks`` checks whether that network can take on its new use.
    """
    layout = cluster.layout
    record = cluster.find_newest_note(layout.cluster_name)
    # The nodes' layout record may already name the target, which is also the pillar's layout. Either a
    # failback has already changed the links, or the pillar's ``layout`` now names the failover's layout. In
    # both cases no link returns to a network, so only the networks to restore in datacenter.cfg are regained.
    if record and record.layout == layout.name and layout.name in (record.wanted, layout.home):
        return list_replaced_networks(cluster)
    if not record or (record.derived is False and record.layout == layout.name):
        return []
    needed = layout.used_networks.union(list_replaced_networks(cluster))
    names = [name for name in record.list_left(layout.networks) if name in needed]
    if record.derived is False:
        optional = {link.network for link in layout.links.values() if link.optional}
        names = [name for name in names if name != layout.primary and name not in optional]
    abandoned = set(layout.abandoned_addresses)
    return [name for name in names if abandoned.isdisjoint(layout.networks[name].values())]


def list_replaced_networks(cluster: Cluster) -> list[str]:
    """Return the migration and replication networks that a failback puts back into datacenter.cfg.

    Only the reports of nodes with quorum count.
    """
    layout = cluster.layout
    subnets = {
        subnet
        for node in cluster.members.values()
        for subnet in (node.replaced_subnets if node.quorate else ())
        if node.replaced_for.get(subnet, layout.home) == layout.home
        or datacenter.leads_to(subnet, layout.home_addresses)
    }
    return [
        name
        for name, addresses in cluster.layout.networks.items()
        if any(datacenter.leads_to(subnet, addresses.values()) for subnet in subnets)
    ]


def runs_links_of(cluster: Cluster, layout: Layout) -> bool:
    return match_links(cluster, layout) is not None


def match_links(cluster: Cluster, layout: Layout) -> Layout | None:
    """Return the layout if the Corosync daemons run its links; otherwise None.

    If the links match only after ``adapt_layout``, as when nodes do not answer, the adapted layout is
    returned. A backup link may run beside the layout's links.
    """
    if runs_exactly(cluster, layout):
        return layout
    adapted = adapt_layout(cluster, layout)
    return adapted if runs_exactly(cluster, add_backup_links(cluster, adapted)) else None


def runs_exactly(cluster: Cluster, layout: Layout) -> bool:
    """Return whether all running daemons have exactly the layout's link numbers and addresses.

    The result is False if no daemon runs. The addresses of a node that the layout lacks are ignored, because
    a separate rule reports that node.
    """
    running = [node.running.items() for node in cluster.answered.values() if node.runs]
    known = layout.nodes
    wanted = {n: link.addresses for n, link in layout.links.items()}
    return bool(running) and all(
        {n: {name: a for name, a in rows.items() if name in known} for n, rows in links} == wanted
        for links in running
    )
