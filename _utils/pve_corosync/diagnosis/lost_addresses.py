"""Notes on how to edit the pillar if a node has lost an address for good. Pure.

The facts do not show whether the address has changed, or a tunnel is merely down. So the notes advise
restoring the address first, and offer the edit as an alternative. An address that the node's interfaces file
still has needs no edit, because its network card has only failed or was renamed.
"""

from __future__ import annotations

from pve_corosync import addresses as ip
from pve_corosync import commands
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis.diagnosis import Command, Diagnosis
from pve_corosync.messages import format_message


def describe_pillar_edits(diagnosis: Diagnosis) -> list[str]:
    """Return notes that tell the operator which addresses to correct in the pillar.

    A pillar address is lost if its node has it neither on an interface nor in its network configuration.
    There is a note with the pillar key of each lost address, and a note for each network that all nodes have
    lost.
    """
    networks = diagnosis.layouts[diagnosis.wanted].networks
    keys = []
    removals = []
    for network, addresses in networks.items():
        losers = [node for node in diagnosis.nodes.values() if _has_lost(node, addresses.get(node.name))]
        for node in losers:
            unlisted = _list_unlisted(node, networks)
            key = "lost-address/key" if unlisted else "lost-address/key-alone"
            old = addresses[node.name]
            keys.append(format_message(key, node=node.name, network=network, old=old, unlisted=unlisted))
        if len(losers) == len(addresses):
            removals.append(format_message("lost-address/network", network=network))
    if not keys:
        return []
    if diagnosis.on_node:
        next_step = [format_message("lost-address/on-console")]
    else:
        next_step = Command(commands.command("status")).format_note("lost-address/then")
    return [format_message("lost-address", count=len(keys)), *keys, *removals, *next_step]


def _has_lost(node: Node, address: str | None) -> bool:
    """Return whether a member has this pillar address neither on an interface nor in its configuration."""
    if not address or node.fresh:
        return False
    return node.lacks(address) and address not in node.missing_addresses


def _list_unlisted(node: Node, networks: dict[str, dict[str, str]]) -> list[str]:
    """Return a node's addresses that the pillar lacks, each with its interface."""
    listed = {addresses.get(node.name) for addresses in networks.values()}
    return [
        format_message("lost-address/unlisted", address=address, interface=interface)
        for address, (interface, _subnet) in node.own.items()
        if address not in listed and not ip.unusable(address)
    ]
