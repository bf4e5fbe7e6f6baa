"""The verdict: what is true of the cluster now, and what to type. Pure; its words are in ``messages``.

Silence proves nothing: what a node did not report is named as not known, and nothing follows from it.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from typing import Any

from pve_corosync import commands
from pve_corosync.api import exit_codes
from pve_corosync.cluster import state_rows
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.layout_record import WATCH
from pve_corosync.cluster.node import Presence
from pve_corosync.commands import Console
from pve_corosync.diagnosis import (
    failover_notes,
    firewall_rules,
    ha_notes,
    health,
    lost_addresses,
    manual_work,
    moved_names,
    network_failure,
    network_users,
    next_outage,
    node_faults,
    outage,
    qdevice_vote,
    unfinished_run,
)
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import (
    Command,
    Conclusion,
    Diagnosis,
    diagnose_request,
    pick_command,
    summarize_findings,
)
from pve_corosync.findings import Finding, alarms, errors
from pve_corosync.history.journal import is_preview
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan import planner
from pve_corosync.plan.request import Request
from pve_corosync.report import PastRun, Report, Verdict
from pve_corosync.results import UNDER_WAY
from pve_corosync.rules.forced_quorum import check_join, find_forced_quorum
from pve_corosync.tools import pve
from pve_corosync.verification import checklist, repairs
from pve_corosync.verification.acceptance import check_layout
from pve_corosync.verification.ha_release import find_pending_undo

#: kinds with which the operator need not act.
WELL = ("away", "healthy", "no-failover", "unverified", network_failure.COUNTING)
#: where nothing but the failover matters.
DIRE = (
    "unreachable no-code no-facts other-code fresh stopped halves no-quorum cut-off unstable paused".split()
)
#: quorum, and no writable /etc/pve.
READ_ONLY = "read-only"

#: alarms that an edit of the pillar causes or cures.
EDIT_CAUSES = ("redundancy-lost", "name-not-primary", "name-astray")

#: the pillar means other nodes than there are; what reports most stands first.
IDENTITY = (
    "node-not-in-cluster node-other-name node-misnamed minion-other nodeid-mismatch node-not-in-pillar"
).split()


def verdict(observed: Cluster, layouts: dict[str, Layout], wanted: str, **more: Any) -> Verdict:
    """Return what is true of the cluster, and the command that helps.

    :param layouts: ``{name: layout}``, all of the pillar, resolved. :param wanted: the pillar's choice.
    :param more: further parameters of :class:`Diagnosis`.
    """
    return judge(Diagnosis(observed, layouts, wanted, **more))


def judge(case: Diagnosis) -> Verdict:
    """Return the verdict on a diagnosis."""
    conclusion = next(filter(None, (rule(case) for rule in RULES)), None) or health.conclude(case)
    conclusion = next_outage.note_failed_ports(case, conclusion)
    kind, command = conclusion.kind, conclusion.command
    notes = ha_notes.describe_reset(case.nodes, case.now) or ha_notes.describe_stall(case.observed)
    notes += [*command.notes, *conclusion.notes, *lost_addresses.describe_pillar_edits(case)]
    faults = [fact for fact, is_fault in health.list_objections(case) if is_fault] if kind in WELL else []
    notes += [format_message("besides", what=fact) for fact in faults if case.active_layouts]
    answer: Verdict = {
        "kind": kind,
        "ok": kind in WELL and not faults and not conclusion.has_fault,
        "text": conclusion.text,
        "command": command.line,
        "also": notes + _list_side_notes(case, conclusion),
    }
    if commands.IS_PACKAGE and (kind == "other-code" or _is_sync(case, command)):
        answer["text"] += f" {format_message('code/installed')}"
    if case.quorate and kind not in DIRE:
        answer["next"] = next_outage.build_report(case)
    if command.failover is not None:
        answer["failover"] = command.failover
    if conclusion.after_repair:
        answer["after_repair"] = [*conclusion.after_repair]
    if command.consoles:
        answer["on"] = [*command.consoles]
    return answer


def _list_side_notes(case: Diagnosis, conclusion: Conclusion) -> list[str]:
    """Return the notes on what else is the matter."""
    kind, cluster = conclusion.kind, case.topology.cluster
    notes = [] if kind == "busy" else unfinished_run.describe_fired_guards(case)
    notes += manual_work.list_side_notes(case, conclusion)
    if kind not in ("fresh", "busy") and (installed := case.list_nodes(Presence.FRESH)):
        join = Command(commands.command("rebuild", installed[0]))
        notes += join.format_note("fresh/later", node=installed[0])
    if case.quorate and kind not in DIRE:
        notes += ha_notes.describe_maintenance(case)
    if case.quorate and kind not in (*DIRE, "busy"):
        notes += failover_notes.describe_failover(case)
    if case.quorate and kind not in (*DIRE, READ_ONLY):
        notes += network_users.describe_shared_link(cluster)
    if kind in WELL:
        notes += network_users.describe_risks(cluster)
    else:
        notes += network_users.describe_outage(cluster, case.failed_networks)
    if kind not in ("last-run", "busy"):
        notes += unfinished_run.describe_unfinished_run(case)
    if case.without_code and not _is_sync(case, conclusion.command):
        install = f" {format_message('code/installed')}" if commands.IS_PACKAGE else ""
        sync = case.sync_command()
        notes += sync.format_note("unheard/code-note", nodes=case.without_code, install=install)
    if case.planned_text and kind != "away":
        notes.append(format_message("on-purpose/besides", planned=case.planned_text))
    return notes


def _is_sync(case: Diagnosis, command: Command) -> bool:
    return bool(case.without_code) and command.line == case.sync_command().line


def of_request(request: Request, observed: Cluster, findings: Iterable[Finding] = (), **more: Any) -> Verdict:
    """Return the verdict on what was observed for a request: see :func:`verdict`."""
    return judge(diagnose_request(request, observed, findings, **more))


def attach(
    report: Report,
    request: Request,
    observed: Cluster,
    kinds: Iterable[str] = DIRE,
    list_states: Callable[[Cluster], list[dict]] = state_rows.list_node_states,
    **more: Any,
) -> Report:
    """Put the verdict into a report that does not bring the quorum back, where there is none: it fails then.

    :param report: of a plan or of a run, changed in place and returned. :param request: what was asked for.
    :param kinds: of the verdicts that matter.
    :param list_states: renews the report's ``state``; a run may know more than the facts show.
    """
    if report.get("steps") and not report.get("retcode"):
        return report
    judged = of_request(request, observed, report.get("findings") or (), **more)
    fails_again = report.get("result") == "failed" and find_forced_quorum(request.view(observed))
    if judged["kind"] in kinds or fails_again:
        report |= {"verdict": judged, "retcode": exit_codes.FAILED}
        if report.get("state"):
            report["state"] = list_states(observed)
        if report.get("result") in ("planned", "already"):
            report |= {"result": "refused", "summary": "this layout does not help, nothing was changed"}
    return report


def attach_fault(report: Report, request: Request, observed: Cluster, **more: Any) -> None:
    """Give a failed run the verdict of status, if that finds a fault which a repeat would only meet again."""
    judged = of_request(request, observed, **more)
    if judged["kind"] in (*DIRE, network_failure.KIND, "busy"):
        report["verdict"] = judged


def of_pillar(name: str, state: list[dict], broken: list[Finding]) -> Verdict:
    """Return the verdict where the pillar cannot be read, so that nothing can be planned.

    :param name: the cluster, or the node that sees itself only.
    """
    quorate = [row["quorate"] for row in state if row["answers"]]
    quorum = format_message("quorum" if any(quorate) else "quorum/none" if quorate else "quorum/unknown")
    key = "pillar/none" if broken[0]["code"] == "pillar-none" else "pillar"
    text = format_message(key, cluster=name, quorum=quorum, why=summarize_findings(broken))
    command = pick_command(broken)
    return {"kind": "pillar", "ok": False, "text": text, "command": command.line, "also": [*command.notes]}


def unreachable(case: Diagnosis) -> Conclusion | None:
    if case.nodes:
        return None
    text = case.format_message("unknown", unheard=case.describe_unreachable())
    if case.without_code:
        return Conclusion("no-code", text, case.sync_command())
    if refusing := case.list_nodes(Presence.REFUSES):
        return Conclusion("no-facts", text, case.node_command(refusing, "corosync.facts"))
    over_ssh = Console("", tuple((node, case.layout.minion(node)) for node in case.members))
    notes = Command(over_ssh.command("corosync.status", case.members)).format_note("unreachable/ssh")
    notes += Command(Console().command("corosync.status")).format_note("unreachable/console")
    text = case.format_message("unreachable", nodes=case.members)
    return Conclusion("unreachable", text, case.node_command(case.members, "test.ping"), notes)


def other_code(case: Diagnosis) -> Conclusion | None:
    """A node needs the master's code for a run. A failover syncs an outdated node by itself."""
    differing = [item["data"] for item in errors(case.findings) if item["code"] == "code-differs"]
    if not differing or case.networks.needs_failover:
        return None
    of_master = differing[0].get("nodes")  # one finding for all, else one a node
    nodes = sorted(of_master or {data["node"] for data in differing})
    text = case.format_message("code/master" if of_master else "code", nodes=nodes)
    sync = case.node_command(nodes, commands.SYNC)
    if commands.IS_PACKAGE:
        return Conclusion("other-code", text, sync)
    if of_master:
        return Conclusion("other-code", text, Command(f"{commands.salt_run(commands.SYNC)} && {sync.line}"))
    return Conclusion("other-code", text, sync, [format_message("code/again")])


