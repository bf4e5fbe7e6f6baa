"""Executes a decision of the watch: a failover or failback, a stop or rejoin, or new ping settings."""

from __future__ import annotations

import dataclasses
import os
import time
from collections.abc import Callable
from typing import Any

from pve_corosync import commands, render
from pve_corosync.adapters import cluster_store, managed_cluster, salt_master
from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.ha import SAFE_LOSS
from pve_corosync.cluster.layouts import effective_layout
from pve_corosync.cluster.sync_state import list_outdated
from pve_corosync.diagnosis import verdict
from pve_corosync.diagnosis.diagnosis import summarize_findings
from pve_corosync.diagnosis.failover_search import search_failover
from pve_corosync.findings import Finding, errors, found
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.request import Request, build_request
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.report import PhaseRow, Report
from pve_corosync.run.failover import FailoverRun
from pve_corosync.run.planning import plan_request
from pve_corosync.run.rejoin_run import rejoin_node
from pve_corosync.run.request_commands import format_master_command
from pve_corosync.run.service_phase import is_reload_owed
from pve_corosync.run.timer_run import TimerRun
from pve_corosync.verification.ssh_refusal import can_earn_ban
from pve_corosync.watch import (
    auto_layout,
    decisions,
    followup,
    mails,
    rejoin,
    stalling_nodes,
    suspicion,
    timers,
)
from pve_corosync.watch.state import State
from pve_corosync.watch.store import WatchStore
from pve_corosync.watch.watched_cluster import Answers


def _has_met_outage(run: Report) -> bool:
    """Return whether a failed network has stopped a run, its steps or its rollback."""
    has_failed_midway = run.get("retcode") and (run.get("done") or run.get("back"))
    is_dire = bool(has_failed_midway) and "verdict" in run and run["verdict"]["kind"] in verdict.DIRE
    return is_dire or any(item["code"] == "run-outage" for item in run.get("findings", ()))


def _note_version(state: State, run: Report) -> State:
    """Return the state with ``goal.version`` raised to the highest ``config_version`` that a run has left.

    ``goal`` is the failover or failback that the watch has begun. With the old version there, the next check
    could take the rollback of that run for a change by somebody else.
    """
    if not state.goal:
        return state
    versions = [state.goal.version or 0, *(row["local"] or 0 for row in run.get("state", ()))]
    return dataclasses.replace(state, goal=dataclasses.replace(state.goal, version=max(versions)))


def _round_times(times: dict[str, Any]) -> dict[str, float]:
    return {name: round(at, 2) for name, at in times.items() if at}


def _build_report(
    name: str, ok: bool, findings: list[Finding], steps: dict[str, dict[str, Any]], times: dict[str, Any]
) -> Report:
    """Return the report of a run of the watch.

    :param name: What the summary calls the run.
    :param steps: The outcomes of the link change (``links``) and of the whole run (``way``). In other reports
        this key is a list, hence the type error.
    """
    return {
        "summary": f"{name}: {'done' if ok else 'not done'}",
        "findings": findings,
        "steps": steps,  # type: ignore[typeddict-item]
        "times": _round_times(times),
        "retcode": exit_codes.OK if ok else exit_codes.FAILED,
    }


