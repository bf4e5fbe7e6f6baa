"""The users of each network, such as links, migration or storages, which stop working if it fails. Pure.

A network has its name from the pillar. A network that is in use and is not in the pillar is named by its
subnet.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.pillar.layout import Layout
from pve_corosync.tools import datacenter


@dataclass
class Usage:
    """The users of one network. A use that no node has reported counts as absent."""

    network: str
    addresses: dict[str, str] = field(default_factory=dict)  #: ``{node: address}``
    links: set[int] = field(default_factory=set)  #: the numbers of the links that run on the network
    #: the node names resolve to the network. Migration and replication first connect there, even if their
    #: data goes over another network.
    names: bool = False
    #: migration data goes over the network, because datacenter.cfg says so or else because the node names are
    #: there.
    migration: bool = False
    replication: bool = False  #: replication data goes over the network
    ceph: bool = False  #: the network is Ceph's public or cluster network, for the cluster's own Ceph
    ceph_storages: set[str] = field(default_factory=set)  #: the storages on the cluster's own Ceph
    #: the storages whose server is on the network, or behind its gateway
    storages: set[str] = field(default_factory=set)
    #: the iSCSI and NVMe-oF storages among ``storages``, and LVM on top of them. They may have a second path.
    iscsi_storages: set[str] = field(default_factory=set)
    arbiter: bool = False
    master: bool = False  #: a minion reaches its master over the network; :attr:`is_used` ignores this

    @property
    def has_movable_users(self) -> bool:
        """Whether node names, migration or replication use the network. A failover can move these."""
        return self.names or self.migration or self.replication

    @property
    def has_fixed_users(self) -> bool:
        """Whether Ceph, a storage server or the arbiter uses the network. No failover can move these."""
        return self.ceph or bool(self.storages) or self.arbiter

    @property
    def bulk_users(self) -> list[str]:
        """The names of the users whose traffic can saturate the network, such as ``migration``."""
        return [user for user in ("ceph", "storages", "migration", "replication") if getattr(self, user)]

    @property
    def connects_nodes(self) -> bool:
        """Whether links, node names, migration, replication or Ceph need the network between the nodes.

        Storage servers and the arbiter do not count, because each node may have its own cable to a server.
        """
        return bool(self.links) or self.has_movable_users or self.ceph

    @property
    def is_used(self) -> bool:
        return bool(self.links) or self.has_movable_users or self.has_fixed_users

    def is_left_by(self, layout: Layout) -> bool:
        """Return whether a layout abandons the network."""
        return not set(layout.abandoned_addresses).isdisjoint(self.addresses.values())


def find_usage(cluster: Cluster) -> dict[str, Usage]:
    """Return ``{network: what uses it}``, such as links, node names, migration or storages, as of now.

    :param cluster: The cluster, with any layout of the pillar as its ``layout``. Only the layout's nodes and
        networks are used.
    """
    networks = _Networks(cluster)
    for node in cluster.members.values():
        _add_links(networks, node)
        _add_names_and_data(networks, node)
        _add_servers(networks, node)
        if node.master_source in node.own:
            for usage in networks.find_on(node, node.own[node.master_source][0]):
                usage.master = True
    return networks.usage


def find_unlocated_storages(cluster: Cluster) -> list[str]:
    """Return the storages whose network is not known, because no node knows their server's IP address."""
    located: dict[str, bool] = {}
    for node in cluster.members.values():
        for name in node.servers.get("unlocated") or ():
            located.setdefault(name, False)
        for name, row in (node.servers.get("storages") or {}).items():
            known = not row["servers"] or any(map(ip.parse, row["servers"]))
            located[name] = known or located.get(name, False)
    return sorted(name for name, known in located.items() if not known)


def list_used_addresses(node: Node) -> list[str]:
    """Return a node's addresses for migration, replication, Ceph, storage servers and the arbiter."""
    subnets = [*datacenter.find_subnets(node.datacenter).values(), *(node.servers.get("ceph") or ())]
    used = [address for address in node.own if any(ip.is_in(address, subnet) for subnet in subnets if subnet)]
    servers = [_get_arbiter(node)]
    for row in (node.servers.get("storages") or {}).values():
        servers += row["servers"]
    for server in servers:
        if ip.parse(server) and not ip.unusable(server):
            used += _list_sources(node, server)[:1]
    return list(dict.fromkeys(used))


