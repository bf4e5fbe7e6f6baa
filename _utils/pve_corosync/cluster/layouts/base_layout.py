"""The *base* of a failover: the configuration that ran before the failover. Pure.

The pillar may have edits that nobody has applied, so a failover does not derive its layout from the pillar.
While a failover lasts, the base comes from the layout record. Otherwise it is the running configuration.
Networks are identified by their addresses, and a network that the pillar lacks is given a name here.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Collection
from dataclasses import replace

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.conf_copies import View
from pve_corosync.cluster.layouts.layout_record import StoredBase, StoredLink, StoredNetwork
from pve_corosync.cluster.networks import quality
from pve_corosync.conf.links import PRECISION, has_options
from pve_corosync.pillar import link_options, lossy_links
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout, Link

#: ``{node: address}``
Addresses = dict[str, str]


def resolve_base(stored: StoredBase, layouts: Layouts) -> Layout:
    """Convert a stored base to a layout, with the pillar's nodes and network names.

    A base is the configuration that ran before a failover, in the form in which the layout record stores it.
    If the result equals the pillar's layout from which the base came, that layout itself is returned.
    """
    defined = layouts.get(stored["layout"], layouts.home)
    networks = dict(defined.networks)
    links = {}
    for row in stored["links"]:
        network = _add_network(networks, row, defined)
        links[row["number"]] = Link(network, networks[network], row["options"], row["optional"])
    base = replace(
        defined,
        links=links,
        primary=_add_network(networks, stored["primary"], defined),
        networks=networks,
        totem=stored["totem"],
        abandoned_addresses=stored["abandoned"],
        leaves_lossy_links=bool(stored.get("leaves_lossy_links")),
    )
    return defined if base == defined else base


def read_running_base(cluster: Cluster, layouts: Layouts) -> StoredBase | None:
    """Return the running configuration as a *base*, from which a failover derives its layout.

    The base is named after the layout from which it came, and any difference from that layout is an edit of
    the pillar (``Layouts.is_edited``). If the nodes' record names a layout, it is that one or the pillar's
    layout. A third layout with the same links proves nothing: ``degraded`` often has the links that
    ``nominal`` had before its edit.

    The result is None if the configuration is unknown, or no layout could describe it.
    """
    view = _find_shared_view(cluster)
    running = _read_links(cluster, view, layouts.home.nodes)
    if 0 not in running or view.cluster_name != layouts.home.cluster_name:
        return None
    record = cluster.find_newest_note(layouts.home.cluster_name)
    reached = layouts.get(record.layout) if record else None
    recorded = reached if record and reached and record.wanted == layouts.wanted else layouts.home
    candidates = [recorded, layouts.home, *([reached] if reached else layouts.values())]
    defined = next((layout for layout in candidates if _has_links(layout, running)), recorded)
    failed = _list_failed(cluster, running) if defined.leaves_lossy_links else ()
    return {
        "layout": defined.name,
        "links": [_describe_link(number, running[number], view, defined, layouts) for number in running],
        "primary": read_primary(cluster, defined),
        "totem": {key: view.totem.get(key) for key in defined.totem},
        "abandoned": defined.abandoned_addresses if defined is recorded else [],
        "leaves_lossy_links": is_leaving_lossy_links(view, running, defined, failed),
    }


def _list_failed(cluster: Cluster, running: dict[int, Addresses]) -> set[int]:
    """Return the numbers of the links that are down or unstable between any two nodes that answer."""
    failed = set()
    for number, addresses in running.items():
        for pair in itertools.combinations(addresses.keys() & cluster.answered.keys(), 2):
            measured = quality.measure_path(cluster, {name: addresses[name] for name in pair})
            if cluster.between(*pair).get(number) is False or (measured and measured.is_unstable):
                failed.add(number)
    return failed


def is_leaving_lossy_links(
    view: View, running: dict[int, Addresses], defined: Layout, failed: Collection[int] = ()
) -> bool:
    """Return whether the running configuration has ``leave_lossy_links`` in effect.

    The strict ping settings on a link show that. If the layout would give these settings to no link, the
    pillar's value decides.

    :param defined: The pillar's layout that the running links belong to.
    :param failed: The links that do not work now, and so cannot serve as a fallback link.
    """
    has_timers = any(
        lossy_links.has_timers(
            read_link_options(view, number), lossy_links.get_own_options(defined, addresses)
        )
        for number, addresses in running.items()
    )
    return has_timers or (defined.leaves_lossy_links and not lossy_links.list_yielding(defined, failed))


def read_link_options(view: View, number: int) -> dict[str, str]:
    """Return the options of a link in corosync.conf, as far as the pillar can express them."""
    options = view.interfaces.get(number, {})
    return {key: value for key, value in options.items() if key in link_options.PILLAR_NAMES}


def read_own_options(view: View, number: int, addresses: Addresses, defined: Layout) -> dict[str, str]:
    """Return a link's options in corosync.conf, without the strict ping settings of ``leave_lossy_links``."""
    own = lossy_links.get_own_options(defined, addresses)
    return lossy_links.remove_timers(read_link_options(view, number), own)


