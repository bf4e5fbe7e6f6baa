"""Recommendations on Corosync links that run over bonds. Pure.

pvecm(1), Corosync Over Bonds: a card may stop passing packets while its link stays up. A balancing bond then
connects only some pairs of nodes, and HA may reset the whole cluster. LACP drops such a card, but at its slow
rate only after 90 seconds, and HA resets after about 60.
"""

from __future__ import annotations

from collections.abc import Iterator

from pve_corosync.addresses import canonical
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found

BALANCING_MODES = ("balance-rr", "balance-xor", "balance-tlb", "balance-alb")
#: The mode of the kernel's LACP bonds; Open vSwitch has other names, and another setting for the rate.
KERNEL_LACP = "802.3ad"


def check_bonds(cluster: Cluster, only_new: bool = False) -> Iterator[Finding]:
    """Yield a recommendation for each link of the layout that is on a risky bond.

    :param only_new: Whether to ignore the nodes on which Corosync already runs a link on that address.
    """
    for number, link in sorted(cluster.links.items()):
        affected: dict[tuple[str, str, str], list[str]] = {}
        for name, node in cluster.members.items():
            address = canonical(link.addresses.get(name, ""))
            if only_new and any(row.get(name) == address for row in node.running.values()):
                continue
            for risk in _list_risks(node, address):
                affected.setdefault(risk, []).append(name)
        for (variant, bond, mode), nodes in affected.items():
            yield found(
                "link-bond", variant, link=number, network=link.network, bond=bond, mode=mode, nodes=nodes
            )


def _list_risks(node: Node, address: str) -> Iterator[tuple[str, str, str]]:
    """Yield ``(message variant, bond, mode)`` for each risky bond that an address of a node depends on."""
    cards = node.list_cards(address)
    for name, bond in node.bonds.items():
        if len(bond["cards"]) < 2 or cards.isdisjoint(bond["cards"]):
            continue
        if bond["mode"] in BALANCING_MODES:
            yield "", name, bond["mode"]
        elif bond["lacp_rate"] == "slow":
            yield "lacp" if bond["mode"] == KERNEL_LACP else "ovs", name, bond["mode"]
