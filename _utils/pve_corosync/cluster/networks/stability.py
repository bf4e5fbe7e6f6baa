"""Whether the networks have been stable for long enough for an automatic failback. Pure.

The watch stores the stable period on the master, and highstate stores it on each node. knet's counters show
what happened to a link between two checks. A network without a link is known only from the checks themselves.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypedDict

from pve_corosync.cluster.networks.quality import Quality, estimate_loss
from pve_corosync.cluster.node import Node

#: the fewest lost pings that can end a stable period, however few pings were sent.
FEW_PINGS = 5
#: the wait in seconds that is doubled after each failback that did not last, if the pillar sets no wait.
RELAPSE_BASE_S = 300
MAX_DOUBLINGS = 10
#: a forward jump of the clock by more seconds than this is not counted as stable time. Smaller jumps are not
#: detected, because the nodes' answers may be this old.
MIN_STEP_S = 30


class _StablePeriod(TypedDict):
    since: float
    #: the links, each with how often it has gone down; None if the check at ``since`` found a fault
    marks: list | None
    pings: list[list[int]]  #: knet's totals ``[sent, lost]`` at each end of each link, at the time ``since``


class StablePeriod(_StablePeriod, total=False):
    """Since when the networks have been stable, and their links' counters at that time."""

    booted: dict[str, float]  #: ``{node: time of its boot}``, which reveals a jump of the clock


def date_boots(nodes: Iterable[Node], now: float) -> dict[str, float]:
    """Return ``{node: time of its boot}``, by the caller's clock.

    If that clock jumps, all these times shift alike, which reveals the jump.
    """
    return {node.name: round(now - node.uptime) for node in nodes if node.uptime is not None}


def extend_period(kept: StablePeriod | None, fresh: StablePeriod) -> StablePeriod:
    """Return the stored period ``kept`` if the links have been stable since it began; otherwise ``fresh``.

    If the clock has jumped ahead, the start of the stored period is moved ahead by as much.

    :param fresh: A period that begins now, with the links' current counters.
    """
    if not kept or kept["marks"] != fresh["marks"] or kept["since"] > fresh["since"]:
        return fresh
    # Take missing keys from ``fresh``, because an earlier release stored the start of the stable time without
    # the links' ping counters (``pings``).
    period = fresh | kept
    if any(map(_is_interrupted, period["pings"], fresh["pings"])):
        return fresh
    before, after = period.get("booted") or {}, fresh.get("booted", {})
    step = min((after[name] - before[name] for name in after.keys() & before.keys()), default=0)
    if step > MIN_STEP_S:  # the clock has jumped ahead, and the skipped time must not count as stable
        return period | {"since": min(period["since"] + step, fresh["since"]), "booted": after}
    return period


def compute_wait(required_s: float, relapses: int, stable_s: float = 0) -> float:
    """Return the seconds for which the networks must still stay stable before an automatic failback.

    :param relapses: The number of failbacks in a row that did not last. Each doubles the required time, up to
        :data:`MAX_DOUBLINGS` times. A required time of 0 is then replaced by :data:`RELAPSE_BASE_S`.
    """
    if relapses:
        required_s = (required_s or RELAPSE_BASE_S) * 2 ** min(relapses, MAX_DOUBLINGS)
    return max(0, required_s - stable_s)


def _is_interrupted(before: list[int], after: list[int]) -> bool:
    """Return whether a link has lost many pings, or a restart of Corosync has reset its counters."""
    sent, lost = (new - old for old, new in zip(before, after))
    if sent < 0:  # the count of sent pings has fallen, so a restart of Corosync has reset it
        return True
    if not FEW_PINGS <= lost <= sent:
        return False
    return Quality(estimate_loss([{"sent": sent, "lost": lost, "limit": None}])).is_unstable
