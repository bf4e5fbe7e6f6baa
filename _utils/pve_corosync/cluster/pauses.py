"""Pauses in which a node's Corosync did not run, as when it swaps, and the faults that they explain. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.tools.pause_record import KEPT

#: the time from a pause until links and membership are back, in token timeouts: 1 for the token timeout
#: itself, and 1.2 for the consensus timeout.
RECOVERY_TOKENS = 2.2
#: for so many seconds after a pause, a daemon counts as still pausing if it does not answer, or has paused
#: more than once.
RECENT_S = 45
#: seconds after a pause by which the daemon's delayed answers to pings have arrived, and the beacon has
#: recorded them.
ANSWER_S = 2.0


def has_just_paused(node: Node) -> bool:
    """Return whether a node's Corosync has paused recently enough to explain down links or hanging writes."""
    token_ms = node.runtime.get("token")
    if node.is_unresponsive or not token_ms:
        return _has_paused_within(node, RECENT_S)
    return _has_paused_within(node, RECOVERY_TOKENS * token_ms / 1000)


def has_run_within(node: Node, seconds: float) -> bool:
    """Return whether a node's Corosync process had stopped running, and resumed in the last ``seconds``.

    The pause must have ended at least :data:`ANSWER_S` ago, so that the daemon has had time to answer pings.
    The result is False for a daemon that has not paused.
    """
    return any(ANSWER_S <= pause["ago"] < seconds for pause in node.pauses)


def keeps_pausing(node: Node) -> bool:
    return len(node.pauses) > 1 and _has_paused_within(node, RECENT_S)


def list_just_paused(cluster: Cluster) -> list[str]:
    return [name for name, node in cluster.answered.items() if has_just_paused(node)]


def count_pauses(nodes: Iterable[Node]) -> float:
    """Return the number of recent Corosync pauses on these nodes. Each pause explains one failure of a link.

    The result is infinite if a node's list of pauses is full, because older pauses may then be missing.
    """
    return sum(len(node.pauses) if len(node.pauses) < KEPT else math.inf for node in nodes)


def _has_paused_within(node: Node, seconds: float) -> bool:
    return any(pause["ago"] <= seconds for pause in node.pauses)
