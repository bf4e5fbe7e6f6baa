"""A layout change from one node whose Corosync is running.

With quorum, the node makes the change for all nodes through the cluster file (/etc/pve/corosync.conf), with
the same code as a master's run (``run.layout_run``). Without quorum, with nodes cut off, or on an unstable
network, a run with ``degraded=True`` first executes this node's local step (:mod:`.local_step`), and waits
for the other nodes to do theirs.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from pve_corosync import conf
from pve_corosync.addresses import canonical
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.diagnosis import verdict
from pve_corosync.findings import Finding, errors, found
from pve_corosync.masterless.local_step import (
    LocalStep,
    find_local_escape,
    plan_local_step,
    plan_quorate_step,
)
from pve_corosync.masterless.node_checklist import report_checklist
from pve_corosync.masterless.node_planning import (
    add_advised_skips,
    build_waiting_verdict,
    list_pending_nodes,
)
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.masterless.node_run import LockHeld, NameScope, NodeRun
from pve_corosync.messages import format_message
from pve_corosync.pillar import link_options
from pve_corosync.plan.plan import LinkEnds, Plan
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.plan.steps import PVE_DEADLINE_S, SHORTEST_DEADLINE_S
from pve_corosync.results import Result, is_success
from pve_corosync.run import write_guards
from pve_corosync.run.apply import BACK
from pve_corosync.run.backend import encode_request
from pve_corosync.run.layout_run import NOT_GATHERED, make_not_reached_finding
from pve_corosync.run.plan_report import describe_plan, describe_steps
from pve_corosync.run.request_commands import format_command, format_console_move, format_master_command
from pve_corosync.run.rollback import Rollback, build_rollback_request
from pve_corosync.run.split_brain import Merge
from pve_corosync.run.steady_links import await_steady_links
from pve_corosync.verification import checklist
from pve_corosync.verification.acceptance import check_layout

#: seconds to wait for the peers to block a link on which writes stall, such as the new link of a change that
#: must be rolled back. A rollback then waits as long again for writes to resume.
ABANDON_S = 10.0


def change_layout(run: NodeRun, findings: list[Finding], started: bool = False) -> Result:
    """Change the layout from this node, and return the result.

    :param started: this run has just started the node's Corosync.
    """
    if run.local_node.quorate and not (
        run.degraded and find_local_escape(run.request, run.observed).disturbed
    ):
        return _change_with_quorum(run, findings)
    if run.degraded:
        local_step = plan_local_step(run.request, run.observed)
        if run.is_step_refused([*findings, *local_step.findings]):
            return "refused"
        if run.test:
            return _preview_local_step(run, local_step)
        return _continue_after_local_step(run, local_step, _execute_local_step(run, local_step))
    findings = [*findings, _make_no_quorum_finding(run.request, run.observed)]
    if started:
        return run.ends("waiting", format_message("alone-started"), *findings)
    return run.ends("refused", format_message("alone-not-quorate"), *findings)


def _make_no_quorum_finding(request: NodeRequest, observed: Cluster) -> Finding:
    """Return the error for a node without quorum, in a run without ``degraded=True``.

    Only that argument allows such a node to change its local corosync.conf, so the run changes no link.
    """
    votes = request.get_local_node(observed).quorum
    command = verdict.of_request(request, observed, on_node=request.console)["command"]
    command = command or request.console.command("corosync.status")
    details = {"total": votes.get("total"), "expected": votes.get("expected")}
    variant = "" if votes else "stopped"
    return found("alone-no-quorum", variant, command=command, node=request.node_name, words=details)


# -- with quorum: through the cluster file -------------------------------------------------------------------


def _change_with_quorum(run: NodeRun, findings: list[Finding]) -> Result:
    """Make the change through the cluster file, holding the cluster's lock."""
    request = run.request
    plan = run.make_plan(findings)
    if run.test:
        local_step = _plan_quorate_step(run, plan)
        if local_step and run.is_step_refused(local_step.findings):
            return "refused"
        return _preview_local_step(run, local_step) if local_step else _preview_plan(run, plan)
    checks_pass = checklist.passed(check_layout(request.view(run.observed))[0])
    is_plan_done = not plan.steps and not errors(plan.findings, request.force)
    if is_plan_done and checks_pass and not run.has_new_choice():
        return run.ends("already", format_message("alone-already", version=plan.from_version), *plan.findings)
    try:
        with run.hold_locks():
            # Gather the facts again: another run may have changed the cluster before this run had the locks.
            run.observed, findings = run.backend.gather_when_idle()
            run.select_layout()
            findings = await_steady_links(run, findings)
            local_step = _plan_quorate_step(run, run.make_plan(findings))
            if not local_step:
                result = _plan_and_execute(run, findings)
                _roll_back_if_stalled(run)
                # Record the layout before releasing the lock, so that a run on another node, which waits for
                # the lock, can join this failover.
                if is_success(result):
                    run.save_layout_record()
                return result
            if run.is_step_refused(local_step.findings):
                return "refused"
            failed = _execute_local_step(run, local_step)
    except LockHeld as exc:
        return run.ends("failed", format_message("nothing-changed"), *exc.findings)
    return _continue_after_local_step(run, local_step, failed)


