"""The choice of the node that writes the cluster file. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.step_outcome import ObservedState, StepOutcome


def choose_writer(
    candidates: Iterable[str], cluster: Cluster, since: Iterable[dict[str, StepOutcome]] = ()
) -> str:
    """Return the node that writes the cluster file: the first that was last seen with a writable /etc/pve,
    else with quorum.

    :param candidates: node names in the order of preference.
    :param since: ``{node: outcome}`` of each step since, in their order.
    """
    last: dict[str, ObservedState] = {}
    for name, node in cluster.answered.items():
        last[name] = {"writable": node.writable, "quorate": node.quorate}
    for outcomes in since:
        last |= {name: outcome["seen"] for name, outcome in outcomes.items()}

    def rank(name: str) -> int:
        state = last.get(name, {})
        return 2 if state.get("writable") else 1 if state.get("quorate") else 0

    return max(candidates, key=rank)
