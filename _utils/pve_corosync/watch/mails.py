"""Composes and sends the mails of an armed watch.

A mail has the first paragraph of status. It is sent after a failover or failback, or for a lasting condition
(``watch.mail_topics``). Only the mails on single VMs, a stopped node and the daily probe go without status.

A check only queues the mails, in the cluster's folder on the master. They are handed to a node once the
watch's lock is free and no run is due, so that no mail delays a failover. The node sends them to root
(``node.mail``).
"""

from __future__ import annotations

import logging
import re
import time
from dataclasses import replace
from typing import Any

from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.network_failure import find_faulty_networks
from pve_corosync.findings import Finding, errors, found
from pve_corosync.history.journal import NAME_FAULTS
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.plan import phases
from pve_corosync.render.screen_blocks import format_verdict
from pve_corosync.report import Report, Verdict
from pve_corosync.verification.ssh_refusal import can_earn_ban
from pve_corosync.watch import readiness
from pve_corosync.watch.followup import REST_TRIES
from pve_corosync.watch.mail_subject import format_subject
from pve_corosync.watch.mail_topics import OUTAGE, READ_ONLY, REPAIRED, note_told
from pve_corosync.watch.state import HOUR_S, ROUTINE_S, Goal, State
from pve_corosync.watch.store import Mail, WatchStore

log = logging.getLogger(__name__)

#: seconds for which the master waits for a node's answer to a call about mail, such as sending one.
SEND_S = 25
#: seconds within which a node drops a second mail on the same move, outage or repair: two masters may send
#: it.
SAME_NEWS_S = 120
#: codes of the findings on a run's side effects. They are collected over all tries of a move, for its mail.
SIDE_EFFECTS = ("watch-certificates", "import-ended")
#: codes of a run's warnings that its mail and its event repeat. They describe the cluster as the run has left
#: it, so only those of the last try count, and they cause no mail by themselves.
MAILED_WARNINGS = (
    *("guest-locked", "guest-lock-stale", "guests-not-started", *NAME_FAULTS),
    *("replication-held", "replication-running", "replication-failed"),
)


def note_senders(state: State, policy: WatchPolicy, observed: Cluster) -> State:
    """Return the state with ``senders`` set to the minions that answer, the best sender of a mail first.

    Nodes with sendmail come first, and among them those with quorum. If the pillar turns mails or failovers
    off, there are no senders, and a pending mail on a move is dropped.
    """
    if not (policy.failover and policy.mail):
        return replace(state, senders=[], mail=replace(state.mail, move="", notes=[]))
    nodes = [*observed.answered.values()]
    nodes.sort(key=lambda node: (node.lacks_sendmail, not node.quorate, node.name))
    return replace(state, senders=[node.minion for node in nodes if node.minion])


def select_findings(moved: Report) -> list[Finding]:
    """Return what root must learn from a run's report: the ``MAILED_WARNINGS`` and the ``SIDE_EFFECTS``."""
    codes = (*MAILED_WARNINGS, *SIDE_EFFECTS)
    findings = [item for item in moved.get("findings", ()) if item["code"] in codes]
    changes = moved.get("fingerprints", {})
    findings += [found("watch-certificates", kind, nodes=nodes) for kind, nodes in changes.items() if nodes]
    return findings


def note_move(state: State, goal: Goal, findings: list[Finding]) -> State:
    """Return the state with a pending mail on a failover or failback, if one try of that move calls for one.

    A mail is due if the move has succeeded, has been given up, or keeps failing. The watch's next check of
    the cluster puts it into the mail queue on the master. No mail becomes pending if ``state.senders``, the
    list of minions that can be asked to send it, is empty.

    :param state: The state after the try.
    :param goal: The pending move, as it was during the try.
    :param findings: The findings that the try has ended with.
    """
    is_first_try = goal.links is None
    earlier = [] if is_first_try else state.move_notes
    side_effects = [_format(item) for item in findings if item["code"] in SIDE_EFFECTS]
    notes = [*dict.fromkeys([format_message("mail/report"), *earlier, *side_effects])]
    state = replace(state, move_notes=notes if state.goal else [])
    outcome = _classify_try(goal, state)
    # A try that began with the links already changed (``goal.links``), and has no earlier notes, has only
    # finished the failover on a skipped node that is back. That failover has had its mail, so only new side
    # effects (replaced certificates, ended imports) are worth another.
    is_told = outcome == "failover" and goal.links and not earlier and not side_effects
    if not outcome or is_told or not state.senders:
        return state
    problems = [_format(item) for item in findings if item["code"] not in SIDE_EFFECTS]
    notes = [format_message(f"mail-move/{outcome}", layout=goal.layout), *problems, *notes, *state.mail.notes]
    key = f"{outcome} {goal.layout} {goal.version}"
    return replace(state, mail=replace(state.mail, move=key, notes=notes))