def upgrade(case: Diagnosis) -> Conclusion | None:
    """Nodes get new code of this project: they answer in some seconds."""
    nodes = case.list_nodes(Presence.UPGRADES)
    if not nodes:
        return None
    return case.conclude("upgrade", "upgrade", Command(commands.command("status")), nodes=nodes)


def silence(case: Diagnosis) -> Conclusion | None:
    """The quorum is there, and a node does not answer."""
    if not case.unreachable:
        return None
    notes = []
    if 2 * len(case.unreachable) < len(case.layout.nodes):
        how = commands.argument("skip", *case.unreachable)
        notes.append(format_message("silent/without", nodes=case.unreachable, how=how))
    if running := sorted({*case.unanswered} & {*case.topology.unseen_members} - {*case.keyless}):
        notes.append(format_message("silent/member-ssh" if case.on_node else "silent/member", nodes=running))
    if case.offline and not case.on_node:
        notes.append(format_message("take-out/offer", node=case.offline[0]))
    if case.offline:
        notes += case.list_side_notes()
    key = "silent/off" if case.offline == case.unreachable else "silent"
    text = case.format_message(key, unheard=case.describe_unreachable(), nodes=case.offline)
    if case.keyless:
        return Conclusion("silent", text, case.accept_key_command(), notes)
    if case.unanswered:
        return Conclusion("silent", text, case.ping_command(case.unanswered), notes)
    if case.without_code:
        return Conclusion("lacks-code", text, case.sync_command(), notes)
    refusing = case.list_nodes(Presence.REFUSES)
    return Conclusion("silent", text, case.node_command(refusing, "corosync.facts"), notes)