def _plan_and_execute(run: NodeRun, findings: list[Finding]) -> Result:
    """Plan from the latest facts, execute the plan and verify the layout.

    These steps never cost quorum, so HA needs no protection.
    """
    run.txn = run.jid
    earlier_steps = run.acts
    plan = run.record_plan(findings)
    if not plan:
        run.report_disarmed_ha(run.observed)
        return _end_incomplete(run) if earlier_steps else "refused"
    if not plan.steps:
        return _verify(run, already=True)
    run.announce(plan)
    if ended := run.test_ports(plan):
        ended = run.retry_without_backup(plan, lambda: _plan_and_execute(run, findings)) or ended
        return _end_incomplete(run) if earlier_steps and ended == "refused" else ended
    run.touched = True
    merge = Merge(run, plan.findings)
    failed = _stage_and_execute(run, plan, run.request.nodes, merge)
    able, older = ([], []) if failed else run.find_outdated_nodes(plan.steps[-1])
    run.report_quorum_loss()
    result = "failed" if failed else _verify(run)
    run.add_findings(*merge.lost())
    run.report_older_files(able + older)  # a node writes to no other node
    if failed:
        _report_failure(run, failed)
    return result


def _roll_back_if_stalled(run: NodeRun) -> None:
    """Roll back to the previous links if the new link has failed. The caller holds the cluster's lock.

    This applies only until the new link has passed its test writes. After that, each node may have to restore
    its own file or name, so the write guards start the rollback.
    """
    rollback = Rollback(run)
    if not run.last_plan or not run.rounds or not run.rounds[-1].failed or run.step_back.has_acted:
        return
    step = run.rounds[-1].step
    is_trial_pending = any(row.trial for row in run.last_plan.steps if row.number >= step.number)
    if not is_trial_pending or run.list_lost_nodes() or not rollback.has_hurt_writes or not rollback.target:
        return
    if step.trial and not all(run.observed.node(name).guard.get("failed") for name in run.request.nodes):
        _have_peers_abandon(run, step.trial)
    run.wait_for(writable=True, deadline=ABANDON_S)
    roll_back(run, rollback.target)


def roll_back(run: NodeRun, target: RollbackTarget) -> None:
    """Roll back through the cluster file. The caller holds the cluster's lock."""
    request = replace(run.request, has_blocked_links=True)
    way = NodeRun(build_rollback_request(request, target, run.step_back.stopped), run.backend)
    way.jid = f"{run.jid}{BACK}"
    Rollback(run).carry_out(target, way, lambda: _plan_and_execute(way, way.refresh_facts()))


def abandon_new_links(run: NodeRun, grace: float) -> None:
    """Have a stalled majority block the links that this run has added.

    They may lose packets between the members too, and a console can only roll back through /etc/pve.

    :param grace: The seconds to wait for the other members' blocks after this node's.
    """
    back = run.step_back
    rounds = run.rounds_before + run.rounds
    links = conf.parse(rounds[-1].step.conf).links() if rounds else {}
    old = [row[run.node_name] for row in back.before.node(run.node_name).running.values()]
    new = {n: link for n, link in links.items() if canonical(link["addresses"][run.node_name]) not in old}
    sockets = {
        name: [[link["addresses"][name], link_options.port(n, link["options"])] for n, link in new.items()]
        for name in back.members
    }
    if new:
        call = encode_request(ends={"links": [*new], "sockets": sockets})
        run.backend.call_nodes(back.members, "corosync.abandon_links", call, ABANDON_S, grace=grace)


def _have_peers_abandon(run: NodeRun, ends: LinkEnds | None) -> None:
    """Have the other nodes block the links between the addresses ``ends``, as this node does.

    Each node drops the links' incoming packets with nftables for a limited time, so that Corosync switches to
    another link. All nodes must do so, because Corosync's Totem protocol stalls for the whole cluster while
    any two nodes still use an unstable link.
    """
    peers = [name for name in run.request.nodes if name != run.node_name]
    run.ask(peers, "corosync.abandon_links", encode_request(ends=ends), ABANDON_S)