def _list_sources(node: Node, server: str) -> list[str]:
    """Return a node's addresses in the subnet of a server, or else on the interface of the route to it."""
    neighbours = [address for address, (_interface, row) in node.own.items() if ip.is_in(server, row)]
    route = _get_route(node, server)
    return neighbours or [
        address
        for address, (interface, _row) in node.own.items()
        if interface == route and ip.family(address) == ip.family(server) and not ip.unusable(address)
    ]


def _get_route(node: Node, server: str) -> str:
    """Return the interface over which a node reaches a server behind a router."""
    return (node.servers.get("interfaces") or {}).get(server) or node.gateway


def _add_links(networks: _Networks, node: Node) -> None:
    row = node.nodelist.get(node.name)
    for number in row["addresses"] if row else ():
        for usage in networks.find_in(node, node.address(row or {}, number)):
            usage.links.add(number)


def _add_names_and_data(networks: _Networks, node: Node) -> None:
    resolved = next(iter(node.resolved(node.name)), "")
    name_networks = networks.find_in(node, node.published.get(node.name) or resolved)
    # The address in /etc/hosts counts for the node names too. After an edit of that file, it differs from the
    # address in /etc/pve/.members until pmxcfs has published the new one.
    for usage in [*name_networks, *networks.find_in(node, resolved)]:
        usage.names = True
    if not node.reports_datacenter:
        return
    for user, subnet in datacenter.find_subnets(node.datacenter).items():
        for usage in networks.find_in(node, subnet) if subnet else name_networks:
            setattr(usage, user, True)


def _add_servers(networks: _Networks, node: Node) -> None:
    storages = node.servers.get("storages") or {}
    for subnet in node.servers.get("ceph") or ():
        for usage in networks.find_in(node, subnet):
            usage.ceph = True
            usage.ceph_storages.update(name for name, row in storages.items() if not row["servers"])
    # Add the storages on iSCSI and NVMe-oF targets to ``iscsi_storages``, because a second path may keep them
    # working if the network fails. storage.cfg names only one portal of a target, even if the target has
    # several.
    portals = [row["servers"] for row in storages.values() if row["type"] in ("iscsi", "nvmeof")]
    for name, row in storages.items():
        for usage in networks.find_toward(node, row["servers"]):
            usage.storages.add(name)
            if row["type"] in ("iscsi", "nvmeof", "lvm") and row["servers"] in portals:
                usage.iscsi_storages.add(name)
    for usage in networks.find_toward(node, [_get_arbiter(node)]):
        usage.arbiter = True


def _get_arbiter(node: Node) -> str:
    return node.servers.get("arbiter") or node.conf.device.get("net.host", "")


class _Networks:
    """The pillar's networks, plus any other network that a lookup finds to be in use."""

    def __init__(self, cluster: Cluster) -> None:
        self.usage = {
            name: Usage(name, {node: ip.canonical(address) for node, address in addresses.items()})
            for name, addresses in cluster.layout.networks.items()
        }

    def find_in(self, node: Node, subnet: str) -> list[Usage]:
        """Return the networks on which a node has an address in ``subnet``, which may be a single address.

        If the node has such an address on no known network, a network is added and named by its subnet. But
        an address on the interface of a known network, other than ``lo``, counts for that network.
        """
        known = [row for row in self.usage.values() if ip.is_in(row.addresses.get(node.name, ""), subnet)]
        if known:
            return known
        for address, (interface, with_prefix) in node.own.items():
            if ip.is_in(address, subnet) and not ip.unusable(address):
                name = ip.network(subnet if "/" in subnet else with_prefix)
                if interface != "lo" and (same_interface := self.find_on(node, interface)):
                    # A further address on the interface of a known network belongs to that network.
                    return same_interface
                usage = self.usage.setdefault(name, Usage(name))
                usage.addresses[node.name] = address
                return [usage]
        return []

    def find_toward(self, node: Node, servers: Iterable[str]) -> list[Usage]:
        """Return the networks over which a node reaches servers."""
        networks = []
        for server in servers:
            if not ip.parse(server) or ip.unusable(server):
                continue
            subnets = [row for _interface, row in node.own.values() if ip.is_in(server, row)]
            route = _get_route(node, server)
            networks += self.find_in(node, subnets[0]) if subnets else self.find_on(node, route)
        return networks

    def find_on(self, node: Node, interface: str) -> list[Usage]:
        own = {address for address, (name, _row) in node.own.items() if name == interface}
        return [row for row in self.usage.values() if row.addresses.get(node.name) in own]