def _classify_try(goal: Goal, state: State) -> str | None:
    """Return the kind of mail that one try of a failover or failback calls for; None for no mail.

    The kinds are ``failover`` and ``home`` (a failback) for a success, ``given-up`` if the watch tries no
    more, and ``failing`` if it has failed ``REST_TRIES`` times and goes on trying. A successful repeat of the
    run to the active layout gets no mail, because it only completes a move that has had one.

    :param goal: The pending move, as it was during the try.
    :param state: The state after the try.
    """
    if state.last and state.last["ok"]:
        return None if goal.kind == "repeat" else goal.kind
    if not state.goal:
        return "given-up"
    if goal.tries < state.goal.tries == REST_TRIES:
        # The watch gives up neither a link change nor a reload that waits for dpkg, so it mails this once.
        return "failing"
    return None


def is_block_due(state: State, now: float) -> bool:
    """Return whether the watch has been unable to fail over for an hour, for a reason not yet mailed.

    The result is False while the watch is paused or has no minion to send a mail (``senders``), and if the
    reason is only that the cluster has no spare network.
    """
    period = state.blocked
    if not period or not state.senders or now - period.since < HOUR_S or now < state.paused_until:
        return False
    return period.blocker.kind != readiness.NO_NETWORK and period.blocker.reason not in period.mailed


def queue_verdict(store: WatchStore, state: State, verdict: Verdict, diagnosis: Diagnosis) -> State:
    """Queue a mail with the first paragraph of status, and return the state that records the mail.

    Status may omit a faulty network because it has worse to report. The mail names such networks too.
    """
    down = find_faulty_networks(diagnosis)
    named = re.findall(r"[\w-]+", verdict["text"])
    others = diagnosis.describe_down_networks({name: down[name] for name in down if name not in named})
    lines = format_verdict(verdict)
    text = " ".join([verdict["text"], *verdict["also"]])
    lines += [format_message("besides", what=cause) for cause in others if cause not in text]
    if not verdict["command"] and not verdict["ok"]:
        lines.append(format_message("mail/next"))
    state = replace(state, mail=note_told(state.mail, time.time()))
    return queue_mail(store, state, format_subject(state, verdict, diagnosis), "\n".join(lines))


def queue_mail(store: WatchStore, state: State, subject: str, text: str, *news: str) -> State:
    """Queue a mail with this text, plus the paragraphs that the watch's saved state calls for.

    These report the outcome of a failover or failback that is not mailed yet, and why the watch is blocked.

    :param news: Topics of the text that the state does not have.
    :returns: The state in which that move and that blocker count as mailed.
    """
    kept = state.mail
    paragraphs = [*kept.notes[:1], text, *kept.notes[1:]]
    topics = [*sorted(kept.since), *news]
    if period := state.blocked:
        if period.blocker.kind not in (readiness.OUTAGE, readiness.NO_NETWORK):
            # Add a paragraph on why the watch cannot act, unless the reason is the present outage (OUTAGE) or
            # the lack of a spare network (NO_NETWORK). These two would add nothing to the mail.
            paragraphs.append(_format(readiness.report_blocker(period.blocker)))
        topics.append(period.blocker.reason)
        mailed = sorted({*period.mailed, period.blocker.reason})
        state = replace(state, blocked=replace(period, mailed=mailed))
    key = kept.move or " ".join(topics)
    # ``key`` identifies the news. The sending node drops this mail if its previous mail had the same key, and
    # was sent less than ``seconds`` ago. For a move, an outage, failing writes or a repair, that is just long
    # enough to drop a second master's duplicate, so a real recurrence is mailed. For other news it is nearly
    # an hour.
    is_urgent = kept.move or {OUTAGE, READ_ONLY, REPAIRED} & {*topics}
    seconds = SAME_NEWS_S if is_urgent else ROUTINE_S
    store.queue_mail(Mail(subject=subject, body="\n\n".join(paragraphs), key=key, seconds=seconds))
    return replace(state, mail=replace(kept, move="", notes=[]))


