"""The active layout: which of the pillar's layouts the daemons run."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.effective_layout import adapt_layout
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout


def find_active_layouts(cluster: Cluster, layouts: dict[str, Layout]) -> list[str]:
    """Return the layouts whose links and addresses all running daemons have now; if none is, those that
    they have as far as nodes that do not answer allow.

    A derived layout can have the links of the pillar's. It is active only if the nodes have noted it, and
    is then the only one.
    """
    if isinstance(layouts, derived_layouts.Layouts):
        note = cluster.find_newest_note(layouts[layouts.base].cluster_name)
        is_derived = note and note.layout not in layouts and layouts.has(note.layout)
        if note and is_derived and runs_links_of(cluster, layouts[note.layout]):
            return [note.layout]
    exact = [name for name, layout in layouts.items() if _runs_exactly(cluster, layout)]
    return exact or [name for name, layout in layouts.items() if runs_links_of(cluster, layout)]


def is_active(cluster: Cluster, layout: Layout) -> bool:
    """Return whether the daemons run the links of a layout, and no derived layout replaces it."""
    note = cluster.find_newest_note(layout.cluster_name)
    noted = note.layout if note else ""
    needs_note = layout.avoids or derived_layouts.parse_avoided(noted, layout.networks)
    return (noted == layout.name or not needs_note) and runs_links_of(cluster, layout)


def list_regained_networks(cluster: Cluster) -> list[str]:
    """Return the networks that the noted derived layout avoids, and that this layout uses again."""
    layout = cluster.layout
    note = cluster.find_newest_note(layout.cluster_name)
    avoided = derived_layouts.parse_avoided(note.layout if note else "", layout.networks)
    return [
        name for name in avoided if set(layout.abandoned_addresses).isdisjoint(layout.networks[name].values())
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