def diagnose_forced_quorum(case: Diagnosis) -> Conclusion | None:
    """Quorum rests on work by hand, so the runs that later rules name would be refused or end it."""
    item = find_forced_quorum(case.topology.cluster)
    if not item or advise_failover(case).failover.layout:
        return None
    notes = [f"-> {item['remedy']}", *case.list_side_notes()]
    return silence(case) or case.conclude(
        "wrong", "forced-quorum/verdict", Command(), notes, why=item["text"]
    )


def busy(case: Diagnosis) -> Conclusion | None:
    run = at_work(case.observed, case.past_runs)
    if not run:
        return None
    here = any(row["jid"] == run["txn"] for row in case.past_runs)
    follow = f"salt-run corosync.journal {run['txn']}" if here else "salt-run corosync.journal"
    since = case.format_since(run.get("since") or run.get("begun_at"))
    starters = [row["by"] for row in case.past_runs if row["result"] == UNDER_WAY]
    key = "watch/running" if WATCH in starters else "busy"
    notes = []
    held = [name for name, node in case.nodes.items() if node.busy.get("txn") == run["txn"]]
    if held and not starters:
        finish = case.node_command(held, f"corosync.finish {shlex.quote(run['txn'])}")
        notes = finish.format_note("busy/killed")
    return case.conclude("busy", key, Command(follow), notes, run=run["txn"], since=since)


