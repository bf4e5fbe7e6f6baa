"""Take the links of a cluster to a layout, from a master.

:func:`apply` is the whole sequence, and :func:`attempt` one plan of it, from the first look to the proof. The
parts are in :mod:`.layout_run`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, cast

from pve_corosync import commands
from pve_corosync.api.settings import build_facts_call, compute_facts_timeout
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks.write_guard import has_guard_fired
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.response_schemas import FACTS
from pve_corosync.findings import Finding, errors
from pve_corosync.messages import format_message
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.plan import Plan, Step
from pve_corosync.plan.request import Request
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.report import Report
from pve_corosync.results import Result, is_success
from pve_corosync.run import probe, write_guards
from pve_corosync.run.backend import MasterBackend, Observation, RunBackend
from pve_corosync.run.ha_guard import HaGuard
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.link_ports import close_ports, list_unprotected, open_link_ports
from pve_corosync.run.logins import check_logins
from pve_corosync.run.outage_monitor import OutageMonitor, find_outage, observe_networks
from pve_corosync.run.pillar_refresh import check_before_change, refresh_pillars
from pve_corosync.run.rollback import Rollback, build_rollback_request
from pve_corosync.run.run import Interrupted, Outage, texts_by_node
from pve_corosync.run.split_brain import Merge
from pve_corosync.run.steady_links import await_steady_links
from pve_corosync.run.step_back import StepBack
from pve_corosync.run.step_monitor import StepMonitor
from pve_corosync.run.survey import complete_facts
from pve_corosync.verification import step_effects

#: what the names of a run's second attempt, of its rollback and of its changes to further layouts end in.
AGAIN = "-again"
BACK = "-back"
NEXT = ("-next", "-next2", "-next3")
#: the same for the removal of its backup link.
LAST = "-last"


def apply(
    request: Request,
    backend: RunBackend,
    jid: str = "",
    back: bool = True,
    confirm: float = 0,
    seen: Observation | None = None,
    keep_facts: Callable[[Observation], None] = lambda observation: None,
    ends_fault: bool = False,
    *,
    step_back: StepBack | None = None,
    **about: Any,
) -> Report:
    """Take a cluster to a layout, and return the report.

    The journal is closed whatever happens. The nodes' locks stay only for the rollback of an interrupted run.

    :param back: roll back where the run ends with less quorum than it began with, or its writes stall.
    :param confirm: seconds in which the run is to be confirmed after its last step, or the nodes roll back.
    :param seen: what ``backend.gather`` returned a moment ago, if that is known: the first look is this.
    :param keep_facts: gets the facts and measurements after a step that was given up, for the next layout.
    :param ends_fault: whether the caller has seen a fault that this run ends. No test of SSH delays it then.
    :param step_back: that of the command, if this is one of its link changes.
    :param about: more for the first line of the journal.
    """
    run = LayoutRun(request, backend, jid, str(about.get("by") or ""))
    run.has_later_phases = bool(about.get("has_later_phases"))
    run.step_back = step_back = step_back or run.step_back
    rollback = Rollback(run, back, confirm)
    with run.recorded(**about):
        findings = run.refresh_facts(seen)
        if run.has_later_phases and run.jid == backend.jid:  # neither a rollback nor a further layout
            run.tests_logins = not ends_fault
        step_back.remember(run.request.view(run.observed), run.request.nodes)
        result = attempt(run, rollback, findings)
        if result == "failed" and not step_back.has_acted:
            result = _replan(run, rollback)
        if result == "failed" and run.steps_back():
            if step_back.stopped and step_back.target:
                _roll_back(run, rollback, step_back.target)
                step_back.restore_quorum(run)
            step_back.add_to_report(run.report)
        elif result == "failed" and rollback.is_due and rollback.target:
            if evidence := _reuse_evidence(run):  # a rollback that is refused gathers no newer facts
                keep_facts(evidence)
            _roll_back(run, rollback, rollback.target)
        elif run.has_lost_carrier and (outage := find_outage(run.request, (run.observed, []))):
            run.add_findings(outage.finding, first=True)
            if evidence := _reuse_evidence(run):
                keep_facts(evidence)
        if is_success(result) and request.backup is not BackupPolicy.KEEP and not jid.endswith(LAST):
            write_guards.release_guards(backend, run.observed)
        # A failed change may have left a public link too. But if writes hang, the next layout must not wait.
        if is_success(result) or (run.touched and not run.has_lost_carrier and not rollback.has_stalled):
            has_closed = close_ports(run, list_unprotected(run.observed, run.request.nodes))
            result = "reached" if has_closed and result == "already" else result
        run.result = result
    return run.final_report()


def attempt(run: LayoutRun, rollback: Rollback, findings: list[Finding]) -> Result:
    """Plan from what was seen last, carry the plan out, and prove the layout; return the result."""
    findings = await_steady_links(run, findings)
    plan = run.record_plan(findings)
    if not plan or (not run.touched and run.refused(check_before_change(run, run.observed))):
        run.report_disarmed_ha(run.observed)
        return "refused"
    if not plan.steps:
        if _is_login_refused(run):
            return "refused"
        _note_active(run, plan.from_version)
        if not _arm_inherited_ha(run):
            return "failed"
        if run.observed.with_quorum:
            run.observed = refresh_pillars(run) or run.observed
        return run.verify(already=True)
    unarmed = rollback.check_target(plan)
    run.step_back.target = run.step_back.target or rollback.target
    if errors(unarmed):
        run.add_findings(*unarmed, first=True)
        return run.ends("refused", format_message("no-way-back"))
    run.announce(plan)
    open_link_ports(run, plan)
    if result := run.test_ports(plan):
        return run.retry_without_backup(plan, partial(attempt, run, rollback, findings)) or result
    if _is_login_refused(run):  # only now, because opening the ports also opens SSH on a new network
        return "refused"

    merge = Merge(run, plan.findings)
    try:
        failed, without_rollback = _carry_out(run, plan, rollback, merge)
    except Outage as outage:  # its facts still have this run's locks, which would hide the failover
        outage.observation = run.backend.gather()
        run.observed = outage.observation[0]
        raise
    older = []
    if not failed:
        older = _update_skipped(run, plan.steps[-1])
        refresh_pillars(run)
    run.report_quorum_loss()
    result = "failed" if failed else run.verify()
    run.add_findings(*merge.lost(), *unarmed, *without_rollback)
    run.report_older_files(older)
    if run.still_disarmed:
        result = run.ends("failed", format_message("ha-left", summary=run.report.get("summary")))
    if result == "failed":
        _explain(run, failed + run.still_disarmed)
    return result


def _is_login_refused(run: LayoutRun) -> bool:
    """Test SSH where the node names will move, unless this is a second plan after steps; report a failure."""
    return run.tests_logins and not run.touched and run.refused(check_logins(run, run.observed))


def _replan(run: LayoutRun, rollback: Rollback) -> Result:
    """Give a failed run a second plan if that may succeed, and return the result."""
    if run.rounds and not rollback.has_stalled:  # this decision and the rollback's need the loss
        run.observed = complete_facts(run.request, run.backend, run.observed)
    if not rollback.has_hurt_writes and run.has_lost_network():
        return _try_again(run, rollback)
    return _try_again(run, rollback, "planning-again/etc-pve") if _has_regained_etc_pve(run) else "failed"


def _roll_back(run: LayoutRun, rollback: Rollback, target: RollbackTarget) -> None:
    request = build_rollback_request(run.request, target, run.step_back.stopped)
    way = LayoutRun(request, run.backend, f"{run.jid}{BACK}", run.started_by)
    rollback.carry_out(target, way, partial(_attempt_rollback, way, run))
    _report_next(run)


def _attempt_rollback(way: LayoutRun, failed: LayoutRun) -> Result:
    """Carry out the run that undoes a failed one."""
    findings = way.refresh_facts(_reuse_evidence(failed), frozenset({failed.jid, f"{failed.jid}{AGAIN}"}))
    return attempt(way, Rollback(way, wanted=False), findings)


# -- between two attempts ------------------------------------------------------------------------------------


def _reuse_evidence(run: LayoutRun) -> Observation | None:
    """Return the facts and measurements that followed a step that was given up: no write passes meanwhile."""
    return None if run.stop_findings is None else (run.observed, run.stop_findings)


def _has_regained_etc_pve(run: LayoutRun) -> bool:
    """Return whether the steps have freed an ``/etc/pve`` that hung everywhere, and has the old file."""
    if not run.rounds or run.rounds[-1].failed or any(node.mounted for node in run.before.answered.values()):
        return False
    return any(node.writable for node in run.observed.answered.values())


def _try_again(run: LayoutRun, rollback: Rollback, reason: str = "planning-again") -> Result:
    """Plan anew under another name: the nodes keep the outcomes of a run by its name and number."""
    run.backend.report_progress(format_message(reason))
    run.backend.write_journal("planning again", findings=run.report["findings"])
    summary = run.report.get("summary", "")
    run.report["first"] = {"summary": summary, "findings": run.report["findings"]}
    run.txn = f"{run.jid}{AGAIN}"
    findings = run.refresh_facts(_reuse_evidence(run), frozenset({run.jid}))
    run.observed = complete_facts(run.request, run.backend, run.observed)
    result = attempt(run, rollback, findings)
    if result != "refused" or not run.touched:
        return result
    _report_next(run)  # steps of the first plan are done
    return run.ends("failed", summary)


def _explain(run: LayoutRun, failed: list[Finding]) -> None:
    """Put what happened, the state that the cluster is in now, and how to go on into the report."""
    if run.step_back.has_acted:
        run.observed = run.backend.gather()[0]
    elif run.has_lost_carrier and run.is_hopeless(run.rounds[-1].step) and run.outage:
        run.observed, run.stop_findings = run.outage.observation
    elif failed and not step_effects.has_stalled(failed):  # else the cause is known, and HA's watchdog runs
        run.backend.report_progress(format_message("asking-state"))
        run.observed, findings = run.backend.gather()
        if run.has_lost_carrier:
            run.stop_findings = findings
        elif run.rounds:
            last = run.rounds[-1]
            links = probe.unconnected(last.step, last.outcomes)
            failed = failed + probe.after(run, links, run.observed)
    run.add_findings(*failed, first=True)
    _report_next(run)


def _report_next(run: LayoutRun) -> None:
    run.report_state(run.observed)
    how = run.request.options | run.request.purpose
    run.report["next"] = commands.next_commands(run.request.layout.name, run.layouts_before, **how)


# -- around the steps ----------------------------------------------------------------------------------------


def _carry_out(
    run: LayoutRun, plan: Plan, rollback: Rollback, merge: Merge
) -> tuple[list[Finding], list[Finding]]:
    """Change the nodes. Then HA is armed again, unless an outage forbids it, and their locks are given back.

    :returns: the findings of what failed, and those on nodes that do not roll back if nobody confirms.
    """
    run.touched = True
    ha = HaGuard(run)
    ha.inherit(run.observed)
    done = is_interrupted = False
    try:
        failed = _change_nodes(run, plan, rollback, merge, ha)
        done = not failed
    except (Interrupted, KeyboardInterrupt, SystemExit):
        is_interrupted = True
        raise
    finally:
        try:
            if not ha.is_inherited:
                run.still_disarmed += ha.after()
        finally:
            without_rollback = _finish(run, rollback, done, is_interrupted)
    if ha.is_inherited:  # this may wait for a reboot, during which no node must roll back
        run.still_disarmed += ha.after()
    return failed, without_rollback


def _change_nodes(run: LayoutRun, plan: Plan, rollback: Rollback, merge: Merge, ha: HaGuard) -> list[Finding]:
    """Return the findings of the first thing that failed; nothing is done after it."""
    nodes = run.request.nodes
    if failed := merge.save(nodes) or run.stage_plan(plan, nodes, rollback.describe_for_nodes(plan)):
        return failed
    moves_names = run.request.backup is BackupPolicy.KEEP
    arm = partial(write_guards.arm_guards, run, plan, rollback.target, moves_names)
    backend = cast(MasterBackend, run.backend)
    monitor = StepMonitor(run.request, backend, run.txn, plan, run.observed)
    # a rollback has no other layout to go to, so only a node gives up its steps
    run.check_step = monitor.check_step if rollback.wanted else lambda _step, _unreachable: None
    if failed := _release_ha(run, plan, ha):
        return failed
    lacks_fallback = any(item["code"] == "link-no-fallback" for item in plan.findings)
    is_undoing = run.request.is_rollback or has_guard_fired(run.observed)
    if lacks_fallback and plan.path == "planned" and not is_undoing:
        # If that link has turned lossy since the plan, only its strict ping settings save the others' writes.
        if outage := find_outage(run.request, observe_networks(run.request, backend)):
            raise outage
    rollback.has_steps_to_undo = True
    return run.execute_steps(plan, arm if rollback.wanted else None)


def _release_ha(run: LayoutRun, plan: Plan, ha: HaGuard) -> list[Finding]:
    """Release HA if the plan needs it. That can take minutes, so a new outage ends the wait."""
    if plan.expected_loss_s <= 0 or find_outage(run.request, (run.observed, [])):
        return ha.before(plan.expected_loss_s, run.observed)
    try:
        with OutageMonitor(run.request, cast(MasterBackend, run.backend)).watching():
            return ha.before(plan.expected_loss_s, run.observed)
    except Outage:
        ha.undo = []  # HA cannot be armed now; the failover inherits that from the nodes' notes
        raise


def _finish(run: LayoutRun, rollback: Rollback, done: bool, is_interrupted: bool) -> list[Finding]:
    """Give the nodes' locks back, and have the nodes note what was reached, also half-way: highstate goes on
    with it.

    :param done: whether all steps were carried out; else no rollback is kept ready any more.
    :param is_interrupted: nobody has judged the last step. The nodes then keep their rollback, as after a
        kill, and the lock by which its timer knows the run.
    :returns: findings on nodes that do not roll back if nobody confirms.
    """
    call: dict[str, Any] = {}
    good = [row.step for row in run.rounds if row.phase != "files" and not row.failed]
    if good:
        call["reached"] = run.build_record(good[-1].version)
        if not done:
            call["reached"]["halfway"] = True
    run.report.pop("confirm", None)
    if is_interrupted and rollback.has_steps_to_undo and rollback.target:
        rollback.announce_timers(rollback.target)
        if call:  # under another name, a node only stores the record
            run.give_back(run.request.nodes, **call, txn=f"{run.txn}-note")
        return []
    if done and rollback.confirm and rollback.target:
        rollback.ask_for_confirmation(rollback.target)
        return rollback.find_unready_nodes(run.give_back(run.request.nodes, **call, confirm=rollback.confirm))
    if done and not run.request.skip:  # the checklist begins with the facts of all nodes
        call["facts"] = build_facts_call(run.settings)
    run.give_back(run.list_awaited_nodes(), **call)
    return []


def _arm_inherited_ha(run: LayoutRun) -> bool:
    """Arm HA if a dead run has left it disarmed; tell whether nothing of that is left."""
    ha = HaGuard(run)
    if not ha.inherit(run.observed):
        return True
    run.touched = True
    run.still_disarmed = ha.after()
    if run.still_disarmed:
        run.add_findings(*run.still_disarmed, first=True)
        run.report["summary"] = format_message("ha-left", summary=format_message("layout-is-reached"))
    return not run.still_disarmed


def _note_active(run: LayoutRun, version: int) -> None:
    """Have the nodes note a layout that is active already, if highstate would leave it, if its run had
    stopped, if SSH has refused a highstate, or if its plan, its base or the pillar's layout has changed."""
    request = run.request
    known = run.previous_record.to_dict() if run.previous_record else {}
    record = run.build_record(version)
    changed = bool(request.purpose) and any(known.get(key) != record[key] for key in pinned_layout.WORK)
    changed = changed or (request.applies_edits and known.get("base") != record["base"])
    changed = changed or bool(known.get("halfway") or known.get("refused"))
    changed = changed or pinned_layout.is_record_outdated(request.config, run.observed)
    if changed or locate(run.observed, request.config.layouts).enforced != request.layout.name:
        run.give_back(request.nodes, reached=record)


