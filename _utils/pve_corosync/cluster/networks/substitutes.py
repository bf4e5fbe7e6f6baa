"""Whether one network can replace another, judged by the nodes' interfaces and cards. Pure.

The pillar's generator and the choice of a failover both ask here.
"""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import paths
from pve_corosync.cluster.networks.network_usage import Usage, find_usage


def find_portless(cluster: Cluster, network: str) -> list[str]:
    """Return the nodes that have a network of the pillar on a bridge without a port: it connects no nodes."""
    interfaces = _find_interfaces(cluster, network)
    return [name for name, interface in interfaces.items() if interface in cluster.members[name].portless]


def find_in_vrf(cluster: Cluster, network: str) -> list[str]:
    """Return the nodes that have a network of the pillar in a VRF, where Corosync and ssh do not look."""
    interfaces = _find_interfaces(cluster, network)
    return [name for name, interface in interfaces.items() if interface in cluster.members[name].in_vrf]


def find_cardless(cluster: Cluster, network: str) -> list[str]:
    """Return the nodes that have a network of the pillar only on a loopback or a dummy interface."""
    addresses = _get_addresses(cluster, network)
    names = _find_interfaces(cluster, network)
    return [name for name in names if not cluster.members[name].list_cards(addresses[name])]


def fails_with(cluster: Cluster, network: str, failed: str) -> bool:
    """Return whether a network of the pillar cannot outlive another one.

    It has the same interface on every node, or it is a VLAN or a tunnel on the other's interface on any node.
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
    """Return whether a network of the pillar may connect the nodes when another has failed.

    A VLAN beside it on the same cards may, since one VLAN can fail alone. It ranks last.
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
    """Return the drawbacks of a network as the substitute of others, the worst first.

    Bulk traffic delays Corosync's token, so a network that is Corosync's alone is the last for the names.
    Over the default route or a public address, the master is likely to reach the nodes.

    :param is_up: it was seen connecting the nodes during the failure.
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
    """Return the networks with an address on every node that can replace one, the best first."""
    layout = cluster.layout
    usage = find_usage(cluster)
    ranks = {
        name: rank_substitute(cluster, usage[name], [failed], takes_names=layout.primary == failed)
        for name, addresses in sorted(layout.networks.items())
        if name != failed and addresses.keys() == layout.nodes.keys() and can_replace(cluster, name, failed)
    }
    return sorted(ranks, key=ranks.__getitem__)


def list_spares(cluster: Cluster) -> list[str]:
    """Return the networks without a link that can replace the network of one."""
    linked = {link.network for link in cluster.links.values()}
    spares = set()
    for network in linked:
        spares.update(list_substitutes(cluster, network))
    return sorted(spares - linked)


def _leads_only_to_storage(cluster: Cluster, network: str) -> bool:
    """Return whether a node has a network in a subnet with a storage server, and with no node or router."""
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
    """Return ``{node: address}`` of the nodes that answer and have a network in the pillar."""
    addresses = cluster.layout.networks.get(network, {})
    return {name: ip.canonical(addresses[name]) for name in cluster.members if name in addresses}


def _find_interfaces(cluster: Cluster, network: str) -> dict[str, str]:
    """Return ``{node: interface}`` of the nodes that report their address on a network."""
    rows = {name: cluster.members[name].own.get(at) for name, at in _get_addresses(cluster, network).items()}
    return {name: row[0] for name, row in rows.items() if row}
