"""Advice on detached nodes. Pure.

A node is *detached* if it lacks quorum, and each of its links has lost either its address or its carrier.
"""

from __future__ import annotations

from pve_corosync.cluster.networks.paths import is_unplugged
from pve_corosync.cluster.node import Node
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.messages import format_message


def advise_new_addresses(diagnosis: Diagnosis) -> str | None:
    """Return the advice for detached nodes that have lost a link address which the pillar still lists.

    Return None if there is no such node. ``lost_addresses.py`` adds a note on how to edit the pillar, unless
    the address is missing because a network card has failed.
    """
    nodes = []
    for name, node in sorted(_find_detached(diagnosis).items()):
        in_pillar = {addresses.get(name) for addresses in diagnosis.layout.networks.values()}
        if any(map(node.lacks, in_pillar.intersection(_list_link_addresses(node)))):
            nodes.append(name)
    return format_message("detached/address", nodes=nodes) if nodes else None


def advise_cable_check(diagnosis: Diagnosis) -> str | None:
    """Return the advice to check the cables of detached nodes that have lost a carrier, or else None."""
    places = {
        format_message("detached/interface", interface=node.own[address][0], node=name)
        for name, node in _find_detached(diagnosis).items()
        for address in _list_link_addresses(node)
        if is_unplugged(node, address)
    }
    return format_message("detached/carrier", places=sorted(places)) if places else None


def list_readdressed(diagnosis: Diagnosis) -> list[str]:
    """Return the detached nodes whose interfaces lack an address that their corosync.conf gives them.

    A node is detached if it has no quorum, and each of its link addresses is missing or unplugged.
    """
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
