"""The effective layout: a pillar's layout adapted to the actual cluster.

The pillar may list a node that has not joined yet, and may lack a node that has joined. The effective layout
covers the nodes of corosync.conf's nodelist. No node is removed to get a majority, and no node is added
without joining.

While a skipped node may be running Corosync, links that are down stay in place. The node can then rejoin over
these links when their network recovers. If their numbers or addresses changed, the node would stay cut off
for good.
"""

from __future__ import annotations

import itertools
from dataclasses import replace

from pve_corosync.addresses import canonical, family
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.derived_layouts import PRIORITY, demote_links, replace_priority
from pve_corosync.pillar.layout import Layout, Link, Member
from pve_corosync.pillar.link_options import MAX_LINK, rank_links


def adapt_layout(cluster: Cluster, layout: Layout) -> Layout:
    """Return a layout for the nodes of the nodelist, with the links that skipped nodes may still need."""
    # Members that the pillar lacks are added only if a node has lost quorum. Otherwise there is time to
    # correct the pillar, and a rule reports the missing members.
    is_urgent = any(node.lost_quorum for node in cluster.answered.values())
    return _keep_down_links(cluster, _relax_new_backups(cluster, match_nodelist(cluster, layout, is_urgent)))


# ---- nodes -------------------------------------------------------------------------------------------------


def find_not_joined(cluster: Cluster, layout: Layout) -> list[str]:
    """Return the nodes that are in the layout or have answered, but have not joined the cluster.

    Such a node is in no nodelist but its own, and so has no vote. Three other kinds of nodes are missing from
    the cluster's nodelist, but count as joined: a node that another node still lists (the nodelists
    conflict), a node that the cluster's nodelist has under another name, and a node that was dropped when
    that nodelist was cut down to one entry.
    """
    rows = cluster.nodelist
    if not rows:
        return []
    other_names = find_renamed(cluster, layout)
    return [
        name
        for name in dict.fromkeys([*layout.nodes, *cluster.answered])
        if name not in rows and name not in other_names and not is_listed(cluster, name)
    ]


def is_listed(cluster: Cluster, name: str) -> bool:
    """Return whether another node still lists the node ``name`` in its corosync.conf or running daemon.

    If the cluster's nodelist has only one entry, it is enough that ``name`` lists itself. The nodelist may
    have been cut down by hand to regain quorum, which does not mean that the dropped node has never joined.
    """
    listing_nodes = {node for node, other in cluster.nodes.items() if name in other.nodelist}
    for text in cluster.parsed:
        if name in text.names:
            listing_nodes |= {node for node, _ in text.places}
    return bool(listing_nodes - {name}) or (bool(listing_nodes) and len(cluster.nodelist) == 1)


def find_renamed(cluster: Cluster, layout: Layout) -> dict[str, str]:
    """Return ``{name in the layout: name in the nodelist}`` for the nodes whose names differ."""
    names = {}
    rows = cluster.nodelist
    for name in layout.nodes:
        if name in rows:
            continue
        addresses = {a[name] for a in layout.networks.values() if a.get(name)}
        reported_name = cluster.nodes[name].called if name in cluster.nodes else ""
        for other, row in rows.items():
            shared = addresses & set(map(canonical, row["addresses"].values()))
            if other not in layout.nodes and (shared or reported_name == other):
                names[name] = other
    return names


def find_unknown(cluster: Cluster, layout: Layout) -> list[str]:
    """Return the nodes of the nodelist that a layout lacks, without renamed ones."""
    known = {*layout.nodes, *find_renamed(cluster, layout).values()}
    return [name for name in cluster.nodelist if name and name not in known]


def match_nodelist(cluster: Cluster, layout: Layout, adds_unknown: bool) -> Layout:
    """Return the layout without the nodes that have not joined, plus the members that the pillar lacks.

    Added members are marked ``unknown``. They have no known minion, so ``Cluster`` skips them.

    :param adds_unknown: Whether to add the members that the pillar lacks.
    """
    unjoined = find_not_joined(cluster, layout)
    unlisted = find_unknown(cluster, layout) if adds_unknown else []
    if not unjoined and not unlisted:
        return layout
    nodes = {name: row for name, row in layout.nodes.items() if name not in unjoined}
    nodes |= {name: Member(cluster.nodelist[name]["nodeid"], name, unknown=True) for name in unlisted}

    def adapt_addresses(addresses: dict[str, str]) -> dict[str, str]:
        rows = {name: address for name, address in addresses.items() if name not in unjoined}
        added = {name: _find_address(cluster, name, rows) for name in unlisted}
        return rows | {name: address for name, address in added.items() if address}

    networks = {name: adapt_addresses(addresses) for name, addresses in layout.networks.items()}
    links = {n: replace(link, addresses=networks[link.network]) for n, link in layout.links.items()}
    if layout.device and layout.device.prefer in unjoined:
        layout = replace(layout, device=replace(layout.device, prefer=None))
    left_out = (*layout.unjoined, *(name for name in layout.nodes if name in unjoined))
    return replace(layout, nodes=nodes, networks=networks, links=links, unjoined=left_out)