@dataclasses.dataclass
class WatchAction:
    """The run that executes one decision. The caller holds the watch's lock."""

    managed: managed_cluster.ManagedCluster
    request: Request
    policy: WatchPolicy
    kept: WatchStore
    seen: Answers  #: the nodes' answers on which the decision is based
    keep: Callable[[State, float, Answers], None]  #: saves the state, and when the next check is due

    def __post_init__(self) -> None:
        self.layouts = self.request.config.layouts
        self.home = self.request.config.default_layout
        #: who has started the run, for the first line of its journal
        self.about: dict[str, Any] = {"by": self.managed.master.user or "watch", "pid": os.getpid()}

    def carry_out(
        self, decision: decisions.Decision, fields: dict[str, Any], state: State, times: dict[str, Any]
    ) -> Report:
        """Execute a decision that changes the cluster, and return the report of the run.

        An event reports how the run has ended: ``ended``, or for a rejoin the code of its outcome.

        :param fields: The decision as a dict, as it was sent in the decision's event.
        :param times: The timeline so far, as ``{milestone: epoch seconds}``.
        """
        if decision.node:
            return self._rejoin(decision.node, state, times)
        if decision.stops:
            return self._stop([*decision.stops], state, times)
        if decision.timers:
            layout = self.seen.facts.layout or decision.timers.name
            act = self._change_timers(decision, decision.timers, state, times)
        else:
            layout, act = self._act(decision, str(decision.layout), state, times)
        # Put the layout that the run aimed at last into the event. If the event has ``ok: True``, reactors
        # read ``layout`` as the active layout.
        fields = fields | {"layout": layout}
        self.kept.fire("ended", {"ok": act["retcode"] == exit_codes.OK, "decision": fields, **act})
        return act | {"decision": fields}

    def _act(
        self, decision: decisions.Decision, layout: str, state: State, times: dict[str, Any]
    ) -> tuple[str, Report]:
        """Run a failover or failback, and save its outcome in the state.

        :returns: The layout that the run aimed at last, and the report. A failover may switch to another
            layout than the decided one.
        """
        request = self._request(layout)
        state = self._note_skipped(state, request)
        if layout != self.home and state.goal and state.goal.unstable:
            is_counted = (state.away or {}).get("layout") == layout
            request = dataclasses.replace(request, relapses=state.count_relapses(not is_counted))
        refused = self._ha_refuses(request, self.seen.observed, state)
        begun = time.time()
        moved: Report = {} if refused else self._move(request, state)
        ended = time.time()
        state = _note_version(state, moved)
        if state.goal and moved.get("choice"):
            # The run has switched to another layout, so make that the target of the decision and of any
            # retry.
            layout = moved["layout"]
            decision = dataclasses.replace(decision, layout=layout)
            state = dataclasses.replace(state, goal=dataclasses.replace(state.goal, layout=layout))
        goal = state.goal
        ok = moved.get("retcode") == exit_codes.OK
        links = next(iter(moved.get("phases") or ()), None)
        links_ok = links is not None and links["retcode"] == exit_codes.OK
        # Add two milestones to ``times``: when the link change ended (``links``), and when the whole run
        # ended (under the stored key ``way``).
        if links and links_ok:
            times["links"] = min(begun + (links["seconds"] or 0), ended)
            times["way"] = ended
        elif moved:
            times["links"] = ended
        is_owed = is_reload_owed(moved.get("findings", []))
        state = followup.after(state, decision, ok, links_ok, ended, is_owed)
        if was_refused := can_earn_ban(moved.get("findings", [])):
            state = followup.give_up(state)
        state = dataclasses.replace(state, times=_round_times(times))
        if has_outage := _has_met_outage(moved):
            state = dataclasses.replace(state, suspect=suspicion.adopt_outage(self.policy.hold, ended))
        next_check = state.goal.next if state.goal and not has_outage else ended
        self.keep(state, next_check, self.seen)
        findings = refused
        if not ok:
            words = {"layout": layout, "why": self._describe_failure(moved)}
            words["command"] = commands.to_layout(layout, self.home)
            given_up = "ssh" if was_refused and not links_ok else "by-hand"
            findings = [*refused, found("watch-refused", "" if state.goal else given_up, words=words)]
        findings = findings + mails.select_findings(moved)
        mails.queue_stop(self.kept, moved.get("findings", []))
        if goal:
            self.kept.save(mails.note_move(state, goal, findings))
        steps = self._steps(moved, links if links_ok else None)
        return layout, _build_report(f"{decision.do} to {layout}", ok, findings, steps, times)

    def _describe_failure(self, moved: Report) -> str:
        """Return the first error of the failed run. The summary of a refused run has it already."""
        runs = self.managed.read_past_runs() if moved.get("result") == "failed" else []
        error = next((run["error"] for run in runs if run["jid"] == self.managed.jid), "")
        return error or moved.get("summary") or "see the journal"

    def _change_timers(
        self, decision: decisions.Decision, layout: Layout, state: State, times: dict[str, Any]
    ) -> Report:
        """Remove or restore the strict ping settings, and return a report like that of :meth:`_act`.

        The change does not count towards the daily limit of failovers.

        :param layout: The running links, with the ping settings that they should get.
        """
        managed = self.managed
        request = build_request(self.request.config, layout.name, skip=self.seen.facts.skipped)
        request = request.with_effective_layout(self.seen.observed)
        # Add the cluster members that the pillar lacks to the layout, with their present addresses. They get
        # the new corosync.conf through /etc/pve.
        layout = dataclasses.replace(layout, nodes=request.layout.nodes)
        layout = effective_layout.match_nodelist(self.seen.observed, layout, adds_unknown=True)
        request = dataclasses.replace(request, layout=layout)
        managed.skip = request.skip
        state = self._note_skipped(state, request)

        def run() -> Report:
            with managed.lock(has_outage=lambda: self.seen.facts.may_displace):
                if self.seen.runs not in (None, cluster_store.list_journals(managed.folder)):
                    # Refuse: another run has begun since the check, and may have changed the links.
                    raise RunError(found("watch-run-under-way", "master"))
                known = (self.seen.with_dead_locks, self.seen.findings)
                return TimerRun(request, managed).execute(known, **self.about)

        findings = self._ha_refuses(request, self.seen.observed, state)
        ran: Report = {"retcode": exit_codes.FAILED} if findings else salt_master.reported("apply", run, {})
        ended = time.time()
        ok = ran["retcode"] == exit_codes.OK
        times["links"] = ended
        if state.timers.suspect:
            times["dead_since"] = state.timers.suspect.since
        if ok:
            times["way"] = ended
            state = dataclasses.replace(state, timers=timers.note_success(state.timers, decision, ended))
        else:
            why = summarize_findings(findings or ran["findings"])
            findings.append(found("watch-refused", "timers", words={"why": why}))
        self.keep(state, ended, self.seen)
        return self._report_side_run("change of the timers", ran, findings, times)

    def _note_skipped(self, state: State, request: Request) -> State:
        """Save which nodes a run is about to skip, so that they can rejoin later; return the new state.

        Nodes that the pillar itself skips are not saved.
        """
        if nodes := [name for name in request.skip if name not in self.request.config.skip]:
            state = rejoin.note_skipped(state, nodes)
            self.kept.save(state)
        return state

    def _rejoin(self, node: str, state: State, times: dict[str, Any]) -> Report:
        """Have a node rejoin the active layout, and return a report with the keys of a failover's."""
        managed, members = self.managed, self.seen.observed.with_quorum
        outsiders = [name for name in self.request.nodes if name not in members]
        request = self.request.with_layout(self.seen.facts.diagnosis.layout.name).with_skipped(outsiders)
        managed.skip = [name for name in request.skip if name != node]

        def run() -> Report:
            with managed.lock():
                is_outdated = node in list_outdated(self.seen.findings)
                return rejoin_node(request, managed, node, is_outdated, **self.about)

        ran = salt_master.reported("apply", run, {})
        ok = ran["retcode"] == exit_codes.OK
        outcome = found("watch-rejoined", node=node) if ok else ran["findings"][0]
        self.kept.fire(outcome["code"], decisions.Decision("nothing", outcome).to_dict())
        times["links"] = times["way"] = time.time()
        self.keep(state, time.time(), self.seen)
        return self._report_side_run(f"rejoin of {node}", ran, ran["findings"], times)

    def _stop(self, nodes: list[str], state: State, times: dict[str, Any]) -> Report:
        """Stop Corosync on the nodes that stall the others, and return a report like that of a rejoin."""
        managed = self.managed
        request = self.request.with_layout(self.seen.facts.diagnosis.layout.name)

        def run() -> Report:
            with managed.lock(has_outage=lambda: True):
                return stalling_nodes.StopRun(request, managed).execute(self.seen.facts, nodes, **self.about)

        ran = salt_master.reported("apply", run, {})
        outcome = ran["findings"][0]
        self.kept.fire(outcome["code"], decisions.Decision("nothing", outcome).to_dict())
        mails.queue_stop(self.kept, ran["findings"])
        times["links"] = times["way"] = now = time.time()
        if outcome["data"].get("outcome") == "in-vain":
            spared = [*stalling_nodes.list_spared(state, now), *nodes]
            state = dataclasses.replace(state, spared=spared, stop_after=now + stalling_nodes.RETRY_S)
        elif state.goal and outcome["data"].get("outcome") == "done":  # the stop may have cleared its way
            state = dataclasses.replace(state, goal=dataclasses.replace(state.goal, next=now))
        self.keep(state, now, self.seen)
        return self._report_side_run(f"stop of {', '.join(nodes)}", ran, ran["findings"], times)

    def _report_side_run(
        self, name: str, ran: Report, findings: list[Finding], times: dict[str, Any]
    ) -> Report:
        """Return the report of a stop, a rejoin or a change of ping settings, with a failover's keys.

        :param name: What the summary calls the run.
        :param ran: The report that the run itself has returned.
        """
        ok = ran["retcode"] == exit_codes.OK
        links = {"retcode": ran["retcode"], "report": ran.get("summary", ""), "jid": self.managed.master.jid}
        steps = {"links": links, "way": links} if ok else {"links": links}
        return _build_report(name, ok, findings, steps, times)

    def _request(self, layout: str) -> Request:
        """Return the request for the run to a layout.

        The request skips a node that has a fault of its own, if that lets the other nodes fail over.
        """
        given: dict[str, Any] = {}
        planned = self.seen.facts.planned
        if planned and layout != self.home and time.time() < planned["until"]:
            # The maintenance that the operator has announced is not over, so the new failover takes over its
            # end time (``until``) and its reason (``why``).
            given = {"until": planned["until"], "why": planned["why"]}
        advised = self.seen.failover.skip if self.seen.failover.layout == layout else ()
        skip = [*dict.fromkeys([*self.seen.facts.skipped, *self.request.skip, *advised])]
        failover = search_failover({layout: self.layouts[layout]}, self.seen.observed, layout, skip=skip)
        skipped = failover.skip if failover.skip_reasons else skip
        request = build_request(self.request.config, layout, skip=skipped, **given)
        # A failover that skips a node while the others can write tries to leave the links as they are. The
        # corosync.conf of the skipped node then stays valid.
        may_wait = self.seen.facts.skipped and layout != self.home and not self.seen.facts.view.is_outage
        if may_wait and auto_layout.can_keep_links(request, self.seen.observed):
            return dataclasses.replace(request, keeps_links=True)
        return request

    def _ha_refuses(self, request: Request, observed: Cluster, state: State) -> list[Finding]:
        """Return a finding if HA forbids the loss of quorum that the run would cause; else ``[]``.

        ``followup.ha_refuses`` has the rule. The result is also ``[]`` if the plan has errors, because the
        run then refuses by itself.
        """
        plan = plan_request(request, observed)
        # A step that blocks a lossy link can cost quorum, but writes stall already, so waiting would be
        # worse. Count such a step as a loss of quorum only if the block may last longer than HA allows.
        loss_s = plan.expected_loss_s
        for step in plan.steps:
            if step.block and step.block["loss_s"] and step.block["until_s"] > SAFE_LOSS:
                loss_s = max(loss_s, step.block["until_s"])
        refused = followup.ha_refuses(loss_s, self.seen.facts, state, time.time())
        # If the plan has errors, let the run start. It then refuses by itself, and reports all reasons.
        return [refused] if refused and not errors(plan.findings) else []

    def _move(self, request: Request, state: State) -> Report:
        """Run the failover or failback as ``corosync.failover`` does, and return its report.

        To save time, the run starts from the facts of the last check, unless another run has begun since.
        """
        managed = self.managed
        managed.skip = request.skip  # no phase waits for answers from the skipped nodes

        def may_switch(other: Request, observed: Cluster) -> bool:
            """Return whether the running failover may switch to the layout of another request.

            It may not switch while the watch is paused, or if HA forbids the other plan. Nor may it switch to
            the pillar's layout: a failback has rules of its own, which the next check applies.
            """
            if other.layout.name == self.home or time.time() < self.kept.load().paused_until:
                return False
            return not self._ha_refuses(other, observed, state)

        def fail_over() -> Report:
            with managed.lock(has_outage=lambda: self.seen.facts.may_displace or managed.has_outage()):
                # Reuse the check's facts, unless another run has begun since the check. The facts are
                # outdated then, and the failover asks the nodes again.
                known = None
                if cluster_store.list_journals(managed.folder) == self.seen.runs:
                    known = (self.seen.with_dead_locks, self.seen.findings)
                no_screen = ProgressScreen(lambda text: None, managed.elapsed)
                about: dict[str, Any] = self.about | {"ends_fault": bool(state.goal and state.goal.faults)}
                may_choose = auto_layout.can_choose_layout(self.policy, self.layouts)
                if may_choose and request.layout.name != self.home and not request.keeps_links:
                    about["may_switch"] = may_switch
                command = format_master_command(request)
                run = FailoverRun(request, managed, no_screen, command, observation=known, **about)
                return run.run_all()

        return salt_master.reported("failover", fail_over, {})

    def _steps(self, moved: Report, links: PhaseRow | None) -> dict[str, dict[str, Any]]:
        """Return the key ``steps`` of the report: the outcome of the link change, and of the whole run.

        The result has the link change under ``links``. If that has succeeded, ``way`` has the whole run.

        :param moved: The report of the failover; ``{}`` if none was started.
        :param links: The first phase of that report, which changes the links; None unless it has succeeded.
        """
        if not moved:
            return {}
        whole = {"retcode": moved["retcode"], "report": "\n".join(render.format_report(moved))}
        jid = self.managed.master.jid
        if not links:
            return {"links": whole | {"jid": jid}}
        return {"links": {"retcode": exit_codes.OK, "report": links["summary"], "jid": jid}, "way": whole}
