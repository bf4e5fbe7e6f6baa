"""Take the links of a cluster to a layout from one node, on a day without a master or from highstate.

:func:`apply` is the sequence. Its parts are those of a master's run (:mod:`.layout_run`), and what only a
node does: its share of the degraded path (:mod:`.local_step`), the start of its stopped daemon
(:mod:`.start`).

A node acts on itself and, while it is quorate, on the cluster file; it never writes to another node. A plan
that needs every node to write its own local file is refused with the command for the master.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from pve_corosync import commands
from pve_corosync.api.errors import RunError
from pve_corosync.cluster import certificates, pinned_layout
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.topology import Topology
from pve_corosync.diagnosis import rejoin, verdict
from pve_corosync.findings import Finding, errors, found
from pve_corosync.masterless import start
from pve_corosync.masterless.local_step import LocalStep, plan_local_step, plan_quorate_step
from pve_corosync.masterless.node_planning import (
    build_waiting_verdict,
    list_pending_nodes,
    plan_on_node,
    select_enforced_layout,
)
from pve_corosync.masterless.on_node import NodeRequest
from pve_corosync.messages import format_message
from pve_corosync.plan import planner
from pve_corosync.plan.phases import wanted_primary
from pve_corosync.plan.plan import Plan, Step
from pve_corosync.results import SUCCESSFUL, Result
from pve_corosync.rules.nodes import not_member
from pve_corosync.run.backend import NodeBackend
from pve_corosync.run.layout_run import NOT_GATHERED, LayoutRun, make_not_reached_finding
from pve_corosync.run.merge import Merge
from pve_corosync.run.plan_report import describe_plan, describe_steps
from pve_corosync.run.request_commands import format_command, format_master_command
from pve_corosync.run.run import texts_by_node
from pve_corosync.verification import checklist
from pve_corosync.verification.acceptance import check_layout

#: how long a started daemon may take until it can be asked.
START_S = 20.0
#: how often the file is put in place again because the others took a newer one before the start.
ROUNDS = 3


class LockHeld(RunError):
    """Another run works on the links; the finding says which."""


class NodeRun(LayoutRun):
    """One run to a layout from one node.

    :param degraded: without quorum, or where nodes are cut off: do this node's share of the degraded path.
    :param test: only tell what would be done.
    :param patience: seconds to wait for the others after this node's share.
    :param hold: take the layout that highstate holds. :param home: see
    :meth:`NodeRequest.with_enforced_layout`.
    :param rejoin: change no other node, also if this one has quorum.
    """

    request: NodeRequest
    backend: NodeBackend

    def __init__(
        self,
        request: NodeRequest,
        backend: NodeBackend,
        degraded: bool = False,
        test: bool = False,
        patience: float = 0.0,
        hold: bool = False,
        home: bool = False,
        rejoin: bool = False,
    ):
        super().__init__(request, backend)
        self.own = request.node_name
        self.by = f"corosync.apply on {self.own}"
        self.degraded = degraded
        self.test = test
        self.patience = patience
        self.hold = hold
        self.home = home
        self.rejoin = rejoin
        self.wanted: str | None = None  #: the layout that the configuration asks for; default the pillar's
        self.report.update({"node": self.own, "steps": [], "diffs": {}, "path": "none"})
        #: no layout is asked for: a node without quorum comes back to those that have it, and that is all.
        self.only_rejoins = not (request.named_layout or hold or degraded)
        #: the verdict, if the work itself knows the next step: {} if a finding names it.
        self.verdict: dict | None = None
        #: whether it is with those that have quorum, and did nothing else.
        self.joined = False

    @property
    def here(self) -> Node:
        """This node as it was seen last."""
        return self.request.get_local_node(self.observed)

    def make_plan(self, findings: Iterable[Finding] = ()) -> Plan:
        return plan_on_node(self.request, self.observed, findings)

    def lacks_file(self) -> bool:
        """Tell whether this node runs, and only the file of those with quorum keeps it from them."""
        cluster = self.observed.toward(self.request.layout, self.request.skip)
        return self.here.runs and self.own in rejoin.list_rejoinable(cluster, Topology(cluster))

    def look_and_hold(self) -> list[Finding]:
        """Gather the facts, and take the layout that is to be held by them, as long as nothing was changed;
        return the findings."""
        findings = self.refresh_facts()
        self.take_layout()
        return findings

    def take_layout(self) -> None:
        """Take the layout that highstate holds, by what was seen last, if that is asked for."""
        if self.hold and not self.touched:
            self.request, away = select_enforced_layout(self.request, self.observed, self.home)
            self.wanted = None if away else self.request.named_layout
            self.report.away = away
            self.report.layout = self.request.layout.name

    def wait_for(self, **what: Any) -> list[str]:
        """Wait on this node, and return what is missing at the end."""
        good, bad = self.ask([self.own], "corosync.wait", what, 0)
        return good[self.own]["missing"] if good else list(bad.values())

    def refuses(self, findings: list[Finding]) -> bool:
        """Tell whether findings refuse this node's share; they name the next step then."""
        refused = self.refused(findings)
        self.verdict = {} if refused else None
        return refused