def _find_address(cluster: Cluster, name: str, network: dict[str, str]) -> str:
    """Return the address on a network of a member that the pillar lacks, according to the nodelist.

    If no link is on that network, the nodelist has no such address. But a link there would need an address
    for every node. So another address of the node in the same IP family stands in, or "" if there is none.

    :param network: ``{node: address}`` of the other nodes on the network.
    """
    rows = cluster.nodelist
    by_link = cluster.nodelist[name]["addresses"]
    for number, address in sorted(by_link.items()):
        others = {other: row["addresses"].get(number, "") for other, row in rows.items() if other in network}
        if others and all(canonical(configured) == network[other] for other, configured in others.items()):
            return canonical(address)
    families = {family(address) for address in network.values()}
    own = [canonical(by_link[number]) for number in sorted(by_link)]
    return next((address for address in own if {family(address)} == families), "")


# ---- links -------------------------------------------------------------------------------------------------


def name_network(layout: Layout, addresses: dict[str, str]) -> str:
    """Return the name of the network with these addresses, or the addresses if the pillar names none."""
    names = [name for name, known in layout.networks.items() if addresses.items() <= known.items()]
    return min(names, default="/".join(addresses.values()))


def find_cut_off(cluster: Cluster, layout: Layout) -> list[str]:
    """Return the layout's skipped nodes that are cut off and may rejoin over the current links.

    The effective layout keeps the down links in place for these nodes. A node is included even if it reports
    a stopped Corosync: a run does not wait for a skipped node's response, so the run's plan and its checklist
    would otherwise keep different links, depending on whether the response has arrived.
    """
    skipped = [name for name in layout.nodes if name not in (*cluster.nodes, *cluster.reinstalled)]
    return [
        name
        for name in skipped
        if cluster.is_excluded(layout.nodes[name].nodeid)
        or not any(cluster.connected(name, peer) for peer in cluster.nodes)
    ]


def find_outdated(cluster: Cluster, text: str) -> tuple[list[str], list[str]]:
    """Return the skipped nodes that may lack the current corosync.conf, as ``(updatable, not updatable)``.

    A node can be updated if it responds under its own name, and its daemon or one of its files belongs to
    this cluster.

    :param cluster: The cluster with its layout.
    :param text: The corosync.conf that the other nodes have now.
    """
    outdated = [
        name
        for name in cluster.layout.nodes
        if name in cluster.skip
        and (name not in cluster.answered or _lacks_file(cluster.answered[name], text))
    ]
    wanted = cluster.layout.cluster_name
    updatable = [
        name
        for name in outdated
        if (node := cluster.answered.get(name)) and node.called in ("", name) and wanted in node.clusters
    ]
    return updatable, [name for name in outdated if name not in updatable]


def _lacks_file(node: Node, text: str) -> bool:
    return not node.fresh and node.copies["local"].raw != text


def keep_running_options(cluster: Cluster, layout: Layout) -> Layout:
    """Return the layout with the running link options and no totem settings, so that a run changes neither.

    :param layout: A result of :func:`adapt_layout`.
    """
    running = cluster.view.interfaces
    links = {n: replace(link, options=running.get(n, {}), kept=True) for n, link in layout.links.items()}
    return replace(layout, links=links, totem={}, leaves_lossy_links=False)


def _relax_new_backups(cluster: Cluster, layout: Layout) -> Layout:
    """Return the layout with its new links on the networks that it leaves made optional: they may be down.

    A link is new if no daemon uses its addresses. Such a link exists only to show when the network is
    repaired. A failover must not wait for the very network that it leaves.
    """
    running = [rows for node in cluster.nodes.values() for rows in node.running.values()]
    in_use = {address for rows in running for address in rows.values()}
    unlinked = set(layout.abandoned_addresses) - in_use
    if not running or not unlinked:
        return layout
    links = {
        number: replace(link, optional=True) if unlinked.issuperset(link.addresses.values()) else link
        for number, link in layout.links.items()
    }
    return replace(layout, links=links)


