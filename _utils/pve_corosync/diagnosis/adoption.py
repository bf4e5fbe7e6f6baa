"""Adapts a generated pillar to renumbered links, and warns of edits that it would undo. Pure.

The pillar is generated from a cluster's corosync.conf. That file may list addresses that no node has any
more, and a copy of it may have been edited by hand.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.conf_copies import difference
from pve_corosync.cluster.response_schemas import TEXTS, checked
from pve_corosync.findings import Finding, found


def follow_renumbering(pillar: dict, cluster: Cluster, call: Callable[..., dict[str, Any]]) -> list[Finding]:
    """Adapt a generated pillar to links whose addresses no node has any more, and return the findings.

    Such a link is moved to the network that the node names resolve to. If that guess is doubtful, the link
    stays, and a finding asks the operator to decide. A link also stays if a node's network configuration
    still has the address, because then only the network cards have failed.

    :param pillar: The pillar that was exported from corosync.conf. It is changed in place.
    :param cluster: The cluster, viewed against that pillar's layout.
    :param call: Calls a function on minions; see ``run.spare_networks.MinionCall``.
    """
    layout = pillar["layouts"][cluster.layout.name]
    minions = {name: cluster.get_minion(name) for name in cluster.members}
    findings = []
    for number, link in cluster.links.items():
        if not all(node.lacks(link.addresses[name]) for name, node in cluster.members.items()):
            continue
        answers = call([*minions.values()], "pve_node.configured_addresses", {})
        configured = {name: checked(answers.get(minion), TEXTS)[0] for name, minion in minions.items()}
        if any(link.addresses[name] in (own or ()) for name, own in configured.items()):
            # Leave the link on its network in the generated pillar. A node's network configuration still has
            # the link's address, so the cluster was not renumbered: only the network cards have failed.
            continue
        new = _find_network_of_names(cluster)
        is_taken = any(row["network"] == new for row in layout["links"].values())
        old = [*link.addresses.values()]
        if not new or is_taken or None in configured.values() or _would_go_public(cluster, old, new):
            findings.append(found("adopt-renumbered", "unsure", link=number, network=link.network, old=old))
            continue
        layout["links"][number]["network"] = layout["primary"] = new
        for row in pillar["nodes"].values():
            del row["addresses"][link.network]
        findings.append(found("adopt-renumbered", link=number, network=new, old=old))
    return findings


def _find_network_of_names(cluster: Cluster) -> str | None:
    """Return the network to which the nodes resolve their own names, or None.

    Every node must have an address on that network, all in one subnet. A name that resolves to an address
    which its node lacks is out of date, and is ignored.
    """
    nodes = cluster.members
    resolved = {name: next(iter(node.resolved(name)), "") for name, node in nodes.items()}
    current = {name: address for name, address in resolved.items() if address in nodes[name].own}
    for network, addresses in cluster.layout.networks.items():
        holds_names = current and current.items() <= addresses.items()
        is_on_all = all(addresses.get(name) in node.own for name, node in nodes.items())
        if holds_names and is_on_all and is_one_subnet(cluster, addresses):
            return network
    return None


def _would_go_public(cluster: Cluster, old: list[str], network: str) -> bool:
    """Return whether a link would move from private addresses to a public network.

    The link's addresses (``old``) are missing on all nodes. If only a public network could replace them, they
    more likely come from a tunnel, DHCP or a routing daemon that is down than from before a renumbering.
    """
    return all(map(ip.private, old)) and not all(map(ip.private, cluster.layout.networks[network].values()))


def is_one_subnet(cluster: Cluster, addresses: dict[str, str]) -> bool:
    return len({ip.network(cluster.node(name).own[at][1]) for name, at in addresses.items()}) == 1


def find_undone_edits(cluster: Cluster) -> Iterator[Finding]:
    """Yield a warning for each copy of corosync.conf with changes that the generated pillar would undo.

    A copy with an older version is ignored, because it is only out of date.
    """
    if not cluster.base:
        return
    running = [node.running for node in cluster.members.values() if node.runs] or [cluster.base.links]
    kept = [*running, {number: link.addresses for number, link in cluster.links.items()}]
    for text in cluster.parsed:
        has_other_links = text.links not in kept or text.view.interfaces != cluster.view.interfaces
        if text.version >= cluster.base.version and (
            has_other_links or difference(text.text, cluster.base.text)
        ):
            yield found("adopt-edit", places=text.places, words={"where": text.where()})