def at_work(observed: Cluster, past: Collection[PastRun]) -> dict[str, Any] | None:
    """Return the run that is at work now: it holds nodes, or does what follows the links."""
    held = [node.busy for node in observed.answered.values() if node.busy]
    held += [row | {"txn": row["jid"]} for row in [*past][:1] if row["result"] == UNDER_WAY]
    return held[0] if held else None


def fresh(case: Diagnosis) -> Conclusion | None:
    """A node was reinstalled: nothing that could be started is on it."""
    fresh = case.list_nodes(Presence.FRESH)
    if not fresh:
        return None
    join = Command(commands.command("rebuild", fresh[0]))
    about = {"installed": format_message("installed", nodes=fresh), "node": fresh[0]}
    if fresh == case.members:
        address = next(iter(case.layout.links.values())).addresses[fresh[0]]
        create = "cmd.run " + shlex.quote(shlex.join(["pvecm", "create", case.name, "--link0", address]))
        return case.conclude("fresh", "fresh/all", case.node_command(fresh[:1], create), **about)
    if case.on_node:
        return case.conclude("fresh", "fresh/here", join, **about)
    if not case.quorate and (case.down_networks or case.unreachable or case.stopped_on or case.hung):
        return None  # quorum comes first
    forced = find_forced_quorum(case.topology.cluster)
    if case.down_networks and forced:
        return outage.diagnose_partial_quorum(case)  # the join would end that quorum, and bring no vote
    if forced and "reinstalled" in forced["data"]:  # the join would refuse the differing files
        notes = [f"-> {forced['remedy']}"]
        return case.conclude("fresh", "forced-quorum/verdict", Command(), notes, why=forced["text"])
    if loss := check_join(case.topology.cluster, fresh[0]):
        return case.conclude("fresh", "forced-quorum/verdict", pick_command([loss]), why=loss["text"])
    if any(node.quorate and not node.mounted for node in case.nodes.values()):
        return read_only(case)  # the join compares the members' files in /etc/pve
    return case.conclude("fresh", "fresh", join, case.list_side_notes(), **about)


def rejoining(case: Diagnosis) -> Conclusion | None:
    """Nodes come back once their Corosync starts with the file of those that have quorum.

    If a path between those is worse than congested, a failover that helps them comes first: the rejoin would
    wait in vain for a write.
    """
    paths = [(name, pair) for name, pairs in case.networks.disturbing.items() for pair in pairs]
    faults = [case.networks.measure(name, pair) for name, pair in paths if {*pair} <= {*case.with_quorum}]
    is_stalled = not all(fault and fault.may_be_congested for fault in faults)
    if not case.rejoining or (is_stalled and advise_failover(case.without(case.rejoining)).failover.layout):
        return None
    if stopped_on := [name for name in case.rejoining if name in case.stopped_on]:
        text = case.format_message("start", stopped=format_message("stopped", nodes=stopped_on))
        return Conclusion("stopped", text, case.node_command(stopped_on, commands.REJOIN))
    text = case.format_message("behind", lost=case.rejoining, have=case.with_quorum)
    return Conclusion("cut-off", text, case.node_command(case.rejoining, commands.REJOIN))


def hangs(case: Diagnosis) -> Conclusion | None:
    """A daemon cannot be asked, and that is all that is wrong."""
    if not case.hung or not case.quorate or case.down_networks or case.unreachable:
        return None
    how, command = outage.advise_restart(case)
    text = case.format_message("hung", hangs=format_message("hangs", nodes=case.hung))
    return Conclusion("stopped", f"{text} {how}", command)


