"""Whether a valid pillar describes these machines and their cluster. Pure.

A value of the pillar is a mismatch only if a node reports something that contradicts it. So these are no
mismatches: a node that does not answer, a reinstalled node, a lost network card, and an address that was
added for a planned move.
"""

from __future__ import annotations

import difflib
import enum
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.paths import list_addresses_near
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.pillar.layout import Layout, WrongAddress

CODE = "pillar-mismatch"
#: ``{node: address}`` on one network.
Addresses = dict[str, str]


class Kind(enum.Enum):
    """The kind of a mismatch. The value is stored in the finding's data, and selects its message."""

    CLUSTER = "cluster"  #: the machine belongs to a cluster of another name
    STRANGER = "stranger"  #: the machine belongs to no cluster, and is no node of the pillar
    MINION = "minion"  #: the minion that the pillar gives for one node is another node
    UNLISTED = "unlisted"  #: the node belongs to a cluster of this name, but the pillar lacks the node
    ADDRESS = "address"  #: the node has another address on a network than the pillar says


@dataclass(frozen=True)
class Mismatch:
    """A value of the pillar that a node's facts contradict."""

    kind: Kind
    node: str
    key: str  #: the pillar key, such as ``corosync:cluster_name``
    value: str
    actual: str  #: what the node reports instead: its cluster's name, node name, minion id or address

    @classmethod
    def from_address(cls, wrong: WrongAddress) -> Mismatch:
        key = f"corosync:nodes:{wrong.node}:addresses:{wrong.network}"
        return cls(Kind.ADDRESS, wrong.node, key, wrong.value, wrong.actual)

    @property
    def is_foreign(self) -> bool:
        """Whether the pillar is meant for other machines, so that none of its values applies to the node."""
        return self.kind in (Kind.CLUSTER, Kind.STRANGER, Kind.MINION)

    def to_finding(self, severity: str | None = None) -> Finding:
        data: dict[str, Any] = vars(self) | {"kind": self.kind.value}
        return found(CODE, self.kind.value, severity=severity, **data)


def find_mismatches(cluster: Cluster) -> list[Mismatch]:
    """Return the values of the pillar that the answering nodes contradict; skipped nodes do not count.

    :param cluster: The cluster, with any layout of the pillar as its ``layout``.
    """
    identities = (_check_identity(cluster.layout, node) for node in cluster.nodes.values())
    wrong = [*cluster.layout.wrong_addresses, *find_wrong_addresses(cluster.layout, cluster)]
    addresses = (Mismatch.from_address(row) for row in wrong if row.node not in cluster.skip)
    return [*filter(None, identities), *addresses]


def describes_members(layout: Layout, observed: Cluster) -> bool:
    """Return whether a layout of the pillar describes the observed cluster and its members.

    Each node that answers must match the pillar's cluster name, and be the node that the pillar takes it for.
    If Corosync runs anywhere, the layout must also have all nodes of the nodelist of at least one daemon.
    """
    nodes = observed.answered.values()
    unlisted = [len(node.nodelist.keys() - layout.nodes.keys()) for node in nodes if node.runs]
    return not min(unlisted, default=0) and not any(_check_identity(layout, node) for node in nodes)


def find_wrong_addresses(layout: Layout, observed: Cluster) -> list[WrongAddress]:
    """Return the pillar's addresses that are wrong, each with the address that the member has instead.

    :param layout: Preferably the active layout. If two networks are swapped on one node of a cluster of two,
        this layout decides which node's addresses count as wrong.
    """
    return [*_AddressCheck(layout, observed).find_all()]


def find_foreign_addresses(layout: Layout, node: Node) -> list[WrongAddress]:
    """Return the pillar's addresses for a member that the member lacks, each with its likely real address.

    Rented servers share no subnet. So if a public address of the pillar is missing on the node, any public
    address of the node that the pillar does not list may be the intended address.
    """
    if not _is_member(node) or _check_identity(layout, node):
        return []
    wrong = {row.network: row for row in find_wrong_addresses(layout, Cluster({node.name: node}))}
    listed = {network: row[node.name] for network, row in layout.networks.items() if node.name in row}
    unlisted = [
        at for at in node.own if at not in listed.values() and not (ip.unusable(at) or ip.private(at))
    ]
    used = {*node.resolved(node.name), *(link.get(node.name) for link in node.running.values())}
    for network, value in listed.items():
        others = [address for address in unlisted if ip.family(address) == ip.family(value)]
        if others and not ip.private(value) and value not in used:
            actual = max(others, key=partial(_rate_likeness, value))
            wrong.setdefault(network, WrongAddress(node.name, network, value, actual))
    return [row for row in wrong.values() if node.lacks(row.value)]


def _rate_likeness(one: str, other: str) -> float:
    return difflib.SequenceMatcher(None, one, other).ratio()


