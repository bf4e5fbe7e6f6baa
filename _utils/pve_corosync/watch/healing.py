"""Whether the networks of the pillar's layout have been stable for long enough to fail back. Pure."""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster.quality import Quality, estimate_loss
from pve_corosync.watch.snapshot import ClusterSnapshot, WatchedLink

#: fewer lost pings than this prove nothing, however few were sent.
FEW_PINGS = 5


def track_health(
    kept: dict[str, Any] | None, seen: ClusterSnapshot, links: list[WatchedLink], now: float
) -> dict:
    """Return the record of since when some links have been stable; a new one if they were not all along.

    Their counters also show what happened between two checks, or while the master was away.

    :param kept: what this returned last. :param links: they are up now.
    """
    marks = [[*link.pair, link.number, link.downs] for link in links]
    fresh: dict[str, Any] = {"since": now, "marks": marks, "pings": seen.count_pings(links)}
    if not kept or kept["marks"] != marks or kept["since"] > now:
        return fresh
    record = fresh | kept  # an earlier release kept no pings
    return fresh if any(map(_has_lost_many, record["pings"], fresh["pings"])) else record


def compute_wait(healthy_for: float, instabilities: int) -> float:
    """Return how long the networks must be stable. Each relapse doubles it, so the cluster does not swing.

    :param instabilities: the recent failovers that left an unstable network.
    """
    return healthy_for * 2 ** max(0, instabilities - 1)


def _has_lost_many(before: list[int], after: list[int]) -> bool:
    sent, lost = (new - old for old, new in zip(before, after))
    is_measured = FEW_PINGS <= lost <= sent
    return is_measured and Quality(estimate_loss([{"sent": sent, "lost": lost, "limit": None}])).is_unstable
