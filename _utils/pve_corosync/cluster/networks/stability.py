"""The rule for a failback that nobody has typed: have the networks been stable for long enough? Pure.

The watch keeps its period on the master, and highstate keeps one on each node. knet's counters show what
happened to a link between two checks. A network without a link is known only from the checks themselves.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypedDict

from pve_corosync.cluster.networks.quality import Quality, estimate_loss
from pve_corosync.cluster.node import Node

#: fewer lost pings than this prove nothing, however few were sent.
FEW_PINGS = 5
#: the wait that a relapse doubles if the pillar asks for none.
RELAPSE_BASE_S = 300
MAX_DOUBLINGS = 10
#: the nodes' answers may be so many seconds old, so only a larger step of the clock shows.
MIN_STEP_S = 30


class _StablePeriod(TypedDict):
    since: float
    marks: list | None  #: the links, with the counts of their failures; None if that check found a fault
    pings: list[list[int]]  #: ``[sent, lost]`` at each end of each link


class StablePeriod(_StablePeriod, total=False):
    """Since when the networks have been stable, and their links' counters at that time."""

    booted: dict[str, float]  #: see :func:`date_boots`


def date_boots(nodes: Iterable[Node], now: float) -> dict[str, float]:
    """Return when nodes have booted, by the caller's clock. If that clock is set, all these times move."""
    return {node.name: round(now - node.uptime) for node in nodes if node.uptime is not None}


def extend_period(kept: StablePeriod | None, fresh: StablePeriod) -> StablePeriod:
    """Return the kept period if nothing has happened since it began, else the one that begins now."""
    if not kept or kept["marks"] != fresh["marks"] or kept["since"] > fresh["since"]:
        return fresh
    period = fresh | kept  # an earlier release kept no pings
    if any(map(_is_interrupted, period["pings"], fresh["pings"])):
        return fresh
    before, after = period.get("booted") or {}, fresh.get("booted", {})
    step = min((after[name] - before[name] for name in after.keys() & before.keys()), default=0)
    if step > MIN_STEP_S:  # the time that the clock has skipped proves nothing
        return period | {"since": min(period["since"] + step, fresh["since"]), "booted": after}
    return period


def compute_wait(required_s: float, relapses: int, stable_s: float = 0) -> float:
    """Return the seconds that the networks must still stay stable. Each relapse doubles the whole time."""
    if relapses:
        required_s = (required_s or RELAPSE_BASE_S) * 2 ** min(relapses, MAX_DOUBLINGS)
    return max(0, required_s - stable_s)


def _is_interrupted(before: list[int], after: list[int]) -> bool:
    """Return whether a link has lost many pings, or a restart of Corosync has reset its counters."""
    sent, lost = (new - old for old, new in zip(before, after))
    if not FEW_PINGS <= lost <= sent:
        return sent < 0
    return Quality(estimate_loss([{"sent": sent, "lost": lost, "limit": None}])).is_unstable
