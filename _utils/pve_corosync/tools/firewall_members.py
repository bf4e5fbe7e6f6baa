"""The addresses that a cluster's members use, added to the networks of the firewall's rules. Pure.

All nodes write the same cluster.fw, and they all see the same addresses in ``/etc/pve``. But some addresses,
such as those in a running Corosync, are known only to some nodes. The entry of such an address lists these
nodes in its comment, and stays until the last of them has stopped using the address::

    10.66.0.2 # pve-corosync: pve2 on in-use
    10.77.0.2 # pve-corosync: pve2 on in-use-by:pve1,pve3
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from pve_corosync import addresses as ip
from pve_corosync.pillar.layout import WrongAddress
from pve_corosync.tools import firewall
from pve_corosync.tools.firewall_additions import Rules

#: the nodes' addresses in the firewall's rules, as ``{network name: {node name: address}}``.
Networks = dict[str, dict[str, str]]

IN_USE = "in-use"
_IN_USE_BY = f"{IN_USE}-by:"


@dataclass(frozen=True)
class UsedAddresses:
    """What one node knows of its cluster's addresses. Each mapping is ``{address: member}``."""

    node: str
    members: Collection[str] = ()
    #: ``{address: member name}`` of the addresses that every node derives alike from ``/etc/pve``: those in
    #: corosync.conf, those of the online nodes in ``.members``, and those in the subnets that datacenter.cfg
    #: sets for migration and replication
    shared: dict[str, str] = field(default_factory=dict)
    #: ``{address: member name}`` as this node sees them: the link addresses in its running Corosync and in
    #: both copies of corosync.conf, and the addresses of the members' names
    local: dict[str, str] = field(default_factory=dict)
    ports: Collection[int] = ()  #: the UDP ports of the links
    #: whether addresses that seem unused may be removed from the rules. False while further addresses may be
    #: in use, as when a file cannot be read.
    may_close: bool = True


def map_addresses(networks: Networks) -> dict[str, str]:
    """Return ``{canonical address: node}`` of all networks."""
    return {ip.canonical(address): node for row in networks.values() for node, address in row.items()}


def replace_addresses(networks: Networks, wrong: Collection[WrongAddress]) -> Networks:
    """Return the networks with the nodes' own addresses in place of wrong ones.

    If a node has the address that the pillar gives to another node, the pillar may have swapped the two. So
    the first node keeps its pillar address until the other node has reported its actual address too.
    """
    corrected = {name: dict(addresses) for name, addresses in networks.items()}
    known = {(row.network, row.node) for row in wrong}
    for row in wrong:
        holders = [node for node, address in networks[row.network].items() if address == row.actual]
        if all((row.network, node) in known for node in holders):
            corrected[row.network][row.node] = row.actual
    return corrected


def are_names_split(names: dict[str, list[str]], networks: Networks) -> bool:
    """Return whether the node names are not all on one network of the pillar, as in the middle of a move.

    A node whose name has moved then still connects to the others' names on the old network, and thus from its
    old address. No file shows that this address is in use, so the firewall must not close unused addresses.

    :param names: ``{member: addresses of its name}``. Only the first address counts, because pmxcfs publishes
        only one.
    """
    published = {names[node][0] for row in networks.values() for node in row if names.get(node)}
    return len(published) > 1 and not any(
        published.issubset(map(ip.canonical, row.values())) for row in networks.values()
    )


def add_members(rules: Rules, present: Rules | None, used: UsedAddresses) -> Rules:
    """Return the rules, extended by the addresses and ports that the cluster uses and ``rules`` lacks.

    :param rules: The rules that the pillar asks for.
    :param present: The firewall's current rules, which the result will replace. An address from them is kept
        if they note that another member uses it, or if ``used.may_close`` is False.
    """
    networks = _extend_networks(rules["networks"], present["networks"] if present else {}, used)
    more_ports = [port for port in firewall.more_ports(used.ports) if port not in rules["ports"]]
    return rules | {"networks": networks, "ports": [*rules["ports"], *more_ports]}


def _extend_networks(networks: Networks, present: Networks, used: UsedAddresses) -> Networks:
    """Return the networks, plus extra ones such as ``in-use`` for the used addresses that no network has."""
    kept: dict[str, tuple[str, str]] = {}
    witnesses: dict[str, set[str]] = {address: {used.node} for address in used.local}
    for label, row in present.items():
        name = label.rstrip("+")
        for node, address in row.items():
            if not used.may_close:
                kept[address] = node, name
            if name.startswith(_IN_USE_BY):
                others = set(name.removeprefix(_IN_USE_BY).split(",")) - {used.node}
                witnesses.setdefault(address, set()).update(others.intersection(used.members))
    owners = used.local | map_addresses(present)
    for address, nodes in witnesses.items():
        if nodes and (address not in kept or kept[address][1].startswith(_IN_USE_BY)):
            kept[address] = owners[address], _IN_USE_BY + ",".join(sorted(nodes))
    kept |= {address: (node, IN_USE) for address, node in used.shared.items()}
    extended = {label: dict(row) for label, row in networks.items()}
    for address in sorted(kept.keys() - map_addresses(networks).keys()):
        node, label = kept[address]
        while node in extended.get(label, ()):
            label += "+"
        extended.setdefault(label, {})[node] = address
    return extended
