"""Have the nodes ping each other on the networks that have no link."""

from __future__ import annotations

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.active_layout import list_regained_networks
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.network_usage import find_usage
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import RunBackend

#: seconds to wait for the nodes; each gives up its pings long before.
WAIT_S = 3.0


def ping_networks(backend: RunBackend, cluster: Cluster) -> Cluster:
    """Return the cluster with the results of the pings, which ``cluster.reach`` reads.

    Nothing is asked while a node lacks quorum, or while links show the state of every network that matters.
    A node with an older release reports nothing.

    :param cluster: seen from the active layout.
    """
    targets = choose_targets(cluster)
    if not targets:
        return cluster
    responses = backend.call_nodes([*cluster.members], "corosync.ping", {"networks": targets}, WAIT_S)
    nodes = []
    for name, answer in responses.items():
        pings, _error = response_schemas.checked(answer.get("return"), response_schemas.PINGS)
        if pings:
            nodes.append(cluster.members[name].with_facts(pings=pings))
    return cluster.with_nodes(*nodes)


def add_pings(request: Request, backend: RunBackend, observed: Cluster) -> Cluster:
    """Return what :func:`ping_networks` does for a request; the same object if nothing was pinged."""
    cluster = observed.toward(request.layout, request.skip)
    pinged = ping_networks(backend, cluster)
    return observed if pinged is cluster else observed.with_nodes(*pinged.members.values())


def choose_targets(cluster: Cluster) -> list[dict[str, str]]:
    """Return ``{node: address}`` of each network to ping.

    If one is in use, or was left by a failover, all are pinged: the next command may lead onto any of them.
    """
    members = cluster.members
    if len(members) < 2 or not all(node.quorate for node in members.values()):
        return []
    unwatched = [usage for usage in find_usage(cluster).values() if not usage.links]
    abandoned = set(cluster.layout.abandoned_addresses)
    is_relevant = any(
        usage.is_used or abandoned.intersection(usage.addresses.values()) for usage in unwatched
    )
    if not is_relevant and not list_regained_networks(cluster):
        return []
    networks = [{name: at for name, at in usage.addresses.items() if name in members} for usage in unwatched]
    return [addresses for addresses in networks if len(addresses) > 1]
