"""From the first check that finds a fault to the second: when did it begin, and has it lasted? Pure.

A second check before acting is free up to some 6 s after the loss: Corosync carries a waiting reload out only
when its new membership has formed. When a link went down is known from the pings: the beacon notes when the
count of the answered ones last grew, and the first unanswered one was sent one interval later at the latest.
With Proxmox VE's timers that is at most 1.3 s after a cut, and never before it.

An unstable network counts as down. Its links come and go, so a suspicion of it lasts while each check finds
the network unstable, whatever pings were answered in between. If Corosync sends on it, the beacon knows since
when pings are lost or messages resent.
"""

from __future__ import annotations

import itertools

from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.watch.snapshot import ClusterSnapshot, WatchedLink
from pve_corosync.watch.state import Suspicion

#: two checks of one suspicion are at most so far apart; while something is wrong an event comes every 10 s.
SUSPECT_GAP_S = 30
#: a network without a link is checked this often while it is suspected; between two processes there is a
#: longer gap.
PING_S = 5
PING_GAP_S = 150
#: the least time between the first check and the second, in seconds, and in intervals of knet's pings: one
#: that was sent meanwhile can have been answered.
SECOND_LOOK_S = 1
SECOND_LOOK_PINGS = 1.25


def judge_fault(
    before: Suspicion | None,
    seen: ClusterSnapshot,
    kind: str,
    links: list[WatchedLink],
    hold: float,
    now: float,
) -> tuple[Suspicion, float]:
    """Return the suspicion after a check, and the seconds until the next one; 0 if the fault is confirmed.

    What the nodes know of the time before counts for the hold; a second check follows all the same.

    :param before: that of the check before. :param kind, links: of ``causes.classify_trouble``.
    """
    before = before if before and _has_lasted(before, seen, kind, links, now) else None
    asked = now - min(row.ago for row in seen.answered.values())
    networks = [*dict.fromkeys(link.network for link in links)]
    is_unstable = any(name in seen.unstable for name in networks)
    since = now - min(hold, _measure_downtime(links))
    if is_unstable:  # the seconds of the measurement count
        since = min(since, asked - (min(hold, _measure_disturbance(seen)) if kind == "quorum" else 0))
    since, first = (min(before.since, since), before.first) if before else (since, asked)
    second = max([SECOND_LOOK_S, *(SECOND_LOOK_PINGS * link.interval for link in links)])
    due = max(since + hold, first + second)
    marks = before.links if before else _list_marks(links)
    suspicion = Suspicion(kind, first, marks, now, since, due, networks, is_unstable)
    if before and due <= (asked if is_unstable else now):  # test packets tell of the moment they were sent
        return suspicion, 0
    # a node that does not know of it yet does so a second later, as its beacon looks each second
    is_unknown = not is_unstable and (not links or any(None in link.dead_for for link in links))
    longest = SECOND_LOOK_S if is_unknown and not before else min(hold, PING_S) if _has_pings(links) else hold
    return suspicion, max(0.1, min(longest, due - now))


def adopt_outage(networks: list[str | None], now: float) -> Suspicion:
    """Return the suspicion after a run that has stopped for an outage: its own check was the first one."""
    since = now - HANGING_S
    return Suspicion("quorum", since, [], now, since, now, networks)


def _has_lasted(
    before: Suspicion, seen: ClusterSnapshot, kind: str, links: list[WatchedLink], now: float
) -> bool:
    """Return whether the same links have been down or unstable since an earlier check."""
    marks, networks = _list_marks(links), {link.network for link in links}
    is_same = all(row in marks for row in before.links) and networks.issuperset(before.networks)
    return (
        before.kind == kind
        and before.first <= now <= before.seen + (PING_GAP_S if _has_pings(links) else SUSPECT_GAP_S)
        and (is_same or not (seen.unstable.keys() & networks).isdisjoint(before.networks))
    )


def _measure_downtime(links: list[WatchedLink]) -> float:
    """Return for how long all of some links are known to be down.

    An answered ping needs both directions and both ends, so of two ends the one that knows longer counts.
    """
    return min((max(seconds or 0 for seconds in link.dead_for) for link in links), default=0)


def _measure_disturbance(seen: ClusterSnapshot) -> float:
    """Return for how long a beacon has seen trouble on an unstable path that Corosync sends on."""
    times = [
        seen.answered[name].disturbed_for.get(peer, {}).get(link.number, 0)
        for link in seen.links
        if link.network in seen.stalling and link.pair in seen.unstable[link.network].pairs
        for name, peer in itertools.permutations(link.pair)
    ]
    return max(times, default=0)


def _has_pings(links: list[WatchedLink]) -> bool:
    """Return whether some are paths that the master has measured: no beacon reports their changes."""
    return any(not link.number for link in links)


def _list_marks(links: list[WatchedLink]) -> list[list]:
    """Return by what a link is known that was up in between.

    knet calls a link down 1 to 2 s late and up as late; one answered ping is a sign of life.
    """
    return sorted([*link.pair, link.number, link.downs, link.pongs] for link in links)