def identity(case: Diagnosis) -> Conclusion | None:
    """A node is another one than the pillar says: what is said of it would be of another node."""
    items = [item for item in errors(case.findings) if item["code"] in IDENTITY]
    if case.failed_networks:  # a node that has left, or has yet to join, hinders no failover
        items = [item for item in items if item["code"] != "node-not-in-cluster"]
    other = min(items, key=lambda item: IDENTITY.index(item["code"]), default=None)
    if not (other and case.quorate) or set(case.list_inquorate()) - {other["data"].get("node")}:
        return None  # the quorum comes first
    return case.conclude("wrong", "wrong", pick_command([other]), why=other["text"])


def read_only(case: Diagnosis) -> Conclusion | None:
    """Quorum, and no writable /etc/pve."""
    bad = [name for name in case.members if name in case.nodes and not case.nodes[name].writable]
    hung = [name for name in bad if pve.hangs(case.nodes[name].pmxcfs)]
    off = [name for name in bad if name not in hung and not case.nodes[name].mounted]
    if not bad:
        return None
    if fault := node_faults.find_slow_writes(case.topology.cluster):
        if any(node.is_resending for node in case.nodes.values()):
            log = case.node_command(fault.nodes, "cmd.run 'journalctl -n 20 -u corosync -u pve-cluster'")
            return case.conclude(READ_ONLY, "read-only/stalls", log, nodes=fault.nodes)
        command = case.node_command(fault.nodes, fault.call)
        return case.conclude(READ_ONLY, "read-only/nodes", command, fault=fault.text)
    key = "read-only/hangs" if hung else "read-only/off" if off else "read-only"
    call = "service.start pve-cluster" if off and not hung else "pve_node.units pve-cluster"
    nodes = hung or off or bad
    return case.conclude(READ_ONLY, key, case.node_command(nodes, call), nodes=nodes)


def broken_pillar(case: Diagnosis) -> Conclusion | None:
    """The pillar is invalid or does not compile, so its rest or an old copy is no ground for advice."""
    item = case.get_finding("pillar-invalid") or case.get_finding("pillar-render")
    if not item or item["data"].get("unrelated"):
        return None
    if case.active_layout and state_rows.list_down_networks(case.topology.cluster):
        return None  # the failover is the news; the finding stays on the screen
    text = case.format_message("pillar/broken", why=item["text"])
    return Conclusion("pillar", text, pick_command([item]), case.list_side_notes())


def unapplied_edit(case: Diagnosis) -> Conclusion | None:
    """The pillar adds, removes or moves a link, and nothing else is wrong."""
    edit = case.edit
    if not edit or case.unreachable:
        return None
    needed = case.list_networks(edit.layout)
    down = {network: pairs for network, pairs in case.networks.down.items() if network in needed}
    failed = case.failed_networks.keys() - {change.old for change in edit.changes if change.action == "move"}
    if {*case.down_networks}.intersection(needed) or (down and failed):
        return None
    if any(item["code"] not in EDIT_CAUSES for item in alarms(case.findings)):
        return None
    if down:
        about = {"changes": edit.describe(), "down": case.describe_down_networks(down), "networks": [*down]}
        return case.conclude("pillar-changed", "edit/down", **about)
    about = {"changes": edit.describe(), "layout": edit.layout, "network": case.layout.primary}
    named = "" if edit.layout == case.wanted else edit.layout
    key = "edit/names" if edit.moves_names else "edit/layout" if named else "edit"
    command = case.layout_command(edit.layout) if edit.moves_names else case.apply_command(named)
    if silent := sorted(case.networks.unanswered.intersection(needed)):
        text = case.format_message("edit/untested", **about, networks=silent)
        probe = Command(commands.command("probe", edit.layout, case.skip))
        return Conclusion("pillar-changed", text, probe, command.format_note("edit/if-tested"))
    notes = edit.describe_keeping(case.layout.networks)
    return case.conclude("pillar-changed", key, command, notes, **about)


