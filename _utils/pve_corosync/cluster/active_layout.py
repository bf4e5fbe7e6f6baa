"""The active layout: which of the pillar's layouts the daemons run."""

from __future__ import annotations

from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.effective_layout import adapt_layout
from pve_corosync.cluster.layout_record import LayoutRecord
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.tools import datacenter


def find_record(cluster: Cluster, layouts: derived_layouts.Layouts) -> LayoutRecord | None:
    """Return the newest layout record of the reachable nodes, with its layout's present name."""
    base = layouts[layouts.base]
    record = cluster.find_newest_note(base.cluster_name)
    return record and replace(record, layout=record.name_layout(base))


def find_active_layouts(cluster: Cluster, layouts: dict[str, Layout]) -> list[str]:
    """Return the layouts whose links and addresses all running daemons have now; if none is, those that
    they have as far as nodes that do not answer allow.

    A derived layout can have the links of the pillar's. It is active only if the nodes have noted it, and
    is then the only one. After a failover that kept its links, the pillar's layout is not active.
    """
    if isinstance(layouts, derived_layouts.Layouts):
        record = find_record(cluster, layouts)
        is_derived = record and record.layout not in layouts and layouts.has(record.layout)
        if record and is_derived and runs_links_of(cluster, layouts[record.layout]):
            return [record.layout]
        layouts = {name: row for name, row in layouts.items() if not _has_left(cluster, record, row)}
    exact = [name for name, layout in layouts.items() if _runs_exactly(cluster, layout)]
    return exact or [name for name, layout in layouts.items() if runs_links_of(cluster, layout)]


def is_active(cluster: Cluster, layout: Layout) -> bool:
    """Return whether the daemons run the links of a layout, and no derived layout replaces it."""
    record = cluster.find_newest_note(layout.cluster_name)
    if not record:
        return not layout.avoids and runs_links_of(cluster, layout)
    is_recorded = record.can_describe(layout) and not _has_left(cluster, record, layout)
    return is_recorded and runs_links_of(cluster, layout)


def _has_left(cluster: Cluster, record: LayoutRecord | None, layout: Layout) -> bool:
    """Return whether the last change of the links was a failover away from this layout.

    Without some node, a failover keeps the links that it can, and may move only the names or migration.
    """
    if not record or record.derived is not False:
        return False
    if record.wanted != layout.name or record.layout == layout.name:
        return False
    return all(node.version == record.version for node in cluster.answered.values() if node.runs)


def list_regained_networks(cluster: Cluster) -> list[str]:
    """Return the networks that the recorded layout left, and that this layout relies on again.

    After a layout that the pillar defines, the planner alone judges the primary network and optional links.
    """
    layout = cluster.layout
    record = cluster.find_newest_note(layout.cluster_name)
    if record and record.layout == record.wanted == layout.name:  # a failback has reached the links
        return list_replaced_networks(cluster)
    if not record or (record.derived is False and record.layout == layout.name):
        return []
    names = record.list_left(layout.networks)
    if record.derived is False:
        optional = {link.network for link in layout.links.values() if link.optional}
        names = [name for name in names if name != layout.primary and name not in optional]
    abandoned = set(layout.abandoned_addresses)
    return [name for name in names if abandoned.isdisjoint(layout.networks[name].values())]


def list_replaced_networks(cluster: Cluster) -> list[str]:
    """Return the networks that a failover has taken out of datacenter.cfg, by the nodes with quorum."""
    subnets = {
        subnet for node in cluster.members.values() if node.quorate for subnet in node.replaced_subnets
    }
    return [
        name
        for name, addresses in cluster.layout.networks.items()
        if any(datacenter.leads_to(subnet, addresses.values()) for subnet in subnets)
    ]


def runs_links_of(cluster: Cluster, layout: Layout) -> bool:
    """Return whether the daemons run the links of a layout, as far as nodes that do not answer allow."""
    return _runs_exactly(cluster, layout) or _runs_exactly(cluster, adapt_layout(cluster, layout))


def _runs_exactly(cluster: Cluster, layout: Layout) -> bool:
    """Return whether the daemons run exactly these links. A node that the layout lacks is left to a rule."""
    running = [node.running.items() for node in cluster.answered.values() if node.runs]
    known = layout.nodes
    wanted = {n: link.addresses for n, link in layout.links.items()}
    return bool(running) and all(
        {n: {name: a for name, a in rows.items() if name in known} for n, rows in links} == wanted
        for links in running
    )
