"""Which states of a cluster are worth a mail, and when. Pure.

A topic is an outage, a network that is down, or a proven repair. Each mail names all topics of its time, so
none of them has another while it lasts.
"""

from __future__ import annotations

import math
from dataclasses import replace

from pve_corosync.cluster.layouts.layout_record import WATCH
from pve_corosync.cluster.networks.load import list_full
from pve_corosync.diagnosis.failover_notes import find_failback_wait
from pve_corosync.pillar.config import ClusterConfig, WatchPolicy
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.readiness import has_outage
from pve_corosync.watch.state import HOUR_S, State
from pve_corosync.watch.watched_cluster import WatchedCluster

#: some node cannot write; no node has quorum; the failback waits only for its command.
OUTAGE, NO_QUORUM, REPAIRED = "outage", "no-quorum", "repaired"
#: with a check that takes two minutes more, the mail on an outage comes within five.
OUTAGE_S = 180


def note_topics(
    state: State, decision: Decision, seen: WatchedCluster, config: ClusterConfig, now: float
) -> State:
    """Return the state with the topics that a check has seen."""
    kept = state.mail
    pin = seen.pin
    topics = {f"down:{name}" for name in seen.diagnosis.failed_networks.keys() - list_full(seen.view)}
    told = set(kept.told)
    awaits_repair = False
    if has_outage(seen.diagnosis):
        topics |= {OUTAGE} if seen.diagnosis.quorate else {OUTAGE, NO_QUORUM}
    running = [node.runs for node in seen.diagnosis.nodes.values()]
    if not running or (not all(running) and decision.do == "wait"):  # a busy daemon reports no links
        topics.update(kept.since)
    elif sum(running) < 2:  # it takes two nodes to see a network's repair
        topics |= told - {OUTAGE, NO_QUORUM, REPAIRED}
    if pin:
        networks = pin.list_left(config.networks)
        left = {f"down:{name}" for name in networks}
        awaits_repair = kept.awaits_repair or any(name in seen.view.down for name in networks)
        if pin.is_held(now):  # announced work
            topics -= left
        elif pin.by == WATCH and abs(now - pin.since) < OUTAGE_S and REPAIRED not in told:
            told |= left  # the mail on that failover may be another master's
    wait = find_failback_wait(seen.diagnosis) if awaits_repair and not state.away else None
    is_proven = decision.why["code"] == "watch-home-ready" or (wait and not wait.reason)
    if is_proven and config.failback != "auto":
        topics.add(REPAIRED)
    # while the failover lasts, a short relapse makes its repair no news
    told = {topic for topic in told if topic in topics or (pin and topic == REPAIRED)}
    since = {topic: min(now, kept.since.get(topic, now)) for topic in sorted(topics)}
    return replace(state, mail=replace(kept, since=since, told=sorted(told), awaits_repair=awaits_repair))


def find_mail_time(state: State, policy: WatchPolicy) -> float:
    """Return when the first topic that root does not know has lasted long enough; infinite without one."""
    kept = state.mail
    # after its own failover, the watch has waited for the proof already
    delays = {OUTAGE: OUTAGE_S, NO_QUORUM: OUTAGE_S, REPAIRED: 0 if state.away else policy.healthy_for}
    times = [at + delays.get(topic, HOUR_S) for topic, at in kept.since.items() if topic not in kept.told]
    return min(times, default=math.inf)