def ha_released(case: Diagnosis) -> Conclusion | None:
    """HA was released and is not in service again."""
    off = [name for name, node in case.nodes.items() if node.disarmed]
    last = next((run for run in case.past_runs if not is_preview(run)), PastRun())
    if off:
        arm = case.node_command(off[:1], "ha_manager.arm")
        owners = find_pending_undo(case.observed)[1].values()
        is_for_reboot = any(run["jid"] in owners and run.get("does") == "reboot" for run in case.past_runs)
        return case.conclude("ha-released", "ha/reboot" if is_for_reboot else "ha", arm)
    if "ha-not-in-service" not in (last.get("codes") or ()):
        return None
    look = case.node_command(list(case.nodes)[:1], "ha_manager.status")
    return case.conclude("ha-released", "ha/run", look, run=last["jid"])


def next_start(case: Diagnosis) -> Conclusion | None:
    """All is well until corosync is started again."""
    item = case.get_finding("next-start")
    if not item:
        return None
    key = "next" if item["data"].get("key") != "" else "next/reboot"
    text = case.format_message(key, nodes=item["data"]["nodes"], why=item["data"]["why"])
    refusing = errors(case.findings)
    if refusing or "key" in item["data"]:  # the run that corrects the files leaves that key as it is
        return Conclusion("next-start", text, pick_command(case.expand_parse_errors(refusing or [item])))
    return Conclusion("next-start", text, case.apply_command(case.active_layout))


def wrong(case: Diagnosis) -> Conclusion | None:
    """Anything else that refuses work, or must not stay like that."""
    if not (bad := alarms(case.findings)):
        return None
    bad = case.expand_parse_errors(bad)
    command = pick_command(bad)
    if command.line == commands.command("status") and case.layout.primary in case.networks.down:
        return _advise_primary_repair(case, summarize_findings(bad))
    if command.line == commands.command("move_primary", case.layout.name) and not _can_move_names(case):
        command = case.layout_command(case.layout.name)
    return case.conclude("wrong", "wrong", command, why=summarize_findings(bad))


def _advise_primary_repair(case: Diagnosis, why: str) -> Conclusion:
    """Return the advice on names that belong on a network which is down, and which nothing uses."""
    layout = case.layout
    text = case.format_message("wrong/primary-down", why=why, network=layout.primary)
    notes = [format_message("wrong/primary-edit", layout=layout.name)]
    return Conclusion("wrong", text, case.layout_command(layout.name), notes, after_repair=[layout.primary])


def _can_move_names(case: Diagnosis) -> bool:
    """Return whether the phase that moves the names is accepted by itself, and leaves nothing open."""
    if case.on_node or case.active_layout:
        return False
    cluster = case.observed.toward(planner.aimed(case.topology.cluster).layout, case.skip)
    return checklist.passed(check_layout(cluster)[0])


def unchecked(case: Diagnosis) -> Conclusion | None:
    """The exit checklist of the active layout fails, as ``corosync.verify`` would say a second later."""
    if not case.active_layouts:
        return None
    layout = planner.aimed(case.topology.cluster).layout
    cluster = case.observed.toward(layout, case.skip)
    items = checklist.accept_dead_backups(cluster, checklist.checklist(cluster))[0]
    bad = {row["item"]: row["seen"] for row in items if not row["ok"]}
    if not bad:
        return None
    if [*bad] == [checklist.OPTIONS]:
        if case.active_layout and not case.position.pin:
            return None  # the pillar wants another layout, and nothing is gained by adjusting this one first
        without_key = case.observed.toward(replace(layout, leaves_lossy_links=False), case.skip)
        if checklist.passed(checklist.checklist(without_key, [checklist.OPTIONS])):
            return case.conclude("pillar-changed", "changed/timers", case.apply_command(case.active_layout))
        notes = [format_message("changed/what", what=bad[checklist.OPTIONS])]
        return case.conclude("pillar-changed", "changed", case.apply_command(case.active_layout), notes)
    text = case.format_message("open", why="; ".join(f"{item}: {seen}" for item, seen in bad.items()))
    by_hand = repairs.find_manual_repairs(cluster, items)
    if not by_hand:
        return Conclusion("wrong", text, case.layout_command(case.layout.name))
    back = unfinished_run.diagnose_unfinished_failback(case) or away(case)
    if back and back.command.line:  # the failback does not depend on them
        notes = [*back.notes]
        for item in by_hand:
            notes += [format_message("besides", what=item["text"]), item["remedy"]]
        return replace(back, notes=notes, has_fault=True)
    return case.conclude("wrong", "wrong", pick_command(by_hand), why=summarize_findings(by_hand))


