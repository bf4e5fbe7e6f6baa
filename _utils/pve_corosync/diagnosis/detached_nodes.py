"""Nodes whose own interfaces show why none of their links works: no address, or no carrier. Pure."""

from __future__ import annotations

from pve_corosync.cluster.networks.paths import is_unplugged
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis.diagnosis import Command, Diagnosis
from pve_corosync.messages import format_message


def advise_new_addresses(diagnosis: Diagnosis) -> tuple[str, Command] | None:
    """Return the advice if detached nodes lack addresses that the pillar still has.

    ``lost_addresses`` adds the edit of the pillar, unless the cards have failed.
    """
    nodes = []
    for name, node in sorted(_find_detached(diagnosis).items()):
        in_pillar = {addresses.get(name) for addresses in diagnosis.layout.networks.values()}
        if any(map(node.lacks, in_pillar.intersection(_list_link_addresses(node)))):
            nodes.append(name)
    return (format_message("detached/address", nodes=nodes), Command()) if nodes else None


def advise_cable_check(diagnosis: Diagnosis) -> tuple[str, Command] | None:
    """Return the advice if detached nodes have lost a carrier."""
    places = {
        format_message("detached/interface", interface=node.own[address][0], node=name)
        for name, node in _find_detached(diagnosis).items()
        for address in _list_link_addresses(node)
        if is_unplugged(node, address)
    }
    return (format_message("detached/carrier", places=sorted(places)), Command()) if places else None


def list_readdressed(diagnosis: Diagnosis) -> list[str]:
    """Return the detached nodes that lack an address of their own corosync.conf."""
    detached = _find_detached(diagnosis)
    return [name for name, node in detached.items() if any(map(node.lacks, _list_link_addresses(node)))]


def _find_detached(diagnosis: Diagnosis) -> dict[str, Node]:
    nodes = {name: diagnosis.nodes[name] for name in diagnosis.list_inquorate()}
    return {
        name: node
        for name, node in nodes.items()
        if all(node.lacks(address) or is_unplugged(node, address) for address in _list_link_addresses(node))
    }


def _list_link_addresses(node: Node) -> list[str]:
    return [row[node.name] for row in (node.running or node.configured).values() if node.name in row]