def _keep_down_links(cluster: Cluster, layout: Layout) -> Layout:
    """Return the layout with the links that are down left in place, while a skipped node may need them.

    If the running nodes have neither quorum nor a majority, the layout is returned unchanged. A plan then
    only adds links, until more nodes connect.
    """
    if all(link.kept for link in layout.links.values()):
        return layout
    running = [node for node in map(cluster.nodes.get, layout.nodes) if node and node.runs]
    votes = {name: cluster.votes().get(name, 1) for name in layout.nodes}
    has_majority = 2 * sum(votes[node.name] for node in running) > sum(votes.values())
    if not (has_majority or any(node.quorate for node in running)) or not find_cut_off(cluster, layout):
        return layout
    links: dict[int, Link] = {}
    for number, addresses in running[0].running.items():
        is_unanimous = all(node.running.get(number) == addresses for node in running)
        is_needed = _is_down(cluster, running, number) or _was_kept(layout, running[0], number)
        if is_unanimous and set(addresses) == set(layout.nodes) and is_needed:
            # If the layout already has this link as one that stays in place (``Link.kept``), reuse its
            # options. The planner calls ``adapt_layout`` again on an adapted layout. If that call took the
            # options from corosync.conf, which the run changes, the plan and the checklist could use
            # different layouts.
            known = layout.links.get(number)
            is_adapted = known and known.kept and known.addresses == addresses
            options = known.options if known and is_adapted else cluster.view.interfaces.get(number, {})
            options = lossy_links.remove_timers(options, lossy_links.get_own_options(layout, addresses))
            links[number] = Link(name_network(layout, addresses), addresses, options, kept=True)
    if not links:
        return layout
    down_addresses = [link.addresses for link in links.values()]
    other_links = {n: link for n, link in layout.links.items() if link.addresses not in down_addresses}
    used = {number: addresses for number, addresses in running[0].running.items() if number not in links}
    for number, link in other_links.items():
        same = [other for other, addresses in used.items() if addresses == link.addresses]
        free = [other for other in [number, *same, *range(MAX_LINK + 1)] if other not in links]
        if not free:
            return layout
        links[free[0]] = link
    return replace(layout, links=_rank_kept_last(layout, dict(sorted(links.items()))))


def _rank_kept_last(layout: Layout, links: dict[int, Link]) -> dict[int, Link]:
    """Return the links, with those that stay in place for a skipped node ranked last where necessary.

    That is necessary if the layout leaves the network of such a kept link. It is also necessary if a kept
    link occupies the number of the layout's preferred link, because the lowest number wins among equal
    priorities. The priorities follow from the layout alone, so they are the same before and after a run.
    """
    kept = {number: link for number, link in links.items() if link.kept}
    configured = {link.network: link.options for link in layout.links.values()}
    preferred = layout.ranked[0]
    is_displaced = preferred in kept and kept[preferred].network != layout.links[preferred].network
    is_left = any(link.network not in configured or layout.abandons(link) for link in kept.values())
    if not (is_left or is_displaced):
        return links
    for number, link in kept.items():
        kept[number] = replace_priority(link, configured.get(link.network, {}).get(PRIORITY))
    return demote_links(links | kept, {link.network for link in kept.values()})


def _was_kept(layout: Layout, node: Node, number: int) -> bool:
    """Return whether an earlier failover has kept this link in place, ranked below another link.

    The link's present state cannot show that, because a link that loses packets goes down and up.
    """
    addresses = node.running[number]
    wanted = [other for other, link in layout.links.items() if link.addresses == addresses]
    if not wanted or number in wanted or not {*addresses.values()} <= {*layout.abandoned_addresses}:
        return False
    preferred = rank_links({other: node.interfaces.get(other, {}) for other in node.running})[0]
    return node.running[preferred] != addresses


def _is_down(cluster: Cluster, running: list[Node], number: int) -> bool:
    """Return whether a link is down between any two nodes of ``running``, and not about to reconnect.

    If ``running`` has only one node, the link must be down toward all of that node's peers.
    """
    if len(running) == 1:
        return not any(links.get(number) for links in running[0].links.values())
    pairs = itertools.combinations([node.name for node in running], 2)
    down = (pair for pair in pairs if cluster.between(*pair).get(number) is False)
    return any(number not in cluster.list_counting(*pair) for pair in down)
