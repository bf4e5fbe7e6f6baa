"""Warnings on a pillar that is valid, and would not help in an outage. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach, substitutes
from pve_corosync.commands import FAILOVER
from pve_corosync.findings import Finding, found
from pve_corosync.messages import join_pairs
from pve_corosync.pillar import link_options, lossy_links
from pve_corosync.pillar.layout import Layout
from pve_corosync.tools import datacenter


def check_pillar_fit(layouts: Mapping[str, Layout], cluster: Cluster) -> list[Finding]:
    """Return warnings on the parts of a valid pillar that would not help in an outage.

    :param cluster: The cluster, viewed against the pillar's layout, which must be active.
    """
    findings = [*_check_unlisted_networks(cluster), *_check_lossy_links(cluster.layout)]
    findings += _check_idle_networks(layouts, cluster)
    if FAILOVER in layouts and cluster.layout.name != FAILOVER:
        findings += _check_failover_layout(layouts[FAILOVER], cluster)
    return findings


def _check_idle_networks(layouts: Mapping[str, Layout], cluster: Cluster) -> Iterator[Finding]:
    """Yield a warning for each spare network that is down, if no layout names it and nothing uses it.

    This includes a network that the operator has retired, for as long as the pillar lists its addresses.
    """
    named = {network for layout in layouts.values() for network in layout.used_networks}
    view = reach.view_networks(cluster)
    for network in substitutes.list_spares(cluster):
        if network in view.cut and network not in named and not view.usage[network].is_used:
            between = join_pairs(view.cut[network], cluster.layout.nodes)
            yield found("network-unused", network=network, words={"between": between})


def _check_lossy_links(layout: Layout) -> Iterator[Finding]:
    """Yield warnings if ``leave_lossy_links`` is set, but cannot protect a link.

    Either a link's own ping options defeat the protection, or no link of the layout has a fallback link.
    """
    unprotected = lossy_links.list_unprotected(layout)
    for number in unprotected:
        link = layout.links[number]
        own = link_options.from_conf(lossy_links.select_timers(link.options))
        words = {"own": [f"{name}: {value}" for name, value in own.items()], "options": [*own]}
        yield found("link-unprotected", words=words, layout=layout.name, link=number, network=link.network)
    if layout.leaves_lossy_links and not unprotected and not lossy_links.list_yielding(layout):
        yield found("layout-no-fallback", layout=layout.name)


def _check_unlisted_networks(cluster: Cluster) -> Iterator[Finding]:
    """Yield a warning for each migration or replication subnet in datacenter.cfg that the pillar lacks.

    A failover can move migration and replication only off a network that the pillar lists.
    """
    unlisted: dict[str, dict[str, str]] = {}
    users = {}
    for name, node in cluster.members.items():
        listed = [row.get(name, "") for row in cluster.layout.networks.values()]
        for subnet, its_users in datacenter.data_networks(node.datacenter).items():
            own = [address for address in node.own if ip.is_in(address, subnet)]
            if own and not any(ip.is_in(address, subnet) for address in listed):
                unlisted.setdefault(subnet, {})[name] = own[0]
                users[subnet] = its_users
    for subnet, addresses in unlisted.items():
        words = {"users": users[subnet], "which": [f"{name} {at}" for name, at in addresses.items()]}
        yield found("network-unlisted", words=words, subnet=ip.network(subnet), addresses=addresses)


def _check_failover_layout(layout: Layout, cluster: Cluster) -> Iterator[Finding]:
    """Yield a warning if all links are on one network, and the usual failover layout depends on it.

    The layout depends on the network if it has no usable link elsewhere, or keeps the node names there. It
    also does if its links share that network's cards, although an independent spare network exists.
    """
    linked = {link.network for link in cluster.layout.links.values()}
    if len(linked) != 1:
        return
    (failed,) = linked
    data: dict[str, Any] = {"layout": layout.name, "network": failed}
    spares = [link.network for link in layout.links.values() if link.network != failed]
    usable = [name for name in spares if substitutes.can_replace(cluster, name, failed)]
    if not usable:
        yield found("layout-stale", **data)
    elif layout.primary == failed:
        yield found("layout-stale", "names", **data)
    elif all(substitutes.find_shared_cards(cluster, name, failed) for name in usable):
        best = substitutes.list_substitutes(cluster, failed)
        if best and not substitutes.find_shared_cards(cluster, best[0], failed):
            yield found("layout-stale", "cards", words={"spares": usable, "better": best[0]}, **data)
