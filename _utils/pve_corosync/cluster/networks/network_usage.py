"""The users of each network, which stop working if that network fails. Pure.

A network has its name from the pillar. One that is in use and is not in the pillar is named by its subnet.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.tools import datacenter


@dataclass
class Usage:
    """The users of one network. What no node has reported is absent."""

    network: str
    addresses: dict[str, str] = field(default_factory=dict)  #: ``{node: address}``
    links: set[int] = field(default_factory=set)  #: the numbers of the links that run on it
    #: the node names resolve to it. Migration and replication begin there, whichever network has their data.
    names: bool = False
    migration: bool = False  #: their data goes over it, by datacenter.cfg or else with the names
    replication: bool = False
    ceph: bool = False  #: it is the public or the cluster network of the cluster's own Ceph
    ceph_storages: set[str] = field(default_factory=set)  #: the storages on that Ceph
    storages: set[str] = field(default_factory=set)  #: those with a server on it, or behind its gateway
    iscsi_storages: set[str] = field(default_factory=set)  #: those of them that may have a second path
    arbiter: bool = False
    master: bool = False  #: a minion reaches its master over it. That makes no network "used".

    @property
    def has_movable_users(self) -> bool:
        """Whether something besides links uses it that a failover can move."""
        return self.names or self.migration or self.replication

    @property
    def has_fixed_users(self) -> bool:
        """Whether something uses it that no failover can move."""
        return self.ceph or bool(self.storages) or self.arbiter

    @property
    def bulk_users(self) -> list[str]:
        """The users that can fill it, by the names of their fields."""
        return [user for user in ("ceph", "storages", "migration", "replication") if getattr(self, user)]

    @property
    def connects_nodes(self) -> bool:
        """Whether a user needs the nodes to reach each other on it; a server may have a cable to each."""
        return bool(self.links) or self.has_movable_users or self.ceph

    @property
    def is_used(self) -> bool:
        return bool(self.links) or self.has_movable_users or self.has_fixed_users


def find_usage(cluster: Cluster) -> dict[str, Usage]:
    """Return the users of every network, by its name, as the nodes report them now.

    :param cluster: seen from any layout of the pillar; only its networks count.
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
    """Return the storages whose network is not known: no node has the address of their server."""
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
    address = node.published.get(node.name) or next(iter(node.resolved(node.name)), "")
    name_networks = networks.find_in(node, address)
    resolved = next(iter(node.resolved(node.name)), "")  # it differs until pve-cluster has restarted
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
    # storage.cfg has one portal of an iSCSI target, however many it has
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
    """The networks of the pillar, and those that turn out to be in use besides."""

    def __init__(self, cluster: Cluster) -> None:
        self.usage = {
            name: Usage(name, {node: ip.canonical(address) for node, address in addresses.items()})
            for name, addresses in cluster.layout.networks.items()
        }

    def find_in(self, node: Node, subnet: str) -> list[Usage]:
        """Return the networks on which a node has an address in a subnet, or this very address."""
        known = [row for row in self.usage.values() if ip.is_in(row.addresses.get(node.name, ""), subnet)]
        if known:
            return known
        for address, (interface, with_prefix) in node.own.items():
            if ip.is_in(address, subnet) and not ip.unusable(address):
                name = ip.network(subnet if "/" in subnet else with_prefix)
                if interface != "lo" and (same_interface := self.find_on(node, interface)):
                    return same_interface  # a second address of one interface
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
            if subnets:
                networks += self.find_in(node, subnets[0])
            else:
                networks += self.find_on(node, _get_route(node, server))
        return networks

    def find_on(self, node: Node, interface: str) -> list[Usage]:
        own = {address for address, (name, _row) in node.own.items() if name == interface}
        return [row for row in self.usage.values() if row.addresses.get(node.name) in own]
