"""The networks without a link, as one node sees them when no master directs its pings. Pure."""

from __future__ import annotations

from collections.abc import Callable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.node import Node
from pve_corosync.pillar.layout import Layout


def add_pings(facts: dict, layout: Layout, ping: Callable[[list], dict], with_spares: bool = False) -> dict:
    """Return a node's facts with the pings on the networks that are in use and have no link.

    :param ping: ``corosync.ping`` of that node.
    :param with_spares: if anything is in doubt, add the other networks, to which a failover may lead.
    """
    view = _view_networks(facts, layout)
    unlinked = [name for name, usage in view.usage.items() if not usage.links]
    used = [name for name in unlinked if view.usage[name].is_used]
    has_link_down = not all(all(links.values()) for links in Node("", facts).links.values())
    is_in_doubt = used or has_link_down or not set(view.left).isdisjoint(unlinked)
    targets = reach.choose_ping_targets(view.cluster, unlinked if with_spares and is_in_doubt else used)
    return facts | {"pings": (facts.get("pings") or {}) | ping(targets)} if targets else facts


def list_paths(facts: dict, layout: Layout) -> list[tuple[str, str, bool]]:
    """Return network, peer and whether it is up, for what is known of the networks in use without a link."""
    view = _view_networks(facts, layout)
    paths = []
    for name, usage in view.usage.items():
        for peer in sorted(view.cluster.members.keys() - {facts["node"]}):
            state = view.state(name, (facts["node"], peer))
            if usage.is_used and not usage.links and state is not reach.NetworkState.UNKNOWN:
                paths.append((name, peer, state is reach.NetworkState.UP))
    return paths


def _view_networks(facts: dict, layout: Layout) -> reach.NetworkView:
    """Return the view between a node and the other members of its partition, which report nothing."""
    node = Node(facts["node"], facts)
    peers = [name for name, row in layout.nodes.items() if row.nodeid in node.members]
    cluster = Cluster({name: Node(name, {}) for name in peers} | {node.name: node})
    return reach.view_networks(cluster.toward(layout, layout.nodes.keys() - cluster.answered.keys()))
