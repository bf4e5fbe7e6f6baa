"""Chooses the node that writes ``/etc/pve/corosync.conf`` in a step. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.step_outcome import ObservedState, StepOutcome


def choose_writer(
    candidates: Iterable[str], cluster: Cluster, since: Iterable[dict[str, StepOutcome]] = ()
) -> str:
    """Return the node that should write ``/etc/pve/corosync.conf``.

    That is the first candidate that was last seen with a writable ``/etc/pve``, else the first with quorum,
    else the first of all.

    :param candidates: Node names in the order of preference.
    :param since: ``{node: outcome}`` for each step that has run since ``cluster`` was observed, in order.
    """
    last: dict[str, ObservedState] = {}
    for name, node in cluster.answered.items():
        last[name] = {"writable": node.writable, "quorate": node.quorate}
    for outcomes in since:
        last |= {name: outcome["seen"] for name, outcome in outcomes.items()}

    def rank(name: str) -> int:
        state = last.get(name, {})
        if state.get("writable"):
            return 2
        return 1 if state.get("quorate") else 0

    return max(candidates, key=rank)
