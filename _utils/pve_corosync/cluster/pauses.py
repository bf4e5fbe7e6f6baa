"""Nodes whose Corosync stands still at times, as when they swap, and what that explains. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.tools.pause_record import KEPT

#: token timeouts after a pause until links and membership are back: the token's own, and the consensus.
RECOVERY_TOKENS = 2.2
#: so many seconds after a pause, a daemon that does not answer or has paused before is still at it.
RECENT_S = 45
#: seconds after a pause within which its late answers have arrived, and the beacon has noted them.
ANSWER_S = 2.0


def has_just_paused(node: Node) -> bool:
    """Return whether a pause of a node explains that its links are down, or that writes hang now."""
    token_ms = node.runtime.get("token")
    if node.is_unresponsive or not token_ms:
        return _has_paused_within(node, RECENT_S)
    return _has_paused_within(node, RECOVERY_TOKENS * token_ms / 1000)


def has_run_within(node: Node, seconds: float) -> bool:
    """Return whether a pause has ended within some seconds, and the daemon has had time to answer since."""
    return any(ANSWER_S <= pause["ago"] < seconds for pause in node.pauses)


def keeps_pausing(node: Node) -> bool:
    return len(node.pauses) > 1 and _has_paused_within(node, RECENT_S)


def list_just_paused(cluster: Cluster) -> list[str]:
    return [name for name, node in cluster.answered.items() if has_just_paused(node)]


def count_pauses(nodes: Iterable[Node]) -> float:
    """Return how many recent failures of a link the pauses of its ends explain; all, if a record is full."""
    return sum(len(node.pauses) if len(node.pauses) < KEPT else math.inf for node in nodes)


def _has_paused_within(node: Node, seconds: float) -> bool:
    return any(pause["ago"] <= seconds for pause in node.pauses)
