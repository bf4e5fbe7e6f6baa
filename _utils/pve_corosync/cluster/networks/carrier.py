"""A step's *carrier*: the network on which Corosync sends while the step goes through ``/etc/pve``. Pure.

No failover can start while a run has locked the nodes. So a step whose carrier has failed is given up early.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from pve_corosync.cluster.networks import blame
from pve_corosync.cluster.networks.samples import FAILED_AFTER_S, Sample, collect_evidence
from pve_corosync.cluster.node import Node

#: seconds after which a node that waits for a step checks whether the network on which Corosync sends has
#: failed. Even without a fault, pmxcfs delays a reload by one second.
CHECK_AFTER_S = FAILED_AFTER_S
#: seconds between two checks of whether Corosync's network has failed during a step.
CHECK_EVERY_S = 2.0


def is_cut_off(node: Node, carrier: Mapping[str, str]) -> bool:
    """Return whether all links to some peer are down, and the peer answers no ping on the step's network.

    The pings tell a failed network from a paused Corosync, whose kernel still answers them.

    :param node: The local node, with its links and the results of its bursts and pings.
    :param carrier: ``{node: address}`` of the network on which Corosync sends during the step.
    """
    lost = [peer for peer, links in node.links.items() if peer in carrier and not any(links.values())]
    return not all(node.has_reply_from(carrier[peer]) for peer in lost)


def has_failed(samples: Sequence[Sample], carrier: Mapping[str, str]) -> bool:
    """Return whether a step hangs because the network on which Corosync sends has failed.

    The network has failed if it loses packets. Unless Corosync has just paused, it has also failed if a peer
    is cut off (:func:`is_cut_off`), or Corosync keeps retransmitting on it. A link that is merely down does
    not count while another link connects the peer, because it delays nothing.

    :param carrier: ``{node: address}`` of the network on which Corosync sends during the step.
    """
    evidence = collect_evidence(samples, carrier, hangs=True)
    evidence = replace(evidence, has_link_failed=is_cut_off(samples[-1].node, carrier))
    return blame.find_culprit(evidence) is blame.Culprit.NETWORK
