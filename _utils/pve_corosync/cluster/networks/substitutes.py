"""Whether one network can replace another, judged by the nodes' interfaces and cards. Pure.

Both the pillar's generator and the choice of a failover's layout use this module.
"""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import paths
from pve_corosync.cluster.networks.network_usage import Usage, find_usage


def find_portless(cluster: Cluster, network: str) -> list[str]:
    """Return the nodes whose address on a network is on a bridge without a port, which reaches no peer."""
    interfaces = _find_interfaces(cluster, network)
    return [name for name, interface in interfaces.items() if interface in cluster.members[name].portless]


def find_in_vrf(cluster: Cluster, network: str) -> list[str]:
    """Return the nodes whose address on a network is in a VRF, which Corosync and SSH do not use."""
    interfaces = _find_interfaces(cluster, network)
    return [name for name, interface in interfaces.items() if interface in cluster.members[name].in_vrf]


def find_cardless(cluster: Cluster, network: str) -> list[str]:
    """Return the nodes whose address on a network is only on a loopback or a dummy interface."""
    addresses = _get_addresses(cluster, network)
    names = _find_interfaces(cluster, network)
    return [name for name in names if not cluster.members[name].list_cards(addresses[name])]


def fails_with(cluster: Cluster, network: str, failed: str) -> bool:
    """Return whether ``network`` necessarily fails when the network ``failed`` does.

    That is so if both have the same interface on every node. It is also so if, on any node, ``network`` is a
    VLAN or a tunnel on the interface of ``failed``.
    """
    interfaces, others = _find_interfaces(cluster, network), _find_interfaces(cluster, failed)
    is_same = bool(interfaces) and "lo" not in interfaces.values() and interfaces == others
    return is_same or any(
        others.get(name) in cluster.members[name].list_underlays(interface)
        for name, interface in interfaces.items()
    )


def find_shared_cards(cluster: Cluster, first: str, second: str) -> list[str]:
    """Return the cards that two networks of the pillar have in common on any node."""
    shared: set[str] = set()
    others = _get_addresses(cluster, second)
    for name, address in _get_addresses(cluster, first).items():
        node = cluster.members[name]
        shared |= node.list_cards(address) & node.list_cards(others.get(name, ""))
    return sorted(shared)


def can_replace(cluster: Cluster, spare: str, failed: str) -> bool:
    """Return whether the network ``spare`` may still connect the nodes when the network ``failed`` is down.

    Another VLAN on the same cards qualifies, because one VLAN can fail alone. :func:`rank_substitute` ranks
    such a network last.
    """
    return not (
        find_portless(cluster, spare)
        or find_in_vrf(cluster, spare)
        or fails_with(cluster, spare, failed)
        or _leads_only_to_storage(cluster, spare)
    )


def rank_substitute(
    cluster: Cluster, spare: Usage, failed: Collection[str], takes_names: bool, is_up: bool = False
) -> tuple[bool, ...]:
    """Return a sort key for a spare network: its drawbacks, the worst first. The lowest key is the best.

    Bulk traffic delays Corosync's token, so a network that only Corosync uses is a poor choice for the node
    names. A network with the default route or public addresses is preferred, because the master is likely to
    reach the nodes there.

    :param takes_names: Whether the node names would move to the spare network.
    :param is_up: Whether the spare network was seen to connect the nodes during the failure.
    """
    addresses = _get_addresses(cluster, spare.network)
    interfaces = _find_interfaces(cluster, spare.network)
    is_dedicated = bool(spare.links) and not (spare.has_movable_users or spare.has_fixed_users)
    delays = {name: paths.measure_round_trip(cluster, row) for name, row in cluster.layout.networks.items()}
    has_near = any(0 < ms < paths.NEAR_MS for name, ms in delays.items() if name not in failed)
    return (
        not is_up and any(find_shared_cards(cluster, spare.network, name) for name in failed),
        not (is_up or spare.connects_nodes),
        not (is_up or spare.connects_nodes) and bool(find_cardless(cluster, spare.network)),
        has_near and delays.get(spare.network, 0) > paths.FAR_MS,
        is_dedicated and takes_names,
        not spare.names,
        not (spare.migration or spare.replication),
        spare.ceph,
        not all(cluster.members[name].gateway == interface for name, interface in interfaces.items()),
        bool(spare.storages),
        all(map(ip.private, addresses.values())),
    )


def list_substitutes(cluster: Cluster, failed: str) -> list[str]:
    """Return the networks that can replace ``failed`` and have an address on every node, the best first."""
    layout = cluster.layout
    usage = find_usage(cluster)
    ranks = {
        name: rank_substitute(cluster, usage[name], [failed], takes_names=layout.primary == failed)
        for name, addresses in sorted(layout.networks.items())
        if name != failed and addresses.keys() == layout.nodes.keys() and can_replace(cluster, name, failed)
    }
    return sorted(ranks, key=ranks.__getitem__)


def list_spares(cluster: Cluster) -> list[str]:
    """Return the networks that have no link, and can replace a network that has a link."""
    linked = {link.network for link in cluster.links.values()}
    spares = {spare for network in linked for spare in list_substitutes(cluster, network)}
    return sorted(spares - linked)


def _leads_only_to_storage(cluster: Cluster, network: str) -> bool:
    """Return whether a network is only a cable to a storage server on some node.

    That node's subnet has a storage server, but neither another node nor the default route. The result is
    False if links, node names, migration, replication or Ceph use the network.
    """
    addresses = _get_addresses(cluster, network)
    for name, interface in _find_interfaces(cluster, network).items():
        node = cluster.members[name]
        subnet = node.own[addresses[name]][1]
        storages = (node.servers.get("storages") or {}).values()
        if interface == node.gateway or not any(
            ip.is_in(at, subnet) for row in storages for at in row["servers"]
        ):
            continue
        peers = [at for peer, at in cluster.layout.networks[network].items() if peer != name]
        if peers and not any(ip.is_in(at, subnet) for at in peers):
            return not find_usage(cluster)[network].connects_nodes
    return False


def _get_addresses(cluster: Cluster, network: str) -> dict[str, str]:
    """Return the pillar's ``{node: address}`` on a network, for the nodes that answer and are not skipped."""
    addresses = cluster.layout.networks.get(network, {})
    return {name: ip.canonical(addresses[name]) for name in cluster.members if name in addresses}


def _find_interfaces(cluster: Cluster, network: str) -> dict[str, str]:
    """Return ``{node: interface}`` of the nodes that report their address on a network."""
    rows = {name: cluster.members[name].own.get(at) for name, at in _get_addresses(cluster, network).items()}
    return {name: row[0] for name, row in rows.items() if row}
