"""Confirms a fault before the watch acts: when did it begin, and has it lasted for the hold time? Pure.

The *hold time* is how long a fault must last before the watch acts. The first check that finds a fault
records a :class:`Suspicion`, and a second check confirms it. Up to about 6 s after a cut, waiting does not
delay the return of quorum, because Corosync executes a reload only when its new membership has formed. If the
beacons have seen the fault for longer than the hold time, their record replaces the first check.

knet's pings show when a link went down. The beacon notes when the count of answered pings last grew, and the
first unanswered ping was sent at most one interval later. With Proxmox VE's default settings, that ping is
sent at most 1.3 s after a cut, and never before it.

An unstable network counts as down. Its links come and go, so the suspicion lasts as long as each check finds
the network unstable, even if pings were answered in between. If Corosync sends on that network, the beacon
knows since when pings have been lost or messages resent.
"""

from __future__ import annotations

from pve_corosync.cluster.networks.load import list_loaded
from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.watch.state import Suspicion
from pve_corosync.watch.watched_cluster import Fault, Link, WatchedCluster

#: seconds after which a suspicion expires unless a check has seen the fault again. While something is wrong,
#: the beacon sends an event every 10 s.
SUSPECT_GAP_S = 30
#: the most seconds between two checks while a fault is being confirmed on a network that is unstable or has
#: no Corosync link. No beacon reports when such a fault ends.
PING_S = 5
#: replaces SUSPECT_GAP_S for a network that is unstable or has no Corosync link: the seconds after which its
#: suspected fault expires unless a check has seen it again. It is long, to bridge the gap between two
#: processes of the watch.
PING_GAP_S = 150
#: the least seconds between the check that finds a fault and the check that confirms it.
SECOND_LOOK_S = 1
#: the least time between the check that finds a fault and the check that confirms it, in ping intervals of
#: knet. A link that works again has then had time to answer a ping.
SECOND_LOOK_PINGS = 1.25


def judge_fault(
    before: Suspicion | None, seen: WatchedCluster, fault: Fault, hold: float, now: float
) -> tuple[Suspicion, float]:
    """Return the updated suspicion of a fault, and the seconds until the next check; 0 if it is confirmed.

    :param before: The suspicion that the previous check has saved, if any.
    :param hold: The seconds for which the fault must have lasted.
    """
    view = seen.view
    unstable = fault.networks.keys() & view.unstable.keys()
    links = _list_down_links(seen, fault, unstable)
    # Only the master's own tests show that a network is unstable, or that a network with no Corosync link is
    # down. No beacon reports when that changes, so the watch repeats its tests at least every PING_S.
    is_measured = bool(unstable) or not all(view.linked.get(name, True) for name in fault.networks)
    marks = [_mark_link(seen, link) for link in links]
    gap_s = PING_GAP_S if is_measured else SUSPECT_GAP_S
    is_recent = before and before.first <= now <= before.seen + gap_s
    if not (before and is_recent and _is_same(before, fault, marks, unstable)):
        before = None
    asked = now - min(look.get("ago") or 0 for look in seen.daemons.values())
    least_gap_s = _compute_least_gap(seen)
    downtimes = [seen.measure_downtime(link) for link in links]

    # Find when the fault began (since), and for how long the beacons have recorded it (recorded_s).
    if unstable:
        # Date the fault from when the nodes were asked, and not from their answers, so that the time spent
        # measuring the loss counts towards the ``hold`` seconds that the fault must last.
        disturbed_s = measure_disturbance(seen) if fault.kind == "quorum" else 0
        since = asked - min(hold, disturbed_s)
        # A fault that a beacon has seen for long enough normally needs no confirming check. If only hanging
        # writes show it, it does: a pause of one node also causes resent messages and hanging writes.
        recorded_s = 0 if any(view.quality(name).stalls for name in unstable) else disturbed_s
        if all(view.quality(name).is_slight for name in unstable):
            # Slight loss needs a second check too: during a backup, one test may show twice the true loss.
            recorded_s = 0
    else:
        known: list[list[float]] = [[0]]  # for each link, the seconds of downtime that its two ends report
        if downtimes and not is_measured:
            known = [[seconds or 0 for seconds in ends] for ends in downtimes]
        # An answered ping needs both directions and both ends of a link. So the link has been down for the
        # longer of the two times that its ends report.
        since = asked if is_measured else now - min(hold, *map(max, known))
        recorded_s = min(map(min, known)) - (now - asked)

    first = asked
    if before:
        since = min(before.since, since)
        first = before.first
        marks = before.links
    due = max(since + hold, first + least_gap_s)
    suspicion = Suspicion(str(fault.kind), first, marks, now, since, due, [*fault.networks], bool(unstable))
    # ``due`` is the earliest time at which the fault can count as confirmed. Compare it with when the nodes
    # were asked, and not with now, because their answers show the cluster as it was then.
    is_confirmed_by_check = before is not None and due <= asked
    # Without a second check, the downtime that the beacons report must exceed the hold time by a margin,
    # because a beacon notes an answered ping up to a second late.
    is_confirmed_by_beacons = recorded_s >= hold + least_gap_s + SECOND_LOOK_S
    if is_confirmed_by_check or is_confirmed_by_beacons:
        return suspicion, 0

    is_start_unknown = not unstable and (is_measured or not links or any(None in ends for ends in downtimes))
    longest_wait_s = min(hold, PING_S) if is_measured else hold
    if is_start_unknown and not before:
        longest_wait_s = SECOND_LOOK_S
    return suspicion, max(0.1, min(longest_wait_s, due - now))


