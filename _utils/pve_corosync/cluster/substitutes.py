"""Whether one network can replace another, judged by the nodes' interfaces and cards. Pure."""

from __future__ import annotations

from pve_corosync.addresses import canonical
from pve_corosync.cluster.cluster import Cluster


def find_portless(cluster: Cluster, network: str) -> list[str]:
    """Return the nodes that have a network of the pillar on a bridge without a port: it connects no nodes."""
    interfaces = _find_interfaces(cluster, network)
    return [name for name, interface in interfaces.items() if interface in cluster.members[name].portless]


def is_same_interface(cluster: Cluster, first: str, second: str) -> bool:
    """Return whether two networks of the pillar share an interface on every node, and so fail together.

    A VLAN is an interface of its own: it can fail while its card works.
    """
    interfaces = _find_interfaces(cluster, first)
    return (
        bool(interfaces)
        and "lo" not in interfaces.values()
        and interfaces == _find_interfaces(cluster, second)
    )


def can_replace(cluster: Cluster, spare: str, failed: str) -> bool:
    """Return whether a network of the pillar is likely to connect the nodes when another has failed."""
    return not find_portless(cluster, spare) and not is_same_interface(cluster, spare, failed)


def _find_interfaces(cluster: Cluster, network: str) -> dict[str, str]:
    """Return ``{node: interface}`` of the nodes that report their address on a network."""
    addresses = cluster.layout.networks.get(network, {})
    rows = {name: node.own.get(canonical(addresses.get(name, ""))) for name, node in cluster.members.items()}
    return {name: row[0] for name, row in rows.items() if row}
