"""The sequence of ``corosync.apply`` on a node, masterless or from highstate.

It starts a stopped Corosync (:mod:`.rejoin`), changes the layout (:mod:`.layout_change`) and saves the new
layout in the layout record. In a failover the node names follow (:mod:`.node_names`). Last, it removes the
backup link, if the link change has kept one on the network that it left.
"""

from __future__ import annotations

import contextlib

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.backup_link import find_backup_links
from pve_corosync.cluster.layouts.layout_record import HIGHSTATE
from pve_corosync.diagnosis.diagnosis import diagnose_request
from pve_corosync.diagnosis.failover_notes import describe_failover
from pve_corosync.diagnosis.manual_work import find_manual_work
from pve_corosync.findings import Finding
from pve_corosync.history import journal
from pve_corosync.masterless import node_names
from pve_corosync.masterless.layout_change import ABANDON_S, abandon_new_links, change_layout, roll_back
from pve_corosync.masterless.node_run import LockHeld, NameScope, NodeRun, SteppedBack
from pve_corosync.masterless.rejoin import end_as_member, mount_etc_pve, needs_etc_pve, start_corosync
from pve_corosync.messages import format_message
from pve_corosync.node.firewall_facts import map_public_ports
from pve_corosync.plan import phases, planner
from pve_corosync.plan.rollback_target import find_rollback_target
from pve_corosync.report import Report
from pve_corosync.results import Result, is_success
from pve_corosync.rules.nodes import describe_skipped
from pve_corosync.run.apply import LAST
from pve_corosync.run.layout_run import NOT_GATHERED
from pve_corosync.run.link_ports import close_ports, list_unprotected
from pve_corosync.run.survey import complete_facts
from pve_corosync.run.write_guards import check_guards, find_guard, release_guards


def apply_on_node(run: NodeRun) -> Report:
    """Bring this node's cluster to a layout as far as one node can, and return the report.

    The report normally has status's verdict on the cluster. The run may replace or drop that verdict, which
    would only recommend the command that was just typed.
    """
    with run.recorded(by=run.by if run.by == HIGHSTATE else "console"):
        findings = run.refresh_facts()
        mount_failure = None
        if needs_etc_pve(run) and not run.test:
            findings, mount_failure = mount_etc_pve(run)
        findings = run.refresh_and_select_layout(findings)
        obstacles = run.check_logins() if _begins_name_move(run) else []
        run.backend.write_journal(journal.SELECTED, layout=run.request.layout.name)
        if run.stays_out():
            result = _stay_out(run)
        elif mount_failure:
            run.verdict = {}
            result = run.ends("failed", format_message("alone-unmounted"), mount_failure)
        elif run.test and needs_etc_pve(run):
            run.joined = True
            result = run.ends("test", format_message("start-pmxcfs/test"))
        elif refusals := obstacles or _find_manual_work(run):
            run.verdict = {}
            result = run.ends("refused", format_message("nothing-changed"), *refusals)
        elif run.choice and not run.choice.layout:
            run.joined = True
            result = run.ends("already", run.choice.reason)
        elif run.rejoin and run.local_node.quorate:
            result = end_as_member(run, "already", "alone-member")
        else:
            result = _change_node(run, findings)
        if run.acts and result == "already":
            result = "reached"
        if is_success(result) and not run.joined:
            result = _finish(run, result)
        if run.before is not NOT_GATHERED:
            run.report["diffs"] = diff_files(run.before, run.observed)
        if result == "reached" and (relapses := check_guards(run.request, run.observed)):
            result = run.ends("failed", relapses[0]["text"], *relapses)
        if backup := find_backup_links(run.observed, run.request.layout):
            run.report["backup_links"] = sorted(backup)
        elif _ends_change(run, result):
            release_guards(run.backend, run.observed)
        if not run.test and (is_success(result) or (run.touched and not run.has_lost_carrier)):
            has_closed = close_ports(run, _list_nodes_to_close(run, result))
            result = "reached" if has_closed and result == "already" else result
        if not is_success(result):
            run.report_state(run.observed)
        run.result = result
    report = run.final_report()
    if run.verdict is not None:
        report.pop("verdict", None)
    if run.verdict:
        report["verdict"] = run.verdict
    return report


def _change_node(run: NodeRun, findings: list[Finding]) -> Result:
    """Change the layout or start Corosync. If that stalls a majority, take back the nodes that joined it."""
    back = run.step_back
    before = run.local_node
    peers = [name for name in run.request.peers if run.degraded and run.observed.node(name).runs]
    starts = not before.runs or (run.rejoin_only and run.needs_only_newer_file())
    back.remember(run.request.view(run.observed), [run.node_name, *peers])
    back.is_rejoin = starts and run.rejoin_only
    if back.joiners and run.node_name in back.members:
        members = run.observed.toward(run.request.layout, [*run.request.skip, *back.joiners])
        back.target = find_rollback_target(run.request.config, members)
        back.block_new_links = lambda: abandon_new_links(run, grace=0)
    with contextlib.suppress(SteppedBack):
        result = start_corosync(run, findings) if starts else change_layout(run, findings)
        if not back.check(run):
            return result
    if run.node_name in back.stopped:
        back.order(run, "restore", [run.node_name], digest=before.copies["local"].sha256)
    elif back.stopped and back.target:
        abandon_new_links(run, grace=ABANDON_S)  # the first block may end before the rollback does
        run.wait_for(writable=True, deadline=ABANDON_S)
        with contextlib.suppress(LockHeld), run.hold_locks():
            roll_back(run, back.target)
        back.restore_quorum(run)
    run.refresh_and_select_layout()
    run.verdict = None
    back.add_to_report(run.report)
    return "failed"