def _end_incomplete(run: NodeRun) -> Result:
    """End a run that has changed this node, but cannot continue to the layout."""
    # The local step has raised ``config_version``, so report that cut-off nodes have older files.
    if run.degraded:
        unreachable = [name for name in run.request.peers if name not in run.observed.answered]
        nodes = run.request.layout.nodes
        outside = [name for name in unreachable if nodes[name].nodeid not in run.local_node.members]
        run.report_older_files(outside)
        advised = add_advised_skips(run.request, run.observed)
        if advised.skip != run.request.skip:
            command = format_console_move(advised, advised.nodes)
            run.report["next"] = [format_message("next-go-on", command=command)]
    summary = format_message("own-part/quorum" if run.local_node.quorate else "own-part/alone")
    return run.ends("failed", summary)


def _stage_and_execute(run: NodeRun, plan: Plan, nodes: Sequence[str], merge: Merge) -> list[Finding]:
    """Prepare a plan on the nodes and execute it; return the findings of any failure.

    If the plan merges the sides of a split brain, one side's changes to ``/etc/pve`` can be lost. This node
    then saves its ``/etc/pve`` first; the others save theirs in their own runs.
    """
    earlier_steps = run.acts
    try:
        if failed := merge.save([run.node_name]) or run.stage_plan(plan, nodes):
            return failed
        arm = None
        if plan.path == "planned" and not run.jid.endswith(BACK):
            moves_names = run.keep_backup or run.names is not NameScope.NONE
            arm = partial(write_guards.arm_guards, run, plan, Rollback(run).target, moves_names)
        return run.execute_steps(_limit_deadlines(run, plan), arm, earlier_steps)
    finally:
        run.give_back(nodes)


def _limit_deadlines(run: NodeRun, plan: Plan) -> Plan:
    """Return a plan with shorter step deadlines if it is a planned change and HA is armed.

    A step that hangs must end early enough for a failover before HA resets the nodes. No master is there to
    abort the step after a fault that this node cannot see. A planned change keeps quorum, so its steps do not
    need the time that pmxcfs takes to rejoin.
    """
    if plan.path != "planned" or not any(node.armed for node in run.observed.answered.values()):
        return plan
    rejoin_s = PVE_DEADLINE_S - SHORTEST_DEADLINE_S
    steps = [
        replace(step, deadline_s=max(SHORTEST_DEADLINE_S, step.deadline_s - rejoin_s)) for step in plan.steps
    ]
    return replace(plan, steps=steps)


def _preview_plan(run: NodeRun, plan: Plan) -> Result:
    """Report what a run would do."""
    planned = describe_plan(run.request, plan, run.observed, diff=True)
    run.report.update(planned)
    if planned["retcode"]:
        return "refused"
    if plan.steps:
        return "test"
    items, accepted = check_layout(run.request.view(run.observed))
    if checklist.passed(items):
        return "already"
    run.report["checklist"] = items
    return run.ends("failed", format_message("alone-open"), *accepted, make_not_reached_finding(items))


def _verify(run: NodeRun, already: bool = False) -> Result:
    """Run the exit checklist on the facts that this node can gather, and return the run's result."""
    result = run.verify(already)
    report_checklist(run, run.report.get("checklist", []))
    if result == "failed":
        _report_failure(run, [])
        return run.ends(result, format_message("not-true"))
    version = run.local_node.copies["local"].version
    key = "alone-already" if result == "already" else "alone-reached"
    return run.ends(result, format_message(key, version=version))


def _report_failure(run: NodeRun, failed: list[Finding]) -> None:
    """Report what failed, and the commands that resume the run."""
    if failed:
        run.refresh_and_select_layout()
    run.add_findings(*failed, first=True)
    moves_names = run.names is not NameScope.NONE
    retry = format_console_move(run.request) if moves_names else format_command(run.request, "apply")
    on_master = format_master_command(run.request)
    from_node = format_message("next-go-on", command=retry)
    from_master = format_message("next-on-master", command=on_master)
    run.report["next"] = [from_node, from_master]


# -- the local step of a degraded change ---------------------------------------------------------------------


def _plan_quorate_step(run: NodeRun, plan: Plan) -> LocalStep | None:
    return plan_quorate_step(run.request, run.observed, plan) if run.degraded else None


def _preview_local_step(run: NodeRun, local_step: LocalStep) -> Result:
    """Report how a run would change this node's local corosync.conf, or for which nodes it would wait."""
    run.report["diffs"] = local_step.diffs
    if local_step.step:
        run.report["steps"] = describe_steps([local_step.step])
        return run.ends("test", local_step.summary)
    pending = list_pending_nodes(run.request, run.observed, local_step.cut_off)
    run.verdict = build_waiting_verdict(run.request, pending, run.observed)
    run.report["steps"] = []
    return run.ends("waiting", local_step.summary)


