"""Starting this node's Corosync so that it rejoins its cluster; :mod:`.safe_start` plans the step."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.layout_record import HIGHSTATE
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.diagnosis.manual_work import is_pmxcfs_stopped
from pve_corosync.findings import Finding, found
from pve_corosync.masterless import safe_start
from pve_corosync.masterless.layout_change import change_layout
from pve_corosync.masterless.node_planning import plan_on_node
from pve_corosync.masterless.node_run import NodeRun
from pve_corosync.messages import format_message
from pve_corosync.node.peers import LOGIN_PAUSE_S
from pve_corosync.plan import planner
from pve_corosync.plan.plan import Plan, Step
from pve_corosync.results import Result
from pve_corosync.rules.nodes import not_member
from pve_corosync.run.plan_report import describe_steps
from pve_corosync.run.run import texts_by_node
from pve_corosync.run.survey import complete_facts

#: seconds until a started daemon must respond.
START_TIMEOUT_S = 20.0
#: how often corosync.conf is written at most, if the other nodes keep changing theirs before the daemon
#: starts.
START_ATTEMPTS = 3


def needs_etc_pve(run: NodeRun) -> bool:
    """Return whether a run has to start pve-cluster before it can ask the other nodes for their file.

    The other nodes' SSH host keys lie in ``/etc/pve``. The result is always False in a highstate, which must
    not start a pve-cluster that somebody has stopped.
    """
    node = run.local_node
    will_start_corosync = node.is_stopped or (run.rejoin and node.runs and not node.quorate)
    return will_start_corosync and is_pmxcfs_stopped(node) and run.by != HIGHSTATE


def mount_etc_pve(run: NodeRun) -> tuple[list[Finding], Finding | None]:
    """Start pve-cluster without Corosync, and gather the facts again; return ``(findings, failure)``."""
    if run.local_node.has_bare_entries:
        # The start would fail, and systemd's retry would start Corosync with a file that nobody has checked.
        return [], found("pve-not-mounted", "bare", severity="error", node=run.node_name)
    started = run.backend.elapsed()
    error = run.backend.mount_etc_pve()
    errors = {run.node_name: error} if error else {}
    run.add_row(format_message("start-pmxcfs"), [run.node_name], errors, started)
    if error:
        return [], found(
            "pve-not-mounted", "start", severity="error", node=run.node_name, words={"why": error}
        )
    findings = run.refresh_facts()
    # Ask unreachable peers again after a pause. The same command may be starting their pve-cluster, and a
    # peer refuses the SSH login until it has mounted /etc/pve, which holds root's authorized_keys.
    if not run.observed.with_quorum and {*run.request.peers} - {*run.observed.answered}:
        run.backend.sleep(LOGIN_PAUSE_S)
        findings = run.refresh_facts()
    return findings, None


def start_corosync(run: NodeRun, findings: list[Finding]) -> Result:
    """Start this node's Corosync with the cluster's current corosync.conf, then change to any given layout.

    The start is refused if it is not safe, for example if it is unclear which file is current, or if an
    unstable path of this node would stall the others' writes; see :func:`.safe_start.plan_safe_start`.
    """
    if run.local_node.fresh:
        return run.ends("refused", format_message("alone-no-cluster"), not_member(run.node_name))
    if not run.local_node.runs and not run.local_node.is_stopped:
        unreadable = found("runtime-unreadable", "alone", node=run.node_name, state=run.local_node.state)
        return run.ends("refused", format_message("alone-unreadable"), *findings, unreadable)
    # Measure the networks first: joining over a bad network could stall the writes of the quorate nodes.
    if run.observed.with_quorum:
        run.observed = complete_facts(run.request, run.backend, run.observed)
    step, reasons = safe_start.plan_safe_start(run.request, run.observed)
    if step and run.test:
        return _preview_start(run, findings, step)
    failed: list[Finding] = []
    missing: list[str] = []
    if step:
        run.before = run.observed
        step, failed, reasons = _start_with_file(run, step)
        if not failed and not reasons:
            missing = run.wait_for(quorate=True, writable=True, deadline=run.patience)
        findings = run.refresh_and_select_layout()
    if reasons or not step:
        run.verdict = {}
        item, run.report["next"] = safe_start.explain_unsafe_start(
            run.request, run.observed, reasons, run.rejoin_only
        )
        return run.ends("refused", format_message("alone-stopped"), *findings, item)
    has_joined = run.rejoin_only and run.local_node.quorate
    if has_joined and missing and run.patience:
        failed = [_describe_failed_start(run, step, missing)]
    if failed:
        result = run.ends("failed", step.text, *failed)
    elif has_joined:
        run.report["joined"] = [run.node_name]
        result = end_as_member(run, "reached", "alone-joined")
    else:
        result = change_layout(run, findings, started=True)
    run.report["steps"] = [*describe_steps([step]), *run.report.get("steps", [])]
    return result


def end_as_member(run: NodeRun, result: Result, summary: str) -> Result:
    """End the run of a node that has quorum, and report the active layout instead of changing it.

    :param summary: The message key of the summary.
    """
    position = locate(run.observed, run.request.config.layouts)
    run.joined = True
    run.report["layout"] = position.current if position.active else ""
    return run.ends(result, format_message(summary, version=run.local_node.version))


def _start_with_file(run: NodeRun, step: Step) -> tuple[Step, list[Finding], list[str]]:
    """Write corosync.conf and start the daemon; return ``(step, findings, reasons for not starting it)``.

    If a peer gets a newer file meanwhile, the newer file is written instead. A daemon that runs without
    quorum is restarted, because the restart cannot cost it quorum.
    """
    nodes = [run.node_name]
    was_running = run.local_node.runs
    for attempt in range(START_ATTEMPTS):
        started = run.backend.elapsed()
        run.txn = f"{run.jid}-start{attempt}"
        run.touched = True
        try:
            failed = run.stage_plan(Plan("live", [], steps=[step]), nodes)
            if not failed:
                failed = run.step(step, "", "files", nodes)[1]
            if was_running and not failed:
                run.step_back.restart_clock(run)
                failed = run.step(step, "", "restart", nodes)[1]
        finally:
            run.give_back(nodes)
        if failed or was_running:
            run.add_row(step.text, nodes, texts_by_node(failed), started)
            return step, failed, []
        run.refresh_and_select_layout()
        if run.local_node.runs:
            return step, [], []  # someone else has started Corosync meanwhile
        current_step, reasons = safe_start.plan_safe_start(run.request, run.observed)
        if current_step is None:
            return step, [], reasons
        if current_step.conf == step.conf:
            return step, _start_daemon(run, step), []
        step = current_step
    return step, [], [format_message("no-start-changes")]


def _start_daemon(run: NodeRun, step: Step) -> list[Finding]:
    started = run.backend.elapsed()
    run.step_back.restart_clock(run)
    error = run.backend.start()
    missing = [error] if error else run.wait_for(version=step.version, deadline=START_TIMEOUT_S)
    failed = [_describe_failed_start(run, step, missing)] if missing else []
    run.add_row(step.text, [run.node_name], texts_by_node(failed), started)
    return failed


def _describe_failed_start(run: NodeRun, step: Step, missing: list[str]) -> Finding:
    return found("step-failed", "start", node=run.node_name, words={"text": step.text, "missing": missing})


def _preview_start(run: NodeRun, findings: list[Finding], step: Step) -> Result:
    """Report, in a preview, how a run would start this node's Corosync, and the steps after that."""
    predicted = None if run.rejoin_only else safe_start.predict_cluster(run.request, run.observed, step)
    later_steps: list[Step] = []
    if predicted:
        plan = plan_on_node(run.request, predicted, findings)
        findings = plan.findings
        later_steps = plan.steps
    run.report["steps"] = describe_steps([step, *later_steps])
    if later_steps:
        run.report["diffs"] = planner.diffs(plan.file, run.observed, run.request.skip)
    else:
        local_view = Cluster({run.node_name: run.local_node.with_facts(cluster_file=None)})
        run.report["diffs"] = planner.diffs(step.conf, local_view)
    return run.ends("test", ", ".join(row.text for row in [step, *later_steps]), *findings)