def apply(request: NodeRequest, backend: NodeBackend, **how: Any) -> dict:
    """Take this node's cluster to a layout as far as one node can, and return the report.

    The verdict on the cluster names what a node is to do; after this node has done it, or could not, that
    would be the command that was just typed.

    :param how: see :class:`NodeRun`.
    """
    run = NodeRun(request, backend, **how)
    with run.recorded():
        findings = run.look_and_hold()
        if run.rejoin and run.here.quorate:
            result = _is_back(run, "already", "alone-member")
        elif run.here.runs and not (run.only_rejoins and run.lacks_file()):
            result = _to_layout(run, findings)
        else:
            result = _start_corosync(run, findings)
        if run.acts and result == "already":
            result = "reached"
        if run.before is not NOT_GATHERED:
            run.report.diffs = changed(run.before, run.observed)
        if result not in SUCCESSFUL:
            run.report_state(run.observed)
        if result in ("already", "reached") and not run.test and not run.joined:
            _note_reached(run)
        run.result = result
    report = run.final_report()
    if run.verdict is not None:
        report.pop("verdict", None)
    if run.verdict:
        report["verdict"] = run.verdict
    return report


def _to_layout(run: NodeRun, findings: list[Finding], started: bool = False) -> Result:
    """Go to the layout with a daemon that runs; return the result."""
    if run.here.quorate:
        return _through_cluster(run, findings)
    if run.degraded:
        share = plan_local_step(run.request, run.observed)
        if run.refuses([*findings, *share.findings]):
            return "refused"
        return _would_share(run, share) if run.test else _after_share(run, share, _do_share(run, share))
    findings = [*findings, no_quorum(run.request, run.observed)]
    if started:
        return run.ends("waiting", format_message("alone-started"), *findings)
    return run.ends("refused", format_message("alone-not-quorate"), *findings)


def _note_reached(run: NodeRun) -> None:
    """Note the layout here, if this node does not know of it yet: another one may have taken it there."""
    name = run.request.layout.name
    loaded = run.request.loaded
    before = pinned_layout.find_newest_record(loaded, run.observed)
    fresh = pinned_layout.build_record(loaded, name, run.here.version, run.by, run.jid, before, run.wanted)
    known = run.here.reached.to_dict() if run.here.reached else {}
    if any(known.get(key) != fresh[key] for key in ("cluster", "layout", "wanted", "version")):
        run.give_back([run.own], reached=fresh)


# -- quorate: through the cluster file -----------------------------------------------------------------------


def _through_cluster(run: NodeRun, findings: list[Finding]) -> Result:
    """The whole change through the cluster file, as the one node that holds the lock."""
    request = run.request
    plan = run.make_plan(findings)
    if run.test:
        share = _share_of_quorate(run, plan)
        if share and run.refuses(share.findings):
            return "refused"
        return _would_share(run, share) if share else _would_change(run, plan)
    true = checklist.passed(check_layout(request.view(run.observed))[0])
    if not plan.steps and not errors(plan.findings, request.force) and true:
        return run.ends("already", format_message("alone-already", version=plan.from_version), *plan.findings)
    try:
        with run.backend.locked(run.request.layout.name):
            # nobody else changes anything now
            run.observed, findings = run.backend.gather_when_idle()
            run.take_layout()
            share = _share_of_quorate(run, run.make_plan(findings))
            if not share:
                return _attempt(run, findings)
            if run.refuses(share.findings):
                return "refused"
            failed = _do_share(run, share)
    except LockHeld as exc:
        return run.ends("failed", format_message("nothing-changed"), *exc.findings)
    return _after_share(run, share, failed)


