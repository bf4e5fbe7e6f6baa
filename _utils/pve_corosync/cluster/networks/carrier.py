"""A step's *carrier*: the network on which Corosync sends while the step goes through ``/etc/pve``. Pure.

No failover can start while a run holds the nodes. So nobody waits long for a step whose carrier has failed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from pve_corosync.cluster.networks import blame
from pve_corosync.cluster.networks.samples import FAILED_AFTER_S, Sample, collect_evidence
from pve_corosync.cluster.node import Node

#: seconds after which a node that waits for a step checks the carrier. pmxcfs alone holds a reload for one.
CHECK_AFTER_S = FAILED_AFTER_S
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


def has_failed(samples: Sequence[Sample], carrier: Mapping[str, str]) -> bool:
    """Return whether a step hangs because of its carrier. Beside another link, a cut delays nothing."""
    evidence = collect_evidence(samples, carrier, hangs=True)
    evidence = replace(evidence, has_link_failed=is_cut_off(samples[-1].node, carrier))
    return blame.find_culprit(evidence) is blame.Culprit.NETWORK
