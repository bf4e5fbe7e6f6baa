"""Whether a network or the nodes are at fault: the one rule for guard, watch, status and runs. Pure.

A write that hangs proves nothing against a network: a slow disk, a stuck pmxcfs and a Corosync that stands
still have the same effect. The last also takes its links down, which its peers cannot tell from a cut.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass


class Culprit(enum.Enum):
    """The cause of a link that fails or a write that hangs."""

    NETWORK = "network"
    PAUSE = "pause"  #: a node's Corosync stood still
    NODES = "nodes"  #: nothing speaks against the network, which leaves the disks and pmxcfs


@dataclass(frozen=True)
class Evidence:
    """What was observed on a path between two nodes. What nobody has observed keeps its default."""

    #: test packets or knet's pings are lost, or large ones dropped.
    #: False if full-size ones pass; None if not measured.
    loses_packets: bool | None = None
    has_link_failed: bool = False  #: a link on it is down, or keeps failing
    is_resending: bool = False  #: Totem keeps resending
    has_paused: bool = False  #: meanwhile, a Corosync that these signs depend on stood still
    do_all_writes_hang: bool = False  #: on every member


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