def _attempt(run: NodeRun, findings: list[Finding]) -> Result:
    """Plan from what was seen last, carry the plan out, and prove the layout; return the result.

    No quorum is lost by these steps, so HA needs nothing.
    """
    run.txn = run.jid
    earlier = run.acts
    plan = run.plan(findings)
    if not plan:
        run.report_disarmed_ha(run.observed)
        return _rest_refused(run) if earlier else "refused"
    if not plan.steps:
        return _prove(run, already=True)
    run.announce(plan)
    if ended := run.test_ports(plan):
        return _rest_refused(run) if earlier and ended == "refused" else ended
    run.touched = True
    parts = Merge(run, plan.findings)
    failed = _carry_out(run, plan, run.request.nodes, parts)
    older: list[str] = []
    if not failed:
        for names in run.find_outdated_nodes(plan.steps[-1]):
            older += names
    run.report_quorum_loss()
    result = "failed" if failed else _prove(run)
    run.add_findings(*parts.lost())
    run.report_older_files(older)
    if failed:
        _explain(run, failed)
    return result


def _rest_refused(run: NodeRun) -> Result:
    """End a run that has changed this node, and cannot go on to the layout."""
    if run.degraded:  # its share has raised the version
        silent = [name for name in run.request.peers if name not in run.observed.answered]
        nodes = run.request.layout.nodes
        run.report_older_files([name for name in silent if nodes[name].nodeid not in run.here.members])
    return run.ends("failed", format_message("own-part/quorum" if run.here.quorate else "own-part/alone"))


def _carry_out(run: NodeRun, plan: Plan, nodes: Sequence[str], parts: Merge) -> list[Finding]:
    """Have nodes check the steps, and carry them out; the other nodes save their own ``/etc/pve``. Return the
    findings of what failed."""
    earlier = run.acts
    try:
        if failed := parts.save([run.own]):
            return failed
        if failed := run.stage_plan(plan, nodes):
            return failed
        return run.execute_steps(plan, earlier)
    finally:
        run.give_back(nodes)


def _would_change(run: NodeRun, plan: Plan) -> Result:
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
    run.report.checklist = items
    return run.ends("failed", format_message("alone-open"), *accepted, make_not_reached_finding(items))


def _prove(run: NodeRun, already: bool = False) -> Result:
    """Ask the exit checklist, as far as this node can see; return the result."""
    result = run.verify(already)
    _tell_own_rows(run, run.report.checklist or [])
    if result == "failed":
        _explain(run, [])
        return run.ends(result, format_message("not-true"))
    version = run.here.copies["local"].version
    key = "alone-already" if result == "already" else "alone-reached"
    return run.ends(result, format_message(key, version=version))


def _tell_own_rows(run: NodeRun, items: list[checklist.Item]) -> None:
    """Put the checklist into the report, with what this node can see of it beyond the links."""
    call = {"address": run.request.layout.primary_addresses[run.own]}
    good, bad = run.ask([run.own], "pve_certs.facts", call, 0)
    if good:
        wrong = certificates.accept_kept(good[run.own], run.request.layout.keeps_certificates)["problems"]
        rows, findings = own_rows(run.request, run.here, wrong)
    else:
        rows, findings = own_rows(run.request, run.here, [], bad[run.own])
    run.report.checklist = [*items, *rows]
    run.add_findings(*findings)


def _explain(run: NodeRun, failed: list[Finding]) -> None:
    """Say what failed, and how to go on."""
    if failed:
        run.look_and_hold()
    run.add_findings(*failed, first=True)
    again = format_command(run.request, "apply")
    on_master = format_master_command(run.request)
    go_on = format_message("next-go-on", command=again)
    there = format_message("next-on-master", command=on_master)
    run.report.next = [go_on, there]


# -- a share of the degraded path ----------------------------------------------------------------------------


def _share_of_quorate(run: NodeRun, plan: Plan) -> LocalStep | None:
    return plan_quorate_step(run.request, run.observed, plan) if run.degraded else None


def _would_share(run: NodeRun, share: LocalStep) -> Result:
    """Report a share of the degraded path that would be done."""
    run.report.diffs = share.diffs
    if share.step:
        run.report.steps = describe_steps([share.step])
        return run.ends("test", share.summary)
    pending = list_pending_nodes(run.request, run.observed, share.cut_off)
    run.verdict = build_waiting_verdict(run.request, pending, run.observed)
    run.report.steps = []
    return run.ends("waiting", share.summary)


def _do_share(run: NodeRun, share: LocalStep) -> list[Finding]:
    """Do this node's share of the degraded path; return the findings of what failed."""
    if not share.step:
        return []
    # a name of its own, as the node keeps the outcomes of a run by name and number
    run.txn = f"{run.jid}-part{run.acts}"
    run.touched = True
    run.before = run.observed if run.before is NOT_GATHERED else run.before
    run.report.steps = describe_steps([share.step])
    return _carry_out(run, _only(run, share.step), share.step.nodes, Merge(run, share.findings))


