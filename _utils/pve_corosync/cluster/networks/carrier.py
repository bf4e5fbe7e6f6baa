"""A step's *carrier*: the network on which Corosync sends while the step goes through ``/etc/pve``. Pure.

No failover can start while a run holds the nodes. So nobody waits long for a step whose carrier has failed.
"""

from __future__ import annotations

from collections.abc import Mapping

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.writes import HANGING_S

#: seconds after which a node that waits for a step checks the carrier. pmxcfs alone holds a reload for one.
CHECK_AFTER_S = HANGING_S + 1
#: seconds between two such checks.
CHECK_EVERY_S = 2.0


def is_cut_off(node: Node, carrier: Mapping[str, str]) -> bool:
    """Return whether a peer has no link left, and its kernel is silent too, unlike that of a paused daemon.

    :param node: with its links, bursts and pings. :param carrier: ``{node: address}``.
    """
    lost = [
        carrier[peer] for peer, links in node.links.items() if peer in carrier and not any(links.values())
    ]
    return any(address not in node.bursts and not node.pings.get(address) for address in lost)


def shows_failed_carrier(node: Node, carrier: Mapping[str, str]) -> bool:
    """Return whether a node's facts show that a carrier is cut or unstable."""
    disturbing = quality.list_disturbing_paths(Cluster({node.name: node}))
    return is_cut_off(node, carrier) or any(ends.items() <= carrier.items() for ends in disturbing)
