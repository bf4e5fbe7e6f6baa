"""Finding the minion and addresses of a member that is not in the pillar, from the other nodes' data."""

from __future__ import annotations

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.response_schemas import FACTS, LAST_PILLAR, checked
from pve_corosync.members.nodelist_entry import is_listed
from pve_corosync.members.procedure import Procedure
from pve_corosync.pillar import reader


def locate_node(run: Procedure, name: str, cluster: Cluster) -> tuple[Cluster, set[str]]:
    """Return the cluster with the node's facts if its minion answers, and all addresses that it may have."""
    pillars = [run.request.config.raw_pillar]
    if name not in run.request.minions and is_listed(cluster, name):
        pillars += _read_node_pillars(run, [*cluster.answered])
        if node := _ask_likely_minions(run, name, pillars):
            cluster = cluster.with_nodes(node)
    addresses = {row.get(name) for pillar in pillars for row in reader.list_networks(pillar)}
    for peer in cluster.answered.values():
        rows = [*peer.running.values(), *peer.configured.values(), peer.published]
        addresses.update([*(row.get(name) for row in rows), *peer.resolved(name)])
    # Leave out addresses that another node has now: a replacement may have taken over the node's address.
    taken = {at for peer in cluster.answered.values() if peer.name != name for at in peer.own}
    return cluster, {address for address in addresses - taken if address and ip.parse(address)}


def _read_node_pillars(run: Procedure, nodes: list[str]) -> list[dict]:
    """Return the pillars that the nodes have. An outdated pillar may still list the missing member."""
    answers = run.ask(nodes, "corosync.fleet_facts", {"brief": True}, form=LAST_PILLAR)[0]
    return [row["pillar"] for row in answers.values()]


def _ask_likely_minions(run: Procedure, name: str, pillars: list[dict]) -> Node | None:
    """Return the facts of the member ``name`` if its minion id can be guessed, and otherwise None.

    The guesses are the ids in the given pillars, and the other nodes' ids with this name in place of theirs.
    A minion counts only if it reports this node name and this cluster.
    """
    minions = {reader.map_minions(pillar).get(name, name) for pillar in pillars}
    minions |= {minion.replace(peer, name, 1) for peer, minion in run.request.minions.items()}
    for minion in sorted(minions - {*run.request.minions.values()}):
        event = run.backend.call_outside_minion(minion, "corosync.facts", {}, run.settings["gather_timeout"])
        node = Node(name, checked((event or {}).get("return"), FACTS)[0] or {})
        if node.called == name and run.request.config.cluster_name in node.clusters:
            return node
    return None
