"""Plans the pillar keys for the recommended protection: a second link, ``leave_lossy_links`` and the watch.

Findings explain the choice of the network, and what the cluster's networks cannot protect against. Pure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.boot_addresses import ELSEWHERE
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import paths, reach, substitutes
from pve_corosync.cluster.networks.network_usage import find_usage
from pve_corosync.cluster.node import TUNNELS
from pve_corosync.commands import FAILOVER
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options, lossy_links
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.pillar.layout import Link, rank_layout_links
from pve_corosync.rules import all_rules, totem
from pve_corosync.rules import links as link_rules


@dataclass
class ProtectionPlan:
    """The pillar keys that add a second link, ``leave_lossy_links`` and the watch, with explaining findings.

    ``keys`` is to be merged into the pillar below ``corosync``.
    """

    keys: dict[str, Any] = field(default_factory=dict)
    findings: list[Finding] = field(default_factory=list)


def plan_protection(config: ClusterConfig, cluster: Cluster) -> ProtectionPlan:
    """Plan a second link, ``leave_lossy_links`` and an armed watch for a cluster's normal layout.

    The plan has keys only for the parts that the pillar lacks, and that the networks allow. It may also
    renumber the links of the failover layout to match the normal layout.
    """
    plan = ProtectionPlan()
    layout = cluster.layout
    links = {number: layout.links[number] for number in layout.ranked}
    first = next(iter(links.values())).network
    independent = list_second_links(cluster)
    if spares := independent or list_second_links(cluster, may_share_cards=True):
        number = find_free_number(cluster)
        links[number] = Link(spares[0], layout.networks[spares[0]])
        plan.keys["layouts"] = {layout.name: {"links": {number: {"network": spares[0]}}}}
        plan.findings += _explain_choice(cluster, first, spares, bool(independent))
    others = [link.network for link in links.values()][1:]
    if not others:
        case = "unencrypted" if _list_suitable_networks(cluster, may_share_cards=True) else ""
        plan.findings.append(found("protect-no-network", case, network=first))
    elif all(substitutes.find_shared_cards(cluster, other, first) for other in others):
        plan.findings.append(found("protect-no-network", "cards", network=first))
    if others and not layout.leaves_lossy_links:
        plan.keys[lossy_links.KEY] = True
    if not (config.watch and config.watch.failover):
        plan.keys["watch"] = {"failover": "auto"}
    if plan.keys and others and FAILOVER in config.layouts and layout.name != FAILOVER:
        if aligned := _align_links(config.layouts[FAILOVER].links, links):
            plan.keys.setdefault("layouts", {})[FAILOVER] = {"links": aligned}
    plan.findings += _check_master(cluster, first, bool(others))
    return plan


def check_preferred_link(config: ClusterConfig, cluster: Cluster) -> Iterator[Finding]:
    """Yield a warning if the normal layout prefers a public link to a private one."""
    links = cluster.layout.links
    ranks = cluster.layout.ranked
    number = next((number for number in ranks if not _is_public(cluster, links[number].network)), ranks[0])
    if number == ranks[0]:
        return
    private = links[number].network
    other = config.layouts.get(FAILOVER, cluster.layout)
    is_reverse = other.preferred.network == other.primary == private
    words = {"layout": cluster.layout.name, "failover": FAILOVER}
    public = links[ranks[0]].network
    case = "swap" if is_reverse else ""
    yield found("adopt-public", case, words=words, network=public, private=private, link=number)


def _align_links(failover: dict[int, Link], normal: dict[int, Link]) -> dict[int, dict[str, Any]]:
    """Return the links of the failover layout in pillar form, renumbered to match the normal layout.

    A link whose number differs between the layouts is replaced at the failover and again at the failback,
    although it may be the only link that works. So each network keeps its number from the normal layout, and
    priorities express the failover's order of preference. A normal link that the failover layout lacks is
    added. The result is ``{}`` if the numbers match already, or if they are the only sign of which network
    the failover leaves.
    """
    numbers = {link.network: number for number, link in normal.items()}
    if all(numbers.get(link.network, number) == number for number, link in failover.items()):
        return {}
    preferred = {failover[number].network: failover[number] for number in rank_layout_links(failover)}
    order = [*(preferred | numbers)]
    first = normal[rank_layout_links(normal)[0]].network
    if first == order[0] != normal[min(normal)].network:
        # Both layouts prefer the same network, so the priorities do not show which network the failover
        # leaves. Only the differing link numbers can show that, and renumbering would erase the difference.
        return {}
    if first not in [*preferred][:-1]:
        # The failover layout lacks the normal layout's preferred network, or gives it the lowest rank. So the
        # failover is meant to leave that network. Put it last, so that no added link ranks below it.
        order.sort(key=lambda name: name == first)
    links = {}
    for rank, name in enumerate(order):
        lowest_free = min({*range(len(order) + len(normal))} - {*numbers.values()})
        number = numbers.setdefault(name, lowest_free)
        link = preferred.get(name) or normal[number]
        normal_options = link_options.from_conf(normal[number].options) if number in normal else {}
        # A key with the value None is left out of the pillar.
        options = link_options.from_conf(link.options)
        options["optional"] = True if link.optional else None
        options["port"] = normal_options.get("port")
        options["priority"] = None if name == order[-1] else len(order) - rank
        given = {key: value for key, value in options.items() if value is not None}
        links[number] = {"network": name} | given
    return dict(sorted(links.items()))


def find_free_number(cluster: Cluster) -> int:
    """Return the lowest link number that the layout does not use."""
    return min({*range(link_options.MAX_LINK + 1)} - cluster.links.keys())


def list_second_links(cluster: Cluster, may_share_cards: bool = False) -> list[str]:
    """Return the networks that suit an independent second link, the best first.

    The list is empty unless the layout has exactly one link.

    :param may_share_cards: Whether to include networks on the same network cards as that link. They survive a
        failure of its VLAN, but not of the cards.
    """
    networks = _list_suitable_networks(cluster, may_share_cards)
    return [name for name in networks if not totem.would_expose(cluster, cluster.layout.networks[name])]


def _list_suitable_networks(cluster: Cluster, may_share_cards: bool) -> list[str]:
    """Return what :func:`list_second_links` would return if Corosync encrypted its traffic."""
    accepted = ["same-card"] if may_share_cards else []
    layout = cluster.layout
    if len(cluster.links) != 1:
        return []
    (link,) = cluster.links.values()
    networks = []
    for network in substitutes.list_substitutes(cluster, link.network):
        addresses = layout.networks[network]
        if link_rules.separate(cluster, addresses) or reach.view_networks(cluster).is_down(network):
            continue
        both = cluster.links | {find_free_number(cluster): Link(network, addresses)}
        goal = cluster.toward(replace(layout, links=both), cluster.skip)
        # The second link must cause no new finding, such as a shared network card or a missing address.
        if _list_link_faults(goal, accepted) <= _list_link_faults(cluster, accepted):
            networks.append(network)
    return networks


def _list_link_faults(cluster: Cluster, accepted: Collection[str]) -> set[str]:
    faults = [item for item in all_rules.found_by(link_rules.RULES, cluster) if item["severity"] != "info"]
    return {f"{item['code']} {item['data']}" for item in faults if item["code"] not in accepted}


def _is_public(cluster: Cluster, network: str) -> bool:
    return not all(map(ip.private, cluster.layout.networks[network].values()))


def _explain_choice(
    cluster: Cluster, first: str, spares: list[str], is_independent: bool
) -> Iterator[Finding]:
    chosen, *others = spares
    usage = find_usage(cluster)[chosen]
    routed = {name: nodes for name in (first, chosen) if (nodes := substitutes.find_cardless(cluster, name))}
    if routed:
        reason = "routed"
    elif not is_independent:
        reason = "cards"
    elif not others:
        reason = "only"
    else:
        reason = "used" if usage.connects_nodes else "ranked"
    why = format_message(f"protect-why/{reason}", first=first, others=others)
    yield found("protect-link", network=chosen, others=others, words={"why": why})
    if routed:
        nodes = sorted(set().union(*routed.values()))
        yield found("protect-shared", "routed", network=chosen, nodes=nodes, words={"networks": [*routed]})
    view = reach.view_networks(cluster)
    if not all(paths.is_confirmed(cluster, view.get_ends(chosen, pair)) for pair in view.pairs[chosen]):
        yield found("protect-untested", network=chosen)
    if _is_public(cluster, chosen):
        yield found("protect-public", network=chosen)
    storages = sorted(usage.storages)
    if users := usage.bulk_users:
        texts = [format_message(f"user/{user}", storages=storages) for user in users]
        yield found("protect-shared", network=chosen, users=users, words={"users": texts, "first": first})
    yield from _check_addresses(cluster, chosen)


def _check_addresses(cluster: Cluster, network: str) -> Iterator[Finding]:
    """Yield findings for nodes whose address on a network would make the second link unreliable.

    A tunnel needs its service to run first, and may be too slow. An address from DHCP or another program may
    change, or come late at a boot.
    """
    tunnelled, foreign = [], []
    for name, node in cluster.members.items():
        address = ip.canonical(cluster.layout.networks[network][name])
        if any(interface.startswith(TUNNELS) for interface in node.list_interfaces(address)):
            tunnelled.append(name)
        elif (node.next_boot.get("addresses") or {}).get(address, {}).get("fate") == ELSEWHERE:
            foreign.append(name)
    for case, nodes in (("tunnel", tunnelled), ("foreign", foreign)):
        if nodes:
            yield found("protect-shared", case, network=network, nodes=nodes)


def _check_master(cluster: Cluster, first: str, has_second_link: bool) -> Iterator[Finding]:
    """Yield a finding if a failure of the preferred link or the primary network may cut off the master.

    :param first: The network of the preferred link.
    """
    routes = [name for name, row in find_usage(cluster).items() if row.master]
    for network in dict.fromkeys([first, cluster.layout.primary]):
        if any(name == network or substitutes.fails_with(cluster, name, network) for name in routes):
            keeps_quorum = has_second_link or network != first
            yield found("protect-master", "" if keeps_quorum else "quorum", network=network)
        elif any(substitutes.find_shared_cards(cluster, name, network) for name in routes):
            yield found("protect-master", "cards", network=network)