def _list_nodes_to_close(run: NodeRun, result: Result) -> list[str]:
    """Return the nodes that have quorum, and may have a public link without firewall rules.

    The peers' facts do not show their rules, and each call there has to start a Salt. So they are asked only
    if this node lacks the rules too, or has got a public link. A peer that follows with its names needs no
    call, because that run closes its ports.
    """
    request = run.request
    own = list_unprotected(run.observed, [run.node_name])
    if run.names is NameScope.ALL:
        asks_peers = bool(own) and not is_success(result)
    else:
        before = map_public_ports(run.before.node(run.node_name))
        asks_peers = bool(own or (run.rounds and map_public_ports(run.local_node).items() - before.items()))
    if not asks_peers or run.joined or run.follows_peer or not run.local_node.quorate:
        return own
    peers = [name for name, minion in request.peers.items() if minion not in request.targets]
    return own + [name for name in peers if name in run.observed.with_quorum]


def _stay_out(run: NodeRun) -> Result:
    """End the run without a change, because the pillar skips this node.

    On a freshly installed node the run is refused, because the later states need a cluster.
    """
    run.joined = True
    run.verdict = {}
    if not run.local_node.fresh:
        return run.ends("already", format_message("alone-skipped", node=run.node_name))
    skipped = describe_skipped(run.request.view(run.observed), run.node_name)
    return run.ends("refused", format_message("alone-no-cluster"), skipped | {"severity": "error"})


def _begins_name_move(run: NodeRun) -> bool:
    """Return whether the node names will be moved after this run's links, by this run or by later states."""
    if run.test or run.rejoin or run.follows_peer or run.local_node.rolls_back:
        return False
    return run.keep_backup or run.names is not NameScope.NONE


def _find_manual_work(run: NodeRun) -> list[Finding]:
    """Return a finding if highstate would undo an operator's manual work, such as ``pvecm expected``.

    A typed command is not checked, because its operator has decided to act.
    """
    if run.by != HIGHSTATE:
        return []
    item = find_manual_work(run.observed, run.local_node, run.request.console.command(commands.REJOIN))
    return [item] if item else []


def _ends_change(run: NodeRun, result: Result) -> bool:
    """Return whether this run has completed a change, so that the write guards can be released.

    That includes repeating a change that was interrupted after its last step.
    """
    if run.follows_peer or run.joined or run.test:
        return False
    # A typed command that finds nothing to change releases any remaining write guards. A highstate does not,
    # because it may run between two phases of a run that still needs the guards.
    if result == "already" and run.by != HIGHSTATE:
        return bool(find_guard(run.request, run.observed))
    return result == "reached"


def _finish(run: NodeRun, result: Result) -> Result:
    """Record the layout and, if requested, move the node names to it; return the run's result.

    Once the names of all nodes have moved, the backup link is removed too. But if a peer has started this run
    over SSH to move this node's names (``follows_peer``), the removal is left to that peer. A preview changes
    nothing.
    """
    if run.test:
        return result if run.names is NameScope.NONE else node_names.preview_names(run, result)
    run.save_layout_record()
    if run.names is NameScope.NONE:
        return result
    # If this node only changed its local corosync.conf, another node has finished the link change. That node
    # then asks the peers to move their names, so this node does not ask them.
    is_finished_elsewhere = bool(run.acts) and not (run.last_plan and run.last_plan.steps)
    result = node_names.move_names(run, result, run.names is NameScope.ALL and not is_finished_elsewhere)
    # With ``failback: auto``, record that the move of the names is over, because an automatic failback waits
    # until the layout record says that the failover has finished.
    if run.request.config.failback == "auto":
        run.save_layout_record(has_moved_names=True)
        if is_success(result) and not run.follows_peer:
            seen = complete_facts(run.request, run.backend, run.backend.gather()[0])
            run.report["next"] = describe_failover(diagnose_request(run.request, seen))
    return _remove_backup_link(run, result) if is_success(result) and not run.follows_peer else result


def _remove_backup_link(run: NodeRun, result: Result) -> Result:
    """Remove the backup link if all node names have moved. Over salt-ssh, the last node to move does so."""
    if not find_backup_links(run.observed, run.request.layout):
        return result
    if phases.movers(run.request.view(run.observed)):
        return run.ends(result, f"{run.report['summary']}; {format_message('backup-link/kept')}")
    last = NodeRun(run.request, run.backend)
    last.jid = f"{run.jid}{LAST}"
    last.wanted = run.wanted
    last.acts = run.acts
    removal = change_layout(last, last.refresh_facts())
    run.observed = last.observed
    run.report["done"] += last.report["done"]
    if not is_success(removal):
        return run.ends("failed", format_message("backup-link/failed"), *last.report["findings"])
    return run.ends("reached", f"{run.report['summary']}; {format_message('backup-link/removed')}")


def diff_files(before: Cluster, after: Cluster) -> dict[str, str]:
    """Return ``{node or "cluster": unified diff}`` for the files that changed between two observations."""
    changes: dict[str, str] = {}
    for name in sorted(set(before.answered) & set(after.answered)):
        files = after.answered[name].copies
        old_view = before.as_seen_by(name)
        for key, text in ((name, files["local"].raw or ""), ("cluster", files["cluster_file"].raw)):
            if text is not None and key not in changes:
                diffs = planner.diffs(text, old_view)
                if key in diffs:
                    changes |= {key: diffs[key]}
    return changes
