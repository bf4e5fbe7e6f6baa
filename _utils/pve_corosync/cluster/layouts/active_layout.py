"""The layouts on their observed base, the newest record, and whose links run. ``position`` weighs these."""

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
    """Return the layouts with the base for derived ones: the recorded failover's, or else what runs.

    Layouts that have a base keep it, because a run changes what runs. Any others also get the nodes'
    addresses in place of wrong ones.
    """
    if layouts.observed_base:
        return layouts
    layouts = correct_layouts(layouts, cluster)
    record = cluster.find_newest_note(layouts.home.cluster_name)
    if record and (record.base or record.list_avoided(layouts.home.networks)):
        # an earlier release derived its failover from the pillar
        recorded = layouts.with_base(resolve_base(record.base, layouts) if record.base else layouts.home)
        failover = _derive_recorded(record, recorded)
        if failover and runs_links_of(cluster, failover):
            return recorded
        if record.base and not any(runs_exactly(cluster, layout) for layout in layouts.values()):
            return recorded  # a run has stopped halfway, or the links have drifted
    running = read_running_base(cluster, layouts)
    return layouts.with_base(resolve_base(running, layouts)) if running else layouts


def rebase_config(config: ClusterConfig, cluster: Cluster, anew: bool = False) -> ClusterConfig:
    """Return a configuration with the result of :func:`rebase_layouts`.

    :param anew: replace a base that it has.
    """
    layouts = config.layouts.with_base(None) if anew else config.layouts
    layouts = rebase_layouts(layouts, cluster)
    return replace(config, layouts=layouts, networks=layouts.home.networks)


def find_record(cluster: Cluster, layouts: Layouts) -> LayoutRecord | None:
    """Return the newest layout record of the reachable nodes, with its layout's present name."""
    record = cluster.find_newest_note(layouts.home.cluster_name)
    return record and replace(record, layout=name_recorded_layout(record, rebase_layouts(layouts, cluster)))


def name_recorded_layout(record: LayoutRecord, layouts: Layouts) -> str:
    """Return the name that a record's layout has in the present pillar; the recorded one if it has none."""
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
    """Return the networks that the recorded layout left, and that this layout relies on again.

    A layout relies on the networks of its links and names, and on those that it restores in datacenter.cfg.
    After a layout that the pillar defines, these exclude optional links, and the primary network: a rescue
    may need it, so ``rules.entered_networks`` judges it by its role.
    """
    layout = cluster.layout
    record = cluster.find_newest_note(layout.cluster_name)
    # a failback has reached the links, or the pillar now wants the layout of the failover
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
    """Return the networks that the failback puts back into datacenter.cfg, by the nodes with quorum."""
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
    """Return a layout if the daemons run its links, adapted if nodes that do not answer require that.

    A backup link may run beside them.
    """
    if runs_exactly(cluster, layout):
        return layout
    adapted = adapt_layout(cluster, layout)
    return adapted if runs_exactly(cluster, add_backup_links(cluster, adapted)) else None


def runs_exactly(cluster: Cluster, layout: Layout) -> bool:
    """Return whether the daemons run exactly these links. A node that the layout lacks is left to a rule."""
    running = [node.running.items() for node in cluster.answered.values() if node.runs]
    known = layout.nodes
    wanted = {n: link.addresses for n, link in layout.links.items()}
    return bool(running) and all(
        {n: {name: a for name, a in rows.items() if name in known} for n, rows in links} == wanted
        for links in running
    )