def _after_share(run: NodeRun, share: LocalStep, failed: list[Finding]) -> Result:
    """Go on to the layout if the nodes that are cut off do their shares in time; else name them."""
    if failed:
        run.look_and_hold()
        return run.ends("failed", format_message("part-failed", summary=share.summary), *failed)
    missing = run.wait_for(quorate=True, writable=True, deadline=run.patience)

    def look() -> tuple[list[Finding], list[Finding]]:
        findings = run.look_and_hold()
        return findings, errors(run.make_plan(findings).findings, run.request.force)

    findings, in_the_way = run.until(0 if missing else run.patience, look, lambda seen: not seen[1])
    if not missing and "alone-needs-all" not in [item["code"] for item in in_the_way]:
        run.backend.report_progress(format_message("joined", nodes=share.cut_off))
        return _through_cluster(run, findings)
    request = run.request
    left = list_pending_nodes(request, run.observed, share.cut_off)
    run.verdict = build_waiting_verdict(request, left, run.observed)
    words = {"summary": share.summary, "seconds": run.patience, "missing": missing}
    words |= {"cut": left or share.cut_off}
    remedy = run.verdict["command"] if run.verdict else ""
    if run.verdict and run.verdict["on"]:
        remedy = format_message("type-on", nodes=words["cut"], command=remedy)
    case = "missing" if missing else ""
    item = found("part-done", case, remedy=remedy, node=run.own, nodes=left, words=words)
    items, accepted = check_layout(request.view(run.observed))
    _tell_own_rows(run, items)
    return run.ends("waiting", share.summary, item, *accepted)


# -- corosync stopped ----------------------------------------------------------------------------------------


def _start_corosync(run: NodeRun, findings: list[Finding]) -> Result:
    """Start this node's Corosync with the current file, if that is safe, and go on to the layout if one is
    asked for; else say what is in the way."""
    if run.here.fresh:
        return run.ends("refused", format_message("alone-no-cluster"), not_member(run.own))
    if not run.here.runs and not rejoin.is_stopped(run.here):
        return run.ends(
            "refused", format_message("alone-unreadable"), *findings, start.report_unreadable(run.here)
        )
    step, why = start.plan_safe_start(run.request, run.observed)
    if step and run.test:
        return _would_start(run, findings, step)
    failed: list[Finding] = []
    if step:
        run.before = run.observed
        step, failed, why = _start_with_file(run, step)
        findings = run.look_and_hold()
    if why or not step:
        run.verdict = {}
        item, run.report.next = start.explain_unsafe_start(run.request, run.observed, why, run.only_rejoins)
        return run.ends("refused", format_message("alone-stopped"), *findings, item)
    if failed:
        result = run.ends("failed", step.text, *failed)
    elif run.only_rejoins and run.here.quorate:
        run.report.joined = [run.own]
        result = _is_back(run, "reached", "alone-joined")
    else:
        result = _to_layout(run, findings, started=True)
    run.report.steps = [*describe_steps([step]), *(run.report.steps or [])]
    return result


def _is_back(run: NodeRun, result: Result, summary: str) -> Result:
    """End with this node among those that have quorum, on whichever layout they run."""
    active = run.observed.in_force(run.request.layouts())
    run.joined = True
    run.report.layout = active[0] if active else ""
    return run.ends(result, format_message(summary, version=run.here.version))


def _start_with_file(run: NodeRun, step: Step) -> tuple[Step, list[Finding], list[str]]:
    """Put the file in place and start the daemon; return ``(step, findings, why it was not started)``.

    A peer may take a newer file meanwhile; then that one is put in place. A daemon that runs without quorum
    is restarted: it has nothing to lose.
    """
    own = [run.own]
    ran = run.here.runs
    for turn in range(ROUNDS):
        begun = run.backend.elapsed()
        run.txn = f"{run.jid}-start{turn}"
        run.touched = True
        try:
            failed = run.stage_plan(_only(run, step), own)
            if not failed:
                failed = run.step(step, "", "files", own)[1]
            if ran and not failed:
                failed = run.step(step, "", "restart", own)[1]
        finally:
            run.give_back(own)
        if failed:
            run.add_row(step.text, own, texts_by_node(failed), begun)
            return step, failed, []
        if ran:
            run.add_row(step.text, own, {}, begun)
            run.wait_for(quorate=True, writable=True, deadline=run.patience)
            return step, [], []
        run.look_and_hold()
        if run.here.runs:
            return step, [], []  # someone else has started it
        again, why = start.plan_safe_start(run.request, run.observed)
        if again is None:
            return step, [], why
        if again.conf == step.conf:
            return step, _start_daemon(run, step), []
        step = again
    return step, [], [format_message("no-start-changes")]


