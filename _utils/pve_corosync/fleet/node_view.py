"""The state of networks that have no Corosync link, from one node's own pings, without a master. Pure."""

from __future__ import annotations

from collections.abc import Callable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.node import Node
from pve_corosync.pillar.layout import Layout


def add_pings(facts: dict, layout: Layout, ping: Callable[[list], dict], with_spares: bool = False) -> dict:
    """Return a node's facts, plus pings on the networks that are in use but have no Corosync link.

    Such a network has other traffic, such as migration or storage, and no link shows whether it works.

    :param ping: The node's function ``corosync.ping``.
    :param with_spares: Also ping the unused networks without a link, to which a failover may lead. This
        happens only if a link is down, or if a network without a link is in use or was left by a failover.
    """
    view = _view_networks(facts, layout)
    unlinked = [name for name, usage in view.usage.items() if not usage.links]
    used = [name for name in unlinked if view.usage[name].is_used]
    has_link_down = not all(all(links.values()) for links in Node("", facts).links.values())
    is_in_doubt = used or has_link_down or not set(view.left).isdisjoint(unlinked)
    targets = reach.choose_ping_targets(view.cluster, unlinked if with_spares and is_in_doubt else used)
    return facts | {"pings": (facts.get("pings") or {}) | ping(targets)} if targets else facts


def list_paths(facts: dict, layout: Layout) -> list[tuple[str, str, bool]]:
    """Return ``(network, peer, is_up)`` for the networks that are in use but have no Corosync link.

    A path whose state is unknown is omitted.
    """
    view = _view_networks(facts, layout)
    paths = []
    for name, usage in view.usage.items():
        for peer in sorted(view.cluster.members.keys() - {facts["node"]}):
            state = view.state(name, (facts["node"], peer))
            if usage.is_used and not usage.links and state is not reach.NetworkState.UNKNOWN:
                paths.append((name, peer, state is reach.NetworkState.UP))
    return paths


def _view_networks(facts: dict, layout: Layout) -> reach.NetworkView:
    """Return the state of the networks between a node and the other members of its partition.

    Only this node's facts are known.
    """
    node = Node(facts["node"], facts)
    peers = [name for name, row in layout.nodes.items() if row.nodeid in node.members]
    cluster = Cluster({name: Node(name, {}) for name in peers} | {node.name: node})
    return reach.view_networks(cluster.toward(layout, layout.nodes.keys() - cluster.answered.keys()))
