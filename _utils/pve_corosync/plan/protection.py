"""What a pillar lacks for the recommended protection, and what its networks do not allow. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach, substitutes
from pve_corosync.cluster.networks.network_usage import find_usage
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options, lossy_links
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.pillar.layout import Link
from pve_corosync.rules import all_rules, links, totem


@dataclass
class ProtectionPlan:
    """The keys to merge below ``corosync``, and the findings that explain them."""

    keys: dict[str, Any] = field(default_factory=dict)
    findings: list[Finding] = field(default_factory=list)


def plan_protection(config: ClusterConfig, cluster: Cluster) -> ProtectionPlan:
    """Plan a second link, ``leave_lossy_links`` and an armed watch for a cluster's normal layout."""
    plan = ProtectionPlan()
    layout = cluster.layout
    first, *others = (link for _number, link in sorted(layout.links.items()))
    spares = [name for name in list_second_links(cluster) if not _is_exposed(cluster, name)]
    if spares:
        link = {"network": spares[0]}
        plan.keys["layouts"] = {layout.name: {"links": {find_free_number(cluster): link}}}
        plan.findings += _explain_choice(cluster, first.network, spares)
    elif not others:
        case = "unencrypted" if list_second_links(cluster) else ""
        plan.findings.append(found("protect-no-network", case, network=first.network))
    elif all(substitutes.find_shared_cards(cluster, other.network, first.network) for other in others):
        plan.findings.append(found("protect-no-network", "cards", network=first.network))
    if (spares or others) and not layout.leaves_lossy_links:
        plan.keys[lossy_links.KEY] = True
    if not (config.watch and config.watch.failover):
        plan.keys["watch"] = {"failover": "auto"}
    plan.findings += _check_master(cluster, first.network, bool(spares or others))
    return plan


def find_free_number(cluster: Cluster) -> int:
    """Return the lowest link number that the layout does not use."""
    return min({*range(link_options.MAX_LINK + 1)} - cluster.links.keys())


def list_second_links(cluster: Cluster) -> list[str]:
    """Return the networks that can have an independent link beside the layout's only one, the best first."""
    layout = cluster.layout
    if len(cluster.links) != 1:
        return []
    (link,) = cluster.links.values()
    networks = []
    for network in substitutes.list_substitutes(cluster, link.network):
        addresses = layout.networks[network]
        if links.separate(cluster, addresses) or reach.view_networks(cluster).is_down(network):
            continue
        both = cluster.links | {find_free_number(cluster): Link(network, addresses)}
        goal = cluster.toward(replace(layout, links=both), cluster.skip)
        # the rules find one card for both, or an address that is not there
        if _list_link_faults(goal) <= _list_link_faults(cluster):
            networks.append(network)
    return networks


def _list_link_faults(cluster: Cluster) -> set[str]:
    findings = all_rules.found_by(links.RULES, cluster)
    return {f"{item['code']} {item['data']}" for item in findings if item["severity"] != "info"}


def _is_public(cluster: Cluster, network: str) -> bool:
    return not all(map(ip.private, cluster.layout.networks[network].values()))


def _is_exposed(cluster: Cluster, network: str) -> bool:
    """Return whether a link would send unencrypted traffic over a public network."""
    return _is_public(cluster, network) and any(totem.encrypted(cluster))


def _explain_choice(cluster: Cluster, first: str, spares: list[str]) -> Iterator[Finding]:
    chosen, *others = spares
    reason = "used" if find_usage(cluster)[chosen].connects_nodes else "ranked"
    why = format_message(f"protect-why/{reason if others else 'only'}", first=first, others=others)
    yield found("protect-link", network=chosen, others=others, words={"why": why})
    if _is_public(cluster, chosen):
        yield found("protect-public", network=chosen)


def _check_master(cluster: Cluster, first: str, has_second_link: bool) -> Iterator[Finding]:
    """Yield a finding if the master is cut off together with the preferred link, or with the node names."""
    usage = find_usage(cluster)
    routes = [name for name, row in usage.items() if row.master]
    for network in dict.fromkeys([first, cluster.layout.primary]):
        if any(name == network or substitutes.find_shared_cards(cluster, name, network) for name in routes):
            keeps_quorum = has_second_link or network != first
            yield found("protect-master", "" if keeps_quorum else "quorum", network=network)