def _start_daemon(run: NodeRun, step: Step) -> list[Finding]:
    begun = run.backend.elapsed()
    error = run.backend.start()
    missing = [error] if error else run.wait_for(version=step.version, deadline=START_S)
    if missing:
        failed = [found("step-failed", "start", node=run.own, words={"text": step.text, "missing": missing})]
        run.add_row(step.text, [run.own], texts_by_node(failed), begun)
        return failed
    run.add_row(step.text, [run.own], {}, begun)
    run.wait_for(quorate=True, writable=True, deadline=run.patience)
    return []


def _would_start(run: NodeRun, findings: list[Finding], step: Step) -> Result:
    """Report a start that would be done, and what would follow it."""
    then = None if run.only_rejoins else start.predict_cluster(run.request, run.observed, step)
    later: list[Step] = []
    if then:
        plan = plan_on_node(run.request, then, findings)
        findings = plan.findings
        later = plan.steps
    run.report.steps = describe_steps([step, *later])
    if later:
        run.report.diffs = planner.diffs(plan.file, run.observed, run.request.skip)
    else:
        own = Cluster({run.own: run.here.with_facts(cluster_file=None)})
        run.report.diffs = planner.diffs(step.conf, own)
    return run.ends("test", ", ".join(row.text for row in [step, *later]), *findings)


def _only(run: NodeRun, step: Step) -> Plan:
    """Return the plan with this step alone."""
    layout = run.request.layout
    return Plan(layout.cluster_name, layout.name, "live", [], steps=[step])


# -- what one node sees --------------------------------------------------------------------------------------


def no_quorum(request: NodeRequest, observed: Cluster) -> Finding:
    """Return the finding on a node without quorum where nothing may be touched."""
    votes = request.get_local_node(observed).quorum
    command = verdict.of_request(request, observed, on_node=request.console)["command"]
    command = command or request.console.command("corosync.status")
    words = {"total": votes.get("total"), "expected": votes.get("expected")}
    case = "" if votes else "stopped"
    return found("alone-no-quorum", case, command=command, node=request.node_name, words=words)


def changed(before: Cluster, after: Cluster) -> dict[str, str]:
    """Return ``{node or "cluster": unified diff}`` of the files that changed between two looks."""
    changes: dict[str, str] = {}
    for name in sorted(set(before.answered) & set(after.answered)):
        now = after.answered[name].copies
        then = before.as_seen_by(name)
        for key, text in ((name, now["local"].raw or ""), ("cluster", now["cluster_file"].raw)):
            if text is not None and key not in changes:
                diffs = planner.diffs(text, then)
                if key in diffs:
                    changes |= {key: diffs[key]}
    return changes


def own_rows(
    request: NodeRequest, node: Node, trust: list[str], unread: str = ""
) -> tuple[list[checklist.Item], list[Finding]]:
    """Return what one node can see of the exit checklist beyond the links, and a finding on what is not so.

    :param node: this node. :param trust: what is wrong with its certificate and host keys.
    :param unread: why these could not be read, if so.
    """
    wanted = wanted_primary(request.layout)
    own = node.name

    def other(seen: dict[str, Any]) -> list[str]:
        wrong = []
        for name, address in sorted(wanted.items()):
            if seen.get(name) != address:
                key = "name-is" if seen.get(name) else "name-is/missing"
                wrong.append(format_message(key, node=name, seen=seen.get(name), wanted=address))
        return wrong

    names = {n: row[0] for n, row in node.names.items() if row}
    network = request.layout.primary
    items: Sequence[tuple[str, list[str], str]] = (
        ("names", other(names), format_message("names-wanted", network=network)),
        ("primary", other(node.published), format_message("names-wanted/members", network=network)),
        ("certificate", trust, format_message("certificate-wanted")),
    )
    rows: list[checklist.Item] = [
        {
            "item": f"{item} on {own}",
            "ok": not wrong,
            "seen": "; ".join(wrong) or format_message("as-wanted"),
            "expected": expected,
        }
        for item, wrong, expected in items
    ]
    bad = [row["item"] for row in rows if not row["ok"]]
    if unread:
        rows[-1].update(
            {"ok": False, "unknown": True, "seen": format_message("certificate-unread", error=unread)}
        )
    if not bad:
        return rows, []
    layout = request.layout.name
    words = {"layout": layout, "finish": commands.to_layout(layout, request.loaded["layout"])}
    return rows, [found("alone-to-follow", items=bad, words=words)]