def _execute_local_step(run: NodeRun, local_step: LocalStep) -> list[Finding]:
    """Execute this node's local step, and return the findings of any failure."""
    if not local_step.step:
        return []
    # Give the local step a run ID of its own. The node stores outcomes by run ID and step number, and the
    # later steps of this run are numbered from 1 again.
    run.txn = f"{run.jid}-part{run.acts}"
    run.touched = True
    run.before = run.observed if run.before is NOT_GATHERED else run.before
    run.report["steps"] = describe_steps([local_step.step])
    # The step may block an unstable link on this node. If a stable link remains, this node stays in the
    # membership, which stalls until the peers block the unstable link too: so ask them to. Without a stable
    # link, the block isolates this node, and its reload does not depend on the peers.
    if local_step.step.block and local_step.has_spare_link:
        _have_peers_abandon(run, local_step.step.block)
    step = local_step.step
    if run.step_back.joiners and not step.block:  # nobody checks the majority's writes until the step ends
        step = replace(step, deadline_s=min(step.deadline_s, round(run.step_back.stall_s)))
    plan = Plan("live", [], steps=[step])
    return _stage_and_execute(run, plan, local_step.step.nodes, Merge(run, local_step.findings))


def _wait_for_others(run: NodeRun, local_step: LocalStep) -> tuple[list[str], float]:
    """Show on which nodes to type the command next, then wait for quorum and for their local steps.

    Only this node's daemon is polled: gathering facts over ssh would slow the nodes that are still at work.

    :returns: The unmet conditions for a writable /etc/pve, and the seconds that are left of ``run.patience``.
    """
    step = local_step.step
    advised = add_advised_skips(run.request, run.observed)
    pending = list_pending_nodes(run.request, run.observed, local_step.cut_off, step)
    pending = [name for name in pending if name not in advised.skip]
    if pending:
        _announce_next_nodes(run, pending, format_console_move(advised, pending))
    if missing := run.wait_for(quorate=True, deadline=run.patience):
        return missing, 0
    end = run.backend.elapsed() + run.patience
    if not run.local_node.quorate:
        run.backend.announce(format_message("quorum-back/here"))
    missing = run.wait_for(writable=True, deadline=run.patience)
    if step and pending and len(step.add) == 1 and not missing:
        run.wait_for(connected={step.add[0]: pending}, deadline=max(0.0, end - run.backend.elapsed()))
    return missing, max(0.0, end - run.backend.elapsed())


def _announce_next_nodes(run: NodeRun, pending: list[str], command: str) -> None:
    key = "go-to" if run.observed.answered.keys() >= set(pending) else "go-to/unseen"
    run.backend.announce(format_message(key, node=run.node_name, nodes=pending))
    run.backend.announce(f"  {command}")
    run.backend.announce(format_message("go-to/waiting", seconds=run.patience))


def _continue_after_local_step(run: NodeRun, local_step: LocalStep, failed: list[Finding]) -> Result:
    """Wait for the cut-off nodes to do their local steps, then finish the change to the layout.

    If they are too late, end the run as ``waiting``, with the command that they need.

    :param failed: The errors of this node's own local step. If there are any, the run fails at once.
    """
    if failed:
        run.refresh_and_select_layout()
        return run.ends("failed", format_message("part-failed", summary=local_step.summary), *failed)
    missing, patience = _wait_for_others(run, local_step)

    def replan() -> tuple[list[Finding], list[Finding]]:
        findings = run.refresh_and_select_layout()
        return findings, errors(run.make_plan(findings).findings, run.request.force)

    findings, blockers = run.until(0 if missing else patience, replan, lambda result: not result[1])
    if not missing and "alone-needs-all" not in [item["code"] for item in blockers]:
        run.backend.report_progress(format_message("joined", nodes=local_step.cut_off))
        return _change_with_quorum(run, findings)
    request = run.request
    if missing:  # the wait for a write has failed
        run.observed = run.observed.with_nodes(run.local_node.with_facts(write_hangs=True))
    pending = list_pending_nodes(request, run.observed, local_step.cut_off)
    run.verdict = build_waiting_verdict(request, pending, run.observed)
    details = {"summary": local_step.summary, "seconds": run.patience, "missing": missing}
    details |= {"cut": pending or local_step.cut_off}
    remedy = run.verdict["command"] if run.verdict else ""
    if run.verdict and run.verdict["on"]:
        remedy = format_message("type-on", nodes=details["cut"], command=remedy)
    variant = "missing" if missing else ""
    item = found("part-done", variant, remedy=remedy, node=run.node_name, nodes=pending, words=details)
    items, accepted = check_layout(request.view(run.observed))
    report_checklist(run, items)
    return run.ends("waiting", local_step.summary, item, *accepted)