def _update_skipped(run: LayoutRun, last: Step) -> list[str]:
    """Bring the file of the last step to skipped nodes, and return those that keep an older one."""
    able, older = run.find_outdated_nodes(last, _late_nodes(run))
    if able:
        older += _write_file(run, last, able)
    return older


def _late_nodes(run: LayoutRun) -> list[Node]:
    """Return nodes that were skipped for this run, and not waited for, as they are now."""
    typed = set(run.request.skip) - set(run.request.config.skip) - set(run.observed.answered)
    wait = run.settings["gather_timeout"]
    call = {"timeout": compute_facts_timeout(wait)}
    answers = run.ask(sorted(typed), "corosync.facts", call, wait, form=FACTS)[0]
    return [Node(name, facts) for name, facts in answers.items() if facts]


def _write_file(run: LayoutRun, last: Step, nodes: list[str]) -> list[str]:
    """Write the file of a step on nodes, without a reload; return those on which that failed."""
    begun = run.backend.elapsed()
    step = replace(last, act="restart", number=last.number + 1, nodes=nodes)
    try:
        failed = run.stage([step], nodes)[1] or run.step(step, "", "files", nodes)[1]
    finally:
        run.give_back(nodes)
    by_node = texts_by_node(failed)
    run.note_act(run.add_row(format_message("write-file"), nodes, by_node, begun))
    return sorted(by_node)