def queue_failed_probe(store: WatchStore, state: State, ended: dict) -> State:
    """Queue a mail with the errors in the last line of the daily probe's journal; see :func:`queue_mail`."""
    causes = [*map(_format, errors(ended["findings"]))] or [ended["summary"]]
    key = "mail/probe-stopped" if can_earn_ban(ended["findings"]) else "mail/probe-again"
    paragraphs = [format_message("mail/probe"), *causes, format_message(key, cluster=store.name)]
    subject = format_message("mail-subject/probe", cluster=store.name)
    return queue_mail(store, state, subject, "\n\n".join(paragraphs), "probe")


def queue_notice(
    store: WatchStore, subject_key: str, body: str, key: str = "", seconds: float = SAME_NEWS_S, **words: Any
) -> None:
    """Queue a mail that goes without status, if the watch sends mails.

    :param key: Identifies the news for ``seconds``, as in :func:`queue_mail`. The default is the subject.
    :param words: Further fields of the subject.
    """
    if store.load().senders:
        subject = format_message(subject_key, cluster=store.name, **words)
        store.queue_mail(Mail(subject=subject, body=body, key=key or subject, seconds=seconds))


def queue_stop(store: WatchStore, findings: list[Finding]) -> None:
    """Queue a mail if a run of the watch has left Corosync stopped on nodes, because HA may reset them."""
    for item in findings:
        if item["code"] in ("stepped-back", "watch-stop") and item["data"]["outcome"] == "done":
            queue_notice(store, "mail-subject/stopped", _format(item), nodes=item["data"]["nodes"])


def queue_on_vms(store: WatchStore, subject_key: str, findings: list[Finding]) -> None:
    """Queue one mail with some findings on VMs, if there are any."""
    if guests := [*dict.fromkeys(item["data"]["guest"] for item in findings)]:
        key = " ".join([findings[0]["code"], *guests])
        queue_notice(store, subject_key, "\n\n".join(map(_format, findings)), key, guests=guests)


def exclude_members_without_mail(managed: ManagedCluster, observed: Cluster) -> None:
    """Tell the nodes which members cannot mail an alarm, because they lack the alarm timer or sendmail.

    The alarm timers pass over these members when they choose the node that sends the mail. Nothing is changed
    while a node does not answer. If no member can mail an alarm, none is passed over.
    """
    if observed.silent:
        return
    able = [name for name, node in observed.answered.items() if node.can_send_alarm]
    unable = sorted(row["nodeid"] for name, row in observed.nodelist.items() if able and name not in able)
    nodes = observed.answered.items()
    outdated = [name for name, node in nodes if node.members_without_mail not in (None, unable)]
    if outdated:
        managed.call_nodes(outdated, "corosync.note_members_without_mail", {"nodeids": unable}, SEND_S)


def deliver(store: WatchStore) -> None:
    """Have a node send each queued mail, the oldest first.

    If no node accepts a mail, that mail and all later ones stay queued for the next check.
    """
    with store.open_mail_queue() as queue:
        for path, mail in queue.items():
            if not any(_send(store, minion, mail) for minion in store.load().senders):
                return
            store.remove_mail(path)


def _send(store: WatchStore, minion: str, mail: Mail) -> bool:
    answers = store.master.publish([minion], "corosync.send_mail", dict(mail), SEND_S)
    errors = phases.values([minion], answers)[1]
    if errors:
        log.warning("%s did not send the mail %r: %s", minion, mail["subject"], errors[minion])
    return not errors


def _format(item: Finding) -> str:
    return f"{item['text']}\n    -> {item['remedy']}" if item["remedy"] else item["text"]
