"""Tests the spare networks before a generated pillar or setup gives one of them a link.

That every node has an address on a network does not show that the network connects the nodes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach, substitutes
from pve_corosync.pillar import link_options
from pve_corosync.plan.protection import find_free_number
from pve_corosync.run import exchange

#: a callback that takes minion ids, the name of a Salt function and its keyword arguments, and returns
#: ``{minion: its answer}``.
MinionCall = Callable[[list[str], str, dict[str, Any]], dict[str, Any]]
#: seconds to wait for the nodes' results when they test the spare networks.
WAIT_S = exchange.WINDOW_S + exchange.GRACE_S


def measure_spares(call: MinionCall, cluster: Cluster) -> Cluster:
    """Ping the spare networks that could replace a link's network, and return the cluster with the results.

    On a routed network, a firewall may drop the pings. If an address does not answer, the nodes also exchange
    UDP packets on that network, on the port that the next link would get. Both ends send, as knet does, so
    the packets pass a stateful firewall, but not NAT.
    """

    def ask(function: str, arguments: dict[str, Any]) -> dict[str, Any]:
        minions = {cluster.get_minion(name): name for name in cluster.members}
        answers = call([*minions], function, arguments)
        return {name: answers.get(minion) for minion, name in minions.items()}

    networks = {name: cluster.layout.networks[name] for name in substitutes.list_spares(cluster)}
    if not networks or len(cluster.members) < 2 or len(cluster.links) > link_options.MAX_LINK:
        return cluster
    cluster = reach.record_pings(cluster, ask("corosync.ping", {"networks": [*networks.values()]}))
    silent = {at for node in cluster.members.values() for at, answer in node.pings.items() if answer is None}
    port = link_options.port(find_free_number(cluster), {})
    links = {}
    for name, addresses in networks.items():
        if silent.intersection(addresses.values()):
            links[name] = {"port": port, "addresses": addresses}
    if not links:
        return cluster
    arguments = {"txn": "pillar", "links": links, "seconds": exchange.WINDOW_S}
    return exchange.record_answers(cluster, networks, ask("pve_probe.links", arguments))
