"""From the first check that finds a fault to the second: when did it begin, and has it lasted? Pure.

A second check before acting is free up to some 6 s after the loss: Corosync carries a waiting reload out only
when its new membership has formed. When a link went down is known from the pings: the beacon notes when the
count of the answered ones last grew, and the first unanswered one was sent one interval later at the latest.
With Proxmox VE's timers that is at most 1.3 s after a cut, and never before it.

An unstable network counts as down. Its links come and go, so a suspicion of it lasts while each check finds
the network unstable, whatever pings were answered in between. If Corosync sends on it, the beacon knows since
when pings are lost or messages resent.

If the beacons have seen the fault for longer than the hold, they stand for the first check.
"""

from __future__ import annotations

from pve_corosync.cluster.networks.load import list_loaded
from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.watch.state import Suspicion
from pve_corosync.watch.watched_cluster import Fault, Link, WatchedCluster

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
    before: Suspicion | None, seen: WatchedCluster, fault: Fault, hold: float, now: float
) -> tuple[Suspicion, float]:
    """Return the suspicion after a check, and the seconds until the next one; 0 if the fault is confirmed.

    :param before: that of the check before.
    """
    view = seen.view
    unstable = fault.networks.keys() & view.unstable.keys()
    links = seen.list_links({name: pairs for name, pairs in fault.networks.items() if name not in unstable})
    if fault.kind == "quorum":  # the outage began with the link that failed last, which may answer again
        apart = [link for link in seen.list_links() if link[0] in seen.diagnosis.separated_pairs]
        links = sorted({*links, *(link for link in apart if not links or _is_counting(seen, link))})
    # no beacon reports the changes of what the master has measured
    is_measured = bool(unstable) or not all(view.linked.get(name, True) for name in fault.networks)
    marks = [_mark_link(seen, link) for link in links]
    gap_s = PING_GAP_S if is_measured else SUSPECT_GAP_S
    if before and not (
        before.first <= now <= before.seen + gap_s and _is_same(before, fault, marks, unstable)
    ):
        before = None
    asked = now - min(look.get("ago") or 0 for look in seen.daemons.values())
    intervals = ((look.get("interval") or {}).values() for look in seen.daemons.values())
    second = max([SECOND_LOOK_S, *(SECOND_LOOK_PINGS * seconds for row in intervals for seconds in row)])
    downtimes = [seen.measure_downtime(link) for link in links]
    if unstable:  # the seconds of the measurement count
        disturbed_s = _measure_disturbance(seen) if fault.kind == "quorum" else 0
        since = asked - min(hold, disturbed_s)
        # a pause of one node has messages resent and writes hang, too
        recorded_s = 0 if any(view.quality(name).stalls for name in unstable) else disturbed_s
        if all(view.quality(name).is_slight for name in unstable):
            recorded_s = 0  # beside a backup, one burst may read twice the true loss
    else:  # an answer needs both directions and both ends, so the end that knows longer counts
        known = [[seconds or 0 for seconds in ends] for ends in downtimes if not is_measured] or [[0]]
        since = asked if is_measured else now - min(hold, *map(max, known))
        recorded_s = min(map(min, known)) - (now - asked)
    since, first = (min(before.since, since), before.first) if before else (since, asked)
    due = max(since + hold, first + second)
    marks = before.links if before else marks
    suspicion = Suspicion(str(fault.kind), first, marks, now, since, due, [*fault.networks], bool(unstable))
    # a check tells of the moment when it began, and a beacon notes an answer up to a second late
    if (before and due <= asked) or recorded_s >= hold + second + SECOND_LOOK_S:
        return suspicion, 0
    is_unknown = not unstable and (is_measured or not links or any(None in ends for ends in downtimes))
    longest = SECOND_LOOK_S if is_unknown and not before else min(hold, PING_S) if is_measured else hold
    return suspicion, max(0.1, min(longest, due - now))


def is_unrefuted(before: Suspicion, seen: WatchedCluster) -> bool:
    """Return whether a suspicion outlives a check that has not found its fault."""
    networks = set(before.networks)
    if before.kind == "primary":  # or a frequent transfer would restart every hold
        return not networks.isdisjoint(list_loaded(seen.view))
    # the write of a node that leaves the membership ends, while those of the others still hang
    hangs = any(node.write_hangs for node in seen.diagnosis.nodes.values())
    return hangs and not networks.isdisjoint(seen.view.slow)


def adopt_outage(hold: float, now: float) -> Suspicion:
    """Return the suspicion after a run that has ended in an outage: the next check confirms it."""
    return Suspicion("quorum", now - HANGING_S, [], now, now - hold, now)


def _is_same(before: Suspicion, fault: Fault, marks: list[list], unstable: set[str]) -> bool:
    """Return whether the same links have been down or unstable since an earlier check."""
    is_same = all(row in marks for row in before.links) and fault.networks.keys() >= {*before.networks}
    return before.kind == fault.kind and (is_same or not unstable.isdisjoint(before.networks))


def _measure_disturbance(seen: WatchedCluster) -> float:
    """Return for how long a beacon has seen trouble on an unstable path that Corosync sends on."""
    times = (seen.read_ends(link, "disturbed_for") for link in seen.list_links(seen.view.disturbing))
    return max((seconds or 0 for ends in times for seconds in ends), default=0)


def _mark_link(seen: WatchedCluster, link: Link) -> list:
    """Return what changes if a link is up in between. knet notices that late, so one answered ping counts."""
    pongs = None if _is_counting(seen, link) else seen.read_ends(link, "pongs")
    return [*link[0], str(link[1]), seen.read_ends(link, "downs"), pongs]


def _is_counting(seen: WatchedCluster, link: Link) -> bool:
    pair, number = link
    return number in seen.view.topology.counting[pair]
