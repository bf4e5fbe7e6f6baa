"""Which states of a cluster are worth a mail, and when. Pure.

A topic is a fault of networks or writes that status reports, or a proven repair. Each mail names all topics
of its time, so none of them has another while it lasts.
"""

from __future__ import annotations

import math
from dataclasses import replace

from pve_corosync.cluster.layouts.layout_record import WATCH
from pve_corosync.cluster.networks.load import list_full
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failover_notes import find_failback_wait
from pve_corosync.diagnosis.network_failure import find_faulty_networks
from pve_corosync.diagnosis.node_faults import find_pauses
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.readiness import has_outage
from pve_corosync.watch.state import DAY_S, HOUR_S, MailState, State
from pve_corosync.watch.watched_cluster import WatchedCluster

#: some node cannot write; no node has quorum; the failback waits only for its command, or for a highstate.
OUTAGE, NO_QUORUM, REPAIRED = "outage", "no-quorum", "repaired"
#: faults in the nodes: writes fail, writes hang, Corosync keeps pausing.
READ_ONLY, HANGS, PAUSES = "read-only", "hangs", "pauses"
#: before a network's name: it has a fault that load does not explain; it is unstable, for whatever reason.
DOWN, UNSTABLE = "down:", "unstable:"
#: every backup may bring these back, so each causes at most one mail a day.
DAILY = (HANGS, PAUSES, UNSTABLE)
#: with a check that takes two minutes more, the mail on an outage comes within five.
OUTAGE_S = 180


def note_topics(
    state: State, decision: Decision, seen: WatchedCluster, config: ClusterConfig, now: float
) -> State:
    """Return the state with the topics that a check has seen."""
    kept = state.mail
    pin = seen.pin
    topics = _list_network_topics(seen.diagnosis, kept) | _list_write_topics(seen.diagnosis)
    told = set(kept.told)
    awaits_repair = False
    running = [node.runs for node in seen.diagnosis.nodes.values()]
    if not running or (not all(running) and decision.do == "wait"):  # a busy daemon reports no links
        topics.update(kept.since)
    elif sum(running) < 2:  # it takes two nodes to see a network's repair
        topics.update(topic for topic in told if topic.startswith((DOWN, UNSTABLE)))
    if pin:
        networks = pin.list_left(config.networks)
        left = {kind + name for kind in (DOWN, UNSTABLE) for name in networks}
        awaits_repair = kept.awaits_repair or any(name in seen.view.down for name in networks)
        if pin.is_held(now):  # announced work
            topics -= left
        elif pin.by == WATCH and abs(now - pin.since) < OUTAGE_S and REPAIRED not in told:
            told |= left  # the mail on that failover may be another master's
    told |= {UNSTABLE + name for name in seen.view.unstable if DOWN + name in told}
    wait = find_failback_wait(seen.diagnosis) if awaits_repair and not state.away else None
    is_proven = decision.why["code"] == "watch-home-ready" or (wait and not wait.reason)
    is_left_to_highstate = wait and wait.reason == wait.rule and config.failback == "auto"
    if is_proven or is_left_to_highstate:
        topics.add(REPAIRED)
    # while the failover lasts, a short relapse makes its repair no news
    told = {topic for topic in told if topic in topics or (pin and topic == REPAIRED)}
    since = {topic: min(now, kept.since.get(topic, now)) for topic in sorted(topics)}
    mailed = {topic: at for topic, at in kept.mailed.items() if 0 <= now - at < DAY_S}
    mail = replace(kept, since=since, told=sorted(told), mailed=mailed, awaits_repair=awaits_repair)
    return replace(state, mail=mail)


def _list_network_topics(diagnosis: Diagnosis, kept: MailState) -> set[str]:
    """Return the topics on networks. Transfers that come and go neither restart the hour nor make news."""
    view = diagnosis.networks
    faulty = find_faulty_networks(diagnosis)
    full = list_full(view)
    # loss near the threshold comes and goes, so after its mail only the daily topic stands for it
    lossy_again = {name for name in view.unstable if UNSTABLE + name in kept.mailed and name not in view.cut}
    only_daily = lossy_again.union(full)
    down = {DOWN + name for name in faulty if name not in only_daily or DOWN + name in kept.told}
    # measured loss varies, so a check that finds it slight does not end its topic
    unstable = {UNSTABLE + name for name in view.unstable if name in faulty or UNSTABLE + name in kept.since}
    return down | unstable


def _list_write_topics(diagnosis: Diagnosis) -> set[str]:
    topics = {PAUSES} if find_pauses(diagnosis.topology.cluster) else set()
    if has_outage(diagnosis):
        return topics | ({OUTAGE} if diagnosis.quorate else {OUTAGE, NO_QUORUM})
    for node in diagnosis.nodes.values():
        if node.quorate and not node.writable:
            topics.add(HANGS if node.write_hangs else READ_ONLY)
    return topics


def note_told(kept: MailState, now: float) -> MailState:
    """Return what root knows after a mail. A fault that has only just begun uses up no daily mail."""
    mailed = dict(kept.mailed)
    for topic, since in kept.since.items():
        if topic.startswith(DAILY) and now >= since + OUTAGE_S:
            mailed.setdefault(topic, now)
    return replace(kept, told=sorted(kept.since), mailed=mailed)


def find_mail_time(state: State, config: ClusterConfig) -> float:
    """Return when the first topic that root does not know has lasted long enough; infinite without one."""
    kept = state.mail
    delays: dict[str, float] = dict.fromkeys((OUTAGE, NO_QUORUM, READ_ONLY, HANGS), OUTAGE_S)
    delays[REPAIRED] = HOUR_S if config.failback == "auto" else 0
    if config.watch and not state.away:  # after its own failover, the watch has waited for the proof already
        delays[REPAIRED] += config.watch.healthy_for
    times = [
        max(since + delays.get(topic, HOUR_S), kept.mailed.get(topic, -math.inf) + DAY_S)
        for topic, since in kept.since.items()
        if topic not in kept.told
    ]
    return min(times, default=math.inf)
