"""The mails of an armed watch: on a failover, a failback, a run that keeps failing, and a lasting block.

A check only queues them, in the cluster's folder. They go to a node once the watch's lock is free and no
run is due, so that no mail delays a rescue. The node passes them to root (``node.mail``).
"""

from __future__ import annotations

import logging
from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.plan import phases
from pve_corosync.report import Report
from pve_corosync.watch import readiness
from pve_corosync.watch.followup import REST_TRIES
from pve_corosync.watch.state import HOUR_S, ROUTINE_S, Goal, State
from pve_corosync.watch.store import Mail, WatchStore

log = logging.getLogger(__name__)

#: seconds for a node to hand a mail to its mail server.
SEND_S = 25
#: two masters report one move within so many seconds.
SAME_MOVE_S = 120


def note_senders(state: State, policy: WatchPolicy, observed: Cluster) -> State:
    """Return the state with the minions that can send a mail now, the best first; none without mails."""
    nodes = [*observed.answered.values()] if policy.failover and policy.mail else []
    nodes.sort(key=lambda node: (node.lacks_sendmail, not node.quorate, node.name))
    return replace(state, senders=[node.minion for node in nodes if node.minion])


def report_certificates(moved: Report) -> list[Finding]:
    """Return the findings on the certificates that a run has replaced."""
    changes = moved.get("fingerprints", {})
    return [found("watch-certificates", kind, nodes=nodes) for kind, nodes in changes.items() if nodes]


def queue_move(store: WatchStore, goal: Goal, state: State, cause: str, findings: list[Finding]) -> None:
    """Queue the mail on a move if this try has ended it, or if it keeps failing.

    :param goal: as it was during the try. :param state: after the try.
    :param cause: the text of the decision. :param findings: those of the event on its end.
    """
    notes = state.move_notes if goal.links is not None else []  # there was an earlier try
    notes = (notes or [cause]) + [_format(item) for item in findings if item["code"] == "watch-certificates"]
    notes = [*dict.fromkeys(notes)]
    if state.goal or state.move_notes:
        store.save(replace(state, move_notes=notes if state.goal else []))
    outcome = _classify_try(goal, state)
    if not outcome or not state.senders:
        return
    problems = [_format(item) for item in findings if item["code"] != "watch-certificates"]
    subject = format_message(f"mail-move/{outcome}", cluster=store.name, layout=goal.layout)
    body = "\n\n".join([*notes, *problems, format_message("mail/next")])
    key = f"{outcome} {goal.layout} {goal.version}"
    store.queue_mail(Mail(subject=subject, body=body, key=key, seconds=SAME_MOVE_S))


def _classify_try(goal: Goal, state: State) -> str | None:
    """Return the kind of mail that a try calls for. A repeat only completes a move that has had its mail."""
    if state.last and state.last["ok"]:
        return None if goal.kind == "repeat" else goal.kind
    if not state.goal:
        return "given-up"
    if goal.tries < state.goal.tries == REST_TRIES:  # it never gives up the links
        return "failing"
    return None


def queue_block(store: WatchStore, state: State, now: float) -> State:
    """Queue the mail on a watch that is blocked now, if that has lasted; return the new state."""
    period = state.blocked
    if not period or not state.senders or now - period.since < HOUR_S or now < state.paused_until:
        return state
    blocker = period.blocker
    if blocker.kind == readiness.NO_NETWORK or blocker.reason in period.mailed:
        return state
    subject = format_message("mail/blocked", cluster=store.name)
    body = _format(readiness.report_blocker(blocker))
    store.queue_mail(Mail(subject=subject, body=body, key=blocker.reason, seconds=ROUTINE_S))
    return replace(state, blocked=replace(period, mailed=[*period.mailed, blocker.reason]))


def deliver(store: WatchStore) -> None:
    """Have nodes send the queued mails, in their order. What no node takes waits for the next check."""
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