def _check_identity(layout: Layout, node: Node) -> Mismatch | None:
    name = node.called or node.name
    listed = ", ".join(sorted(layout.nodes))
    if not _is_member(node):
        own = {row[name] for row in layout.networks.values() if name in row} & node.own.keys()
        if own or node.minion in (member.minion for member in layout.nodes.values()):
            return None
        return Mismatch(Kind.STRANGER, name, "corosync:nodes", listed, node.minion)
    if node.clusters and layout.cluster_name not in node.clusters:
        actual = node.cluster_name or min(map(str, node.clusters))
        return Mismatch(Kind.CLUSTER, name, "corosync:cluster_name", layout.cluster_name, actual)
    if name != node.name:
        return Mismatch(Kind.MINION, node.name, f"corosync:nodes:{node.name}:minion", node.minion, name)
    return None if name in layout.nodes else Mismatch(Kind.UNLISTED, name, "corosync:nodes", listed, name)


def _is_member(node: Node) -> bool:
    """Return whether a node belongs to any cluster: it has a link address that is not a loopback address.

    Debian's example corosync.conf has one node on the loopback, and so does not count as a cluster.
    """
    addresses = [at for link in (node.running or node.configured).values() for at in link.values()]
    return not all(ip.unusable(address) == "loopback" for address in addresses)


class _AddressCheck:
    """The comparison of the pillar's addresses with the members' interfaces, links and names."""

    def __init__(self, layout: Layout, observed: Cluster) -> None:
        self.layout = layout
        self.observed = observed

    def find_all(self) -> Iterator[WrongAddress]:
        for network, addresses in self.layout.networks.items():
            nodes = [node for node in map(self.observed.answered.get, addresses) if node and node.own]
            candidates = {node.name: self._list_substitutes(node, network) for node in nodes}
            suspects = [node for node in nodes if candidates[node.name] and self._is_described(node)]
            lacking = [node for node in suspects if node.lacks(addresses[node.name])]
            if len(addresses) == 2 and (lacking or len(nodes) < 2):
                suspects = lacking
            # On a network of two nodes, one wrong address can make both nodes suspect. Blame only the node
            # whose links and name agree less with the pillar.
            elif len(addresses) == len(suspects) == 2:
                suspects = [min(reversed(suspects), key=self._count_agreements)]
            for node in suspects:
                value = addresses[node.name]
                actual = self._choose(node, value, candidates[node.name])
                yield WrongAddress(node.name, network, value, actual)

    @cached_property
    def in_use(self) -> list[Addresses]:
        """``{node: address}`` of each link and of the node names, in every variant that a node reports."""
        maps: list[Addresses] = []
        for node in self.observed.answered.values():
            hosts = {name: listed[0] for name in node.names if (listed := node.resolved(name))}
            rows = [*node.running.values(), *node.configured.values(), node.published, hosts]
            maps += [row for row in rows if row not in maps]
        return maps

    def _is_described(self, node: Node) -> bool:
        return _is_member(node) and not _check_identity(self.layout, node)

    def _list_substitutes(self, node: Node, network: str) -> list[str]:
        """Return the node's addresses that the pillar may have meant on a network.

        The list is empty if the pillar's address may be right.
        """
        addresses = self.layout.networks[network]
        value = addresses[node.name]
        peers = {name: address for name, address in addresses.items() if name != node.name}
        if value in node.own:
            return list_addresses_near(node, peers.values()) if self._is_misplaced(node, value, peers) else []
        # The node lacks the pillar's address. If a link or the node's name still uses that address, the
        # pillar is right, and the node has lost its card.
        if any(row.get(node.name) == value for row in self.in_use):
            return []
        used = [row.get(node.name, "") for row in self.in_use if row.items() & peers.items()]
        candidates = [*used, *peers.values(), *list_addresses_near(node, addresses.values())]
        taken = {row.get(node.name) for row in self.layout.networks.values()}
        free = [address for address in candidates if address in node.own and address not in taken]
        return [address for address in free if ip.family(address) == ip.family(value)]

    def _is_misplaced(self, node: Node, value: str, peers: Addresses) -> bool:
        """Return whether the pillar lists a node's address under the wrong network.

        That is so if the address's subnet has none of ``peers``, but has another node's address on another
        network, and no running link joins the address with ``peers``.

        :param peers: The other nodes' addresses on the network under which the pillar lists ``value``.
        """
        subnet = node.own[value][1]
        if any(ip.is_in(address, subnet) for address in peers.values()):
            return False
        others = (row[name] for row in self.layout.networks.values() for name in row if name != node.name)
        if not any(ip.is_in(address, subnet) for address in others):
            return False
        links = node.running.values()
        return not any(row.get(node.name) == value and row.items() & peers.items() for row in links)

    def _count_agreements(self, node: Node) -> tuple[int, bool]:
        """Return on how many links a node uses the pillar's address, and whether its node name does too."""
        layout, name = self.layout, node.name
        pairs = [(node.running.get(number, {}), link.addresses) for number, link in layout.links.items()]
        links = sum(used.get(name) == wanted.get(name) for used, wanted in pairs)
        return links, node.published.get(name) == layout.primary_addresses.get(name)

    def _choose(self, node: Node, value: str, candidates: list[str]) -> str:
        """Return which of a node's candidate addresses should replace the wrong pillar address ``value``.

        An address that a link or the node's name uses already is preferred, and then the one that most
        resembles ``value``.
        """
        used = {row.get(node.name) for row in self.in_use}
        return max(candidates, key=lambda at: (at in used, _rate_likeness(value, at)))
