"""Builds the subject of a mail: first what the watch has done, then the faults, the worst first. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from pve_corosync.cluster.absent_members import find_stalling
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.network_failure import describe_pin, find_faulty_networks
from pve_corosync.messages import format_message
from pve_corosync.report import Verdict
from pve_corosync.watch.mail_topics import PAUSES, REPAIRED, UNENCRYPTED, UNSTABLE
from pve_corosync.watch.readiness import NO_NETWORK, report_blocker
from pve_corosync.watch.state import State


def format_subject(state: State, verdict: Verdict, diagnosis: Diagnosis) -> str:
    topics = state.mail.since
    faulty = {name for name in diagnosis.networks.unstable if UNSTABLE + name in topics}
    faulty.update(find_faulty_networks(diagnosis))
    outcome = state.mail.move.partition(" ")[0]
    causes = faulty.intersection(diagnosis.networks.left) if outcome == "failover" else set()
    news = [*_describe_writes(verdict, diagnosis), *_describe_networks(diagnosis, faulty - causes)]
    news += [format_message(f"mail-subject/{topic}") for topic in (PAUSES, UNENCRYPTED) if topic in topics]
    if not news and state.blocked and state.blocked.blocker.kind != NO_NETWORK:
        news.append(report_blocker(state.blocked.blocker)["text"])
    if REPAIRED in topics:
        news.append(_describe_repair(diagnosis))
    if outcome and state.last:
        news.insert(0, _describe_move(outcome, state.last, diagnosis, causes))
    return f"{diagnosis.name}: {'; '.join(news) or format_message('mail-subject/other')}"


def _describe_move(outcome: str, last: dict, diagnosis: Diagnosis, causes: Collection[str]) -> str:
    words = {"target": last["layout"], "time": diagnosis.format_time(last["time"])}
    if (pin := diagnosis.position.pin) and pin.layout == last["layout"] == diagnosis.active_layout:
        words = describe_pin(diagnosis, pin)
    move = format_message(f"mail-subject/{outcome}", layout=last["layout"], **words)
    if not causes:
        return move
    return format_message("mail-subject/because", move=move, causes=_describe_networks(diagnosis, causes))


def _describe_repair(diagnosis: Diagnosis) -> str:
    """Return the words for a failback that is due. A network that the pillar gives up may still be down."""
    view = diagnosis.networks
    repaired = [name for name in view.left or diagnosis.list_networks(diagnosis.wanted) if view.is_up(name)]
    return format_message("mail-subject/repaired" if repaired else "mail-subject/ready", networks=repaired)


def _describe_writes(verdict: Verdict, diagnosis: Diagnosis) -> Iterator[str]:
    if verdict["kind"] == "halves":
        yield format_message("mail-subject/split-brain")
    elif not diagnosis.quorate and 2 * len(diagnosis.nodes) >= len(diagnosis.layout.nodes):
        yield diagnosis.format_message("mail-subject/quorum")
    elif nodes := diagnosis.list_inquorate():
        yield format_message("mail-subject/inquorate", nodes=nodes)
    if nodes := sorted(name for name, node in diagnosis.nodes.items() if node.quorate and not node.writable):
        yield format_message("mail-subject/writes", nodes=nodes)


def _describe_networks(diagnosis: Diagnosis, faulty: Collection[str]) -> Iterator[str]:
    view = diagnosis.networks
    unstable = {*view.unstable, *find_stalling(view)}.intersection(faulty)
    if down := {*faulty} - unstable:
        yield format_message("mail-subject/down", networks=sorted(down))
    if unstable:
        yield format_message("mail-subject/unstable", networks=sorted(unstable))
