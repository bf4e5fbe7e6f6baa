"""Whether a network or the nodes are at fault. Write guard, watch, status and runs share this rule. Pure.

A hanging write does not prove that a network has failed. A slow disk, a stuck pmxcfs and a paused Corosync
have the same effect. A paused Corosync also takes its links down, which looks like a failed network to its
peers.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass


class Culprit(enum.Enum):
    """The cause of a link that fails or a write that hangs."""

    NETWORK = "network"
    PAUSE = "pause"  #: a node's Corosync has paused
    NODES = "nodes"  #: there is no sign of a network fault, so a disk or pmxcfs is assumed to be the cause


@dataclass(frozen=True)
class Evidence:
    """The observations on a path between two nodes. A field keeps its default if it was not observed."""

    #: True if test packets or knet's pings are lost, or large packets are dropped. False if full-size packets
    #: pass, and None if nothing was measured.
    loses_packets: bool | None = None
    has_link_failed: bool = False  #: a link on the path is down, or keeps failing
    is_resending: bool = False  #: Corosync keeps retransmitting messages
    has_paused: bool = False  #: Corosync has just paused on a node, which could explain the other signs
    do_all_writes_hang: bool = False  #: writes to ``/etc/pve`` hang on every member


def find_culprit(evidence: Evidence) -> Culprit:
    """Return the cause of a fault. Only :attr:`Culprit.NETWORK` justifies a block, failover or rollback."""
    if evidence.loses_packets:
        return Culprit.NETWORK
    if evidence.has_paused:
        return Culprit.PAUSE
    if evidence.has_link_failed or evidence.is_resending:
        return Culprit.NETWORK
    is_only_sign = evidence.do_all_writes_hang and evidence.loses_packets is None
    return Culprit.NETWORK if is_only_sign else Culprit.NODES