def find_free_name(stem: str, taken: Collection[str]) -> str:
    names = itertools.chain([stem], (f"{stem}{number}" for number in itertools.count(2)))
    return next(name for name in names if name not in taken)


def _find_shared_view(cluster: Cluster) -> View:
    """Return the corosync.conf that the daemons run, without links that a failover has added on some nodes.

    Such links are only in local files. The copy in ``/etc/pve`` cannot change without quorum, so even nodes
    that do not reach each other agree on that copy.
    """
    if not cluster.base:
        return View()
    files = [text for text in cluster.parsed if any(kind == "cluster_file" for _node, kind in text.places)]
    shared = max(files, key=lambda text: text.version, default=cluster.base)
    has_fewer_links = all(cluster.base.links.get(number) == row for number, row in shared.links.items())
    return shared.view if has_fewer_links and shared.version < cluster.base.version else cluster.base.view


def _read_links(cluster: Cluster, view: View, nodes: Collection[str]) -> dict[int, Addresses]:
    """Return ``{link: {node: address}}`` of a corosync.conf, for the given nodes of the pillar.

    A temporary link that has the addresses of another link is omitted. The result is empty if no daemon runs,
    or if a link lacks an IP address for one of the nodes.
    """
    reader = next((node for node in cluster.answered.values() if node.runs), None)
    if not reader:
        return {}
    rows = {row["name"]: row for row in view.nodes if row["name"] in nodes}
    links: dict[int, Addresses] = {}
    for number, addresses in sorted(reader.resolve_links(rows.items()).items()):
        if addresses.keys() != rows.keys() or not all(map(ip.parse, addresses.values())):
            return {}
        if addresses not in links.values():
            links[number] = addresses
    return links


def _has_links(layout: Layout, running: dict[int, Addresses]) -> bool:
    return layout.links.keys() == running.keys() and all(
        _is_same(link.addresses, running[number]) for number, link in layout.links.items()
    )


def _describe_link(
    number: int, addresses: Addresses, view: View, defined: Layout, layouts: Layouts
) -> StoredLink:
    """Return a running link as part of the configuration from which a failover derives its layout.

    The options omit the strict ping settings, and any ``fast_ping`` settings that an unfinished run has left
    on the link. A run gives these to its temporary links, so that they connect sooner.
    """
    options = read_own_options(view, number, addresses, defined)
    same = next((link for link in defined.links.values() if _is_same(link.addresses, addresses)), None)
    fast = link_options.to_conf(layouts.fast_ping)
    if same and has_options(options, same):
        options = same.options
    else:
        if fast and fast.items() <= options.items():
            options = {key: value for key, value in options.items() if key not in fast}
            options |= {key: value for key, value in (same.options if same else {}).items() if key in fast}
        options = dict(sorted(options.items() - PRECISION.items()))
    return {
        "number": number,
        "network": defined.links[number].network if number in defined.links else f"link{number}",
        "addresses": addresses,
        "options": options,
        "optional": bool(same and same.optional),
    }


def read_primary(cluster: Cluster, defined: Layout) -> StoredNetwork:
    """Return the network to which the node names resolve now.

    The primary network of ``defined`` is returned if any node's name is on it, or if the names give no usable
    network.
    """
    nodes = [node for name, node in sorted(cluster.answered.items()) if name in defined.nodes and node.runs]
    counts = collections.Counter[str]()  # how many nodes have their name on each network
    for node in nodes:
        name_addresses = (node.published.get(node.name), *node.resolved(node.name)[:1])
        for network, addresses in sorted(defined.networks.items()):
            if addresses.keys() == defined.nodes.keys() and addresses[node.name] in name_addresses:
                counts[network] += 1
    if nodes and not counts:
        hosts = {name: rows[0] for name in defined.nodes if (rows := nodes[0].resolved(name))}
        if len(hosts) >= len(nodes[0].nodelist) and all(hosts.get(node.name) in node.own for node in nodes):
            return {"network": defined.primary, "addresses": hosts}
    network = counts.most_common(1)[0][0] if counts and defined.primary not in counts else defined.primary
    return {"network": network, "addresses": defined.networks[network]}


def _is_same(known: Addresses, addresses: Addresses) -> bool:
    return addresses.items() <= known.items()


def _add_network(networks: dict[str, Addresses], stored: StoredNetwork, defined: Layout) -> str:
    """Return the name in ``networks`` of the network with the stored addresses; add it if it is missing."""
    name = stored["network"]
    addresses = {node: address for node, address in stored["addresses"].items() if node in defined.nodes}
    for candidate in [name, *sorted(networks)]:
        known = networks.get(candidate, {})
        if known.keys() == defined.nodes.keys() and _is_same(known, addresses):
            return candidate
    # Every node needs an address on the added network, even a node that has not joined yet. So fill the gaps
    # from the pillar's network of the same name, or else from its primary network.
    filled = defined.primary_addresses | networks.get(name, {}) | addresses
    name = find_free_name(f"old-{name}" if name in networks else name, networks)
    networks[name] = filled
    return name