def is_unrefuted(before: Suspicion, seen: WatchedCluster) -> bool:
    """Return whether to keep an earlier suspicion although this check has not found its fault.

    A suspected fault of the primary network is kept while transfers load that network. Any other is kept
    while the network is slow and writes hang.
    """
    networks = set(before.networks)
    if before.kind == "primary":
        # Moderate packet loss during a migration, replication or backup does not count as a fault, but does
        # not disprove one either. Keep the suspected fault, or frequent transfers would keep restarting the
        # time that it must last.
        return not networks.isdisjoint(list_loaded(seen.view))
    # Keep the suspected fault while the network is slow and writes hang on any node. A node that drops out of
    # the membership no longer reports a hanging test write, but that is no recovery while the writes of the
    # other nodes still hang.
    hangs = any(node.write_hangs for node in seen.diagnosis.nodes.values())
    return hangs and not networks.isdisjoint(seen.view.slow)


def adopt_outage(hold: float, now: float) -> Suspicion:
    """Return the record of a suspected fault for the outage that has stopped a run.

    Its start is backdated by ``hold``, the seconds that a fault must last, so that one check can confirm it.
    """
    return Suspicion("quorum", now - HANGING_S, [], now, now - hold, now)


def _list_down_links(seen: WatchedCluster, fault: Fault, unstable: set[str]) -> list[Link]:
    """Return the links whose downtime shows when a fault began.

    Links on unstable networks come and go, so their downtime does not date the fault, and they are left out.
    Links between nodes that have no connection left can still count: that outage began when the last of them
    failed.
    """
    links = seen.list_links({name: pairs for name, pairs in fault.networks.items() if name not in unstable})
    if fault.kind != "quorum":
        return links
    apart = [link for link in seen.list_links() if link[0] in seen.diagnosis.separated_pairs]
    if links:
        # An outage begins when the last link between two nodes fails. Include that link even if it answers
        # pings again, and is only not connected yet.
        apart = [link for link in apart if _is_counting(seen, link)]
    return sorted({*links, *apart})


def _compute_least_gap(seen: WatchedCluster) -> float:
    """Return the seconds that must lie between two checks, so that a working link can answer a ping."""
    intervals = [gap for look in seen.daemons.values() for gap in (look.get("interval") or {}).values()]
    return max(SECOND_LOOK_S, SECOND_LOOK_PINGS * max(intervals, default=0))


def _is_same(before: Suspicion, fault: Fault, marks: list[list], unstable: set[str]) -> bool:
    """Return whether a fault continues the suspicion of an earlier check.

    The fault must be of the same kind. And either one of the suspected networks is unstable now, or all of
    them still have the fault and the counters of their links (``marks``) are unchanged.
    """
    is_same = all(row in marks for row in before.links) and fault.networks.keys() >= {*before.networks}
    return before.kind == fault.kind and (is_same or not unstable.isdisjoint(before.networks))


def measure_disturbance(seen: WatchedCluster) -> float:
    """Return the longest time in seconds for which a beacon has seen lost pings or resent messages on a link.

    Only links count that Corosync sends on, and whose network is unstable.
    """
    times = (seen.read_ends(link, "disturbed_for") for link in seen.list_links(seen.view.disturbing))
    return max((seconds or 0 for ends in times for seconds in ends), default=0)


def _mark_link(seen: WatchedCluster, link: Link) -> list:
    """Return a link's identity and counters, which differ at the next check if the link was up in between.

    knet is slow to mark a link as up, so the count of answered pings is included: one answer is a change.
    That count is left out for a link that answers pings, but that knet keeps down until it has answered
    enough (its pong count). The count grows there all the time, so the fault would look new at every check.
    """
    pongs = None if _is_counting(seen, link) else seen.read_ends(link, "pongs")
    return [*link[0], str(link[1]), seen.read_ends(link, "downs"), pongs]


def _is_counting(seen: WatchedCluster, link: Link) -> bool:
    pair, number = link
    return number in seen.view.topology.counting[pair]
