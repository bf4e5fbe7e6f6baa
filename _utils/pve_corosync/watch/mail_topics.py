"""Decides which conditions of a cluster are worth a mail, and when. Pure.

Such a condition is a *topic*: a fault of a network, of writes or of encryption that status reports, or the
confirmed repair of a network. Each mail covers all topics that exist at that time. A topic that a mail has
covered causes no further mail while it lasts.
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
from pve_corosync.rules.totem import list_exposed
from pve_corosync.watch.decisions import Decision
from pve_corosync.watch.readiness import has_outage
from pve_corosync.watch.state import DAY_S, HOUR_S, MailState, State
from pve_corosync.watch.watched_cluster import WatchedCluster

#: topics. OUTAGE: some node cannot write. NO_QUORUM: no node has quorum. REPAIRED: the network works again,
#: and the failback only waits for the operator's command or for a highstate.
OUTAGE, NO_QUORUM, REPAIRED = "outage", "no-quorum", "repaired"
#: the topic of an outage that only a forced failover ends. Its mail must come before HA resets the nodes.
NEEDS_FORCE = "needs-force"
#: topics whose cause is in a node. READ_ONLY: writes fail. HANGS: writes hang. PAUSES: Corosync keeps
#: pausing.
READ_ONLY, HANGS, PAUSES = "read-only", "hangs", "pauses"
#: the topic of a link that runs on a public network without encryption.
UNENCRYPTED = "unencrypted"
#: prefixes of the topics on a network, as in ``down:vrack``. DOWN: the network has a fault that load does not
#: explain. UNSTABLE: the network is unstable, for whatever reason.
DOWN, UNSTABLE = "down:", "unstable:"
#: the topics that cause at most one mail a day, because every backup job can bring them back.
DAILY = (HANGS, PAUSES, UNSTABLE)
#: seconds that an outage must last before it is mailed. Even if the watch takes another two minutes to check
#: the cluster, the mail then comes within five minutes of the outage's detection.
OUTAGE_S = 180


def note_topics(
    state: State, decision: Decision, seen: WatchedCluster, config: ClusterConfig, now: float
) -> State:
    """Return the state with the mail topics that a check has found, and without those that have ended."""
    kept = state.mail
    pin = seen.pin
    topics = _list_network_topics(seen.diagnosis, kept) | _list_write_topics(seen.diagnosis)
    if list_exposed(seen.diagnosis.topology.cluster):
        topics.add(UNENCRYPTED)
    if decision.needs_force or (OUTAGE in topics and NEEDS_FORCE in kept.since):
        topics.add(NEEDS_FORCE)
    told = set(kept.told)
    awaits_repair = False
    running = [node.runs for node in seen.diagnosis.nodes.values()]
    if not running or (not all(running) and decision.do == "wait"):
        # Keep the earlier topics if this check cannot see the links: a busy Corosync reports none.
        topics.update(kept.since)
    elif sum(running) < 2:
        # Fewer than two nodes run Corosync, so no repair of a network can be seen. Count the network faults
        # that were mailed (``told``) as still present.
        topics.update(topic for topic in told if topic.startswith((DOWN, UNSTABLE)))
    if pin:
        networks = pin.list_left(config.networks)
        left = {kind + name for kind in (DOWN, UNSTABLE) for name in networks}
        awaits_repair = kept.awaits_repair or any(name in seen.view.down for name in networks)
        if pin.is_held(now):
            # The operator has announced work on the networks that the failover has left, so their faults
            # cause no mail.
            topics -= left
        elif pin.by == WATCH and abs(now - pin.since) < OUTAGE_S and REPAIRED not in told:
            # The watch has just failed over. Count the faults of the networks that the failover has left as
            # mailed: the mail on the failover covers them, and another master may send that mail.
            told |= left
    told |= {UNSTABLE + name for name in seen.view.unstable if DOWN + name in told}
    wait = find_failback_wait(seen.diagnosis) if awaits_repair and not state.away else None
    is_proven = decision.why["code"] == "watch-home-ready" or (wait and not wait.reason)
    is_left_to_highstate = wait and wait.reason == wait.rule and config.failback == "auto"
    if is_proven or is_left_to_highstate:
        topics.add(REPAIRED)
    # Forget the mailed topics that have ended. Only REPAIRED stays for as long as the failover lasts, so that
    # a short relapse causes no second mail on the repair.
    told = {topic for topic in told if topic in topics or (pin and topic == REPAIRED)}
    since = {topic: min(now, kept.since.get(topic, now)) for topic in sorted(topics)}
    mailed = {topic: at for topic, at in kept.mailed.items() if 0 <= now - at < DAY_S}
    mail = replace(kept, since=since, told=sorted(told), mailed=mailed, awaits_repair=awaits_repair)
    return replace(state, mail=mail)


def _list_network_topics(diagnosis: Diagnosis, kept: MailState) -> set[str]:
    """Return the topics for the networks that are down or unstable.

    A network that is merely busy gets the topic UNSTABLE and not DOWN, unless a mail has already reported it
    as down. A network's topic is mailed once it has lasted an hour. Transfers that come and go do not switch
    the topic, so they neither restart that hour nor cause another mail.
    """
    view = diagnosis.networks
    faulty = find_faulty_networks(diagnosis)
    full = list_full(view)
    # Loss near the threshold comes and goes. So after its first mail, a lossy network gets only the topic
    # UNSTABLE, which is mailed at most once a day.
    lossy_again = {name for name in view.unstable if UNSTABLE + name in kept.mailed and name not in view.cut}
    only_daily = lossy_again.union(full)
    down = {DOWN + name for name in faulty if name not in only_daily or DOWN + name in kept.told}
    # Measured loss varies, so a network that is already noted as unstable stays so even if this check finds
    # only slight loss. Otherwise the hour that the fault must last before its mail would start again.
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
    """Return the mail state after a mail has been queued: all current topics count as mailed.

    The conditions in :data:`DAILY` are mailed at most once a day. This mail counts towards that limit only
    for those that have lasted for :data:`OUTAGE_S`, so that a brief one does not suppress a later mail.
    """
    mailed = dict(kept.mailed)
    for topic, since in kept.since.items():
        if topic.startswith(DAILY) and now >= since + OUTAGE_S:
            mailed.setdefault(topic, now)
    return replace(kept, told=sorted(kept.since), mailed=mailed)


def find_mail_time(state: State, config: ClusterConfig) -> float:
    """Return when the next mail is due; infinity if every current topic has been mailed.

    A mail is due as soon as one topic that no mail has covered has lasted long enough.
    """
    kept = state.mail
    delays: dict[str, float] = dict.fromkeys((OUTAGE, NO_QUORUM, READ_ONLY, HANGS), OUTAGE_S)
    delays[REPAIRED] = HOUR_S if config.failback == "auto" else 0
    delays[NEEDS_FORCE] = config.watch.hold if config.watch else 0
    if config.watch and not state.away:
        # A repair is mailed only after it has lasted for ``healthy_for``, so add that time. If the watch made
        # the failover itself (``state.away``), REPAIRED appears only after that time anyway.
        delays[REPAIRED] += config.watch.healthy_for
    mail_time = math.inf
    for topic, since in kept.since.items():
        if topic not in kept.told:
            has_lasted_at = since + delays.get(topic, HOUR_S)
            is_allowed_at = kept.mailed.get(topic, -math.inf) + DAY_S
            mail_time = min(mail_time, max(has_lasted_at, is_allowed_at))
    return mail_time