def away(case: Diagnosis) -> Conclusion | None:
    """Not on the wanted layout, and the way back."""
    record = case.position.record
    has_left = case.active_layout or case.networks.left or (record and record.layout != case.wanted)
    if case.wanted in case.active_layouts or not has_left:
        return None
    networks = list(dict.fromkeys([*case.list_networks(case.wanted), *case.networks.left]))
    unseen = [network for network in networks if not case.networks.is_up(network)]
    if case.planned_text and case.active_layout:
        key = "on-purpose/unseen" if unseen else "on-purpose"
        return case.conclude(
            "away", key, layout=case.active_layout, planned=case.planned_text, networks=networks
        )
    words = {"place": case.describe_active_layout() or format_message("place/none"), "layout": case.wanted}
    if refusing := outage.list_obstacles(case, case.search_to(case.wanted)):
        why = summarize_findings(refusing)
        return case.conclude("away", "away/refused", pick_command(refusing), **words, why=why)
    failback = case.layout_command(case.wanted)
    if (wait := failover_notes.find_failback_wait(case)) and wait.reason == wait.rule and not unseen:
        key = "away/uncounted" if wait.awaits_highstate else "away/unproven"
        return case.conclude("away", key, failback, **words, networks=wait.networks, **wait.describe_time())
    key = "away/unseen" if unseen else "away/some" if case.topology.absent else "away"
    words |= {"time": case.describe_uptime(networks), "probe": commands.command("probe", case.wanted)}
    text = case.format_message(key, **words, between=[*case.topology.members], networks=unseen or networks)
    return Conclusion("away", text, failback, after_repair=unseen)


def diagnose_load(case: Diagnosis) -> Conclusion | None:
    """A network is only full. A congested substitute hides no failback."""
    full = network_failure.diagnose_full_network(case)
    return (away(case) or full) if full and case.networks.disturbing and not case.unreachable else full


#: the worst first: the first one that finds something makes the verdict.
RULES = (
    upgrade,
    unreachable,
    other_code,
    unfinished_run.diagnose_rollback,
    busy,
    outage.diagnose_mixed_clusters,
    outage.diagnose_split_brain,
    fresh,
    firewall_rules.diagnose_dropped_members,
    identity,
    manual_work.diagnose_local_mode,
    manual_work.diagnose_stopped_pmxcfs,
    manual_work.diagnose_copied_key,
    node_faults.diagnose_pauses,
    rejoining,
    hangs,
    outage.diagnose_lost_quorum,
    outage.diagnose_partial_quorum,
    network_failure.diagnose_stalled_writes,
    node_faults.diagnose_refused_writes,
    read_only,
    ha_released,
    diagnose_forced_quorum,
    moved_names.diagnose_rewritten_firewall,
    network_failure.diagnose_absent_member,
    moved_names.diagnose_rewritten_hosts,
    network_failure.diagnose_stranded_traffic,
    broken_pillar,
    qdevice_vote.diagnose_missing_vote,
    unfinished_run.diagnose_unfinished_run,
    unfinished_run.diagnose_missed_failover,
    unapplied_edit,
    network_failure.diagnose_failed_network,
    diagnose_load,
    silence,
    next_start,
    unfinished_run.diagnose_backup_link,
    wrong,
    node_faults.diagnose_stopped_services,
    manual_work.diagnose_expected_votes,
    unchecked,
    unfinished_run.diagnose_unfinished_failback,
    manual_work.diagnose_split_risk,
    next_outage.diagnose_blocked_failover,
    away,
    network_failure.diagnose_counting_link,
)
