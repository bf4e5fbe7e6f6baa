"""Rollback of a run to the configuration that ran before, if it costs quorum or writes, or is unconfirmed.

The master rolls back if it can (:meth:`Rollback.carry_out`). The nodes prepare the rollback too, in case the
master is lost or no confirmation arrives.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, TypeVar

from pve_corosync import commands
from pve_corosync.cluster.ha import list_armed_nodes
from pve_corosync.cluster.networks import quality
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.plan import Plan
from pve_corosync.plan.request import Request
from pve_corosync.plan.rollback_target import RollbackTarget, find_rollback_target, is_running
from pve_corosync.plan.rounds import compute_step_timeout
from pve_corosync.report import Confirmation, Report
from pve_corosync.results import Result, is_success
from pve_corosync.run import write_guards
from pve_corosync.run.ha_guard import MEMBERS_S
from pve_corosync.run.layout_run import LayoutRun, make_not_ready_finding
from pve_corosync.run.request_commands import format_command
from pve_corosync.verification import quorum_history, step_effects

#: seconds beyond the runner's time limit for one step, after which a node considers the runner dead.
RESERVE_S = 10.0

AnyRequest = TypeVar("AnyRequest", bound=Request)


class Rollback:
    """The rollback of one run; its properties are known once the run has its first plan.

    :param wanted: roll back if nodes lose quorum in the run, or its test writes stall.
    :param confirm: seconds allowed for confirmation after the last step; 0 if none is required.
    """

    def __init__(self, run: LayoutRun, wanted: bool = True, confirm: float = 0):
        self.run = run
        self.wanted = wanted
        self.confirm = confirm
        self.has_steps_to_undo = False  #: whether the first step has begun

    @cached_property
    def is_needed(self) -> bool:
        """Whether the run awaits a confirmation, or its change could cost quorum."""
        run = self.run
        if self.confirm:
            return True
        has_quorum_to_lose = self.wanted and bool(run.quorate_before)
        return has_quorum_to_lose and not is_running(run.request.config, run.request.view(run.before))

    @cached_property
    def target(self) -> RollbackTarget | None:
        """What to roll back to; None if no rollback is needed or possible."""
        request = self.run.request
        guard = write_guards.find_guard(request, self.run.before) if self.wanted else {}
        if origin := write_guards.read_target(guard):  # this run continues a change
            return origin
        if not self.is_needed:
            return None
        return find_rollback_target(request.config, request.view(self.run.before), self.run.layouts_before)

    def check_target(self, plan: Plan) -> list[Finding]:
        """Return a finding if a planned change has no rollback; it is an error if the run has ``confirm``."""
        if self.target or not self.is_needed:
            return []
        if self.confirm:
            words = {"again": format_command(self.run.request, "apply")}
            return [found("back-not-ready", "none", severity="error", words=words)]
        return [found("back-not-ready", "unarmed")] if plan.path == "planned" else []

    def find_lost_quorum(self) -> list[str]:
        """Return the nodes that had quorum before the run and have none now."""
        run = self.run
        if not (self.wanted and run.touched):
            return []
        return quorum_history.find_quorum_losers(run.quorate_before, run.observed)

    @property
    def has_stalled(self) -> bool:
        """Whether the run stopped because writes hung on the link that had taken over the traffic."""
        return any(step_effects.has_stalled(done.failed) for done in self.run.rounds)

    @property
    def has_hurt_writes(self) -> bool:
        """Whether writes hung, or the network that has taken over the traffic is down or unstable now."""
        run = self.run
        guard = write_guards.find_guard(run.request, run.before)
        if self.has_stalled or write_guards.has_guarded_network_failed(run.request, run.observed, guard):
            return True
        trials = [done.step.trial for done in run.rounds if done.step.trial]
        tried = {address for trial in trials for rows in trial["sockets"].values() for address, _port in rows}
        paths = quality.list_disturbing_paths(run.observed)
        return any(tried.issuperset(ends.values()) for ends in paths)

    @property
    def is_due(self) -> bool:
        """Whether a run that has failed must be rolled back.

        A node that is lost explains hanging writes and lost quorum, and could not rejoin a newer version.
        """
        if not self.wanted or self.run.list_lost_nodes():
            return False
        return self.has_hurt_writes or bool(self.find_lost_quorum())

    def carry_out(self, target: RollbackTarget, way: LayoutRun, attempt: Callable[[], Result]) -> None:
        """Take the cluster to the configuration that the run came from, and report it.

        The run has failed all the same: its layout is not reached.

        :param way: the run to the target. :param attempt: carries it out.
        """
        run = self.run
        lost = self.find_lost_quorum()
        cause = format_message("why-back/writes" if self.has_hurt_writes else "why-back", lost=lost)
        run.backend.warn(format_message("going-back", target=describe_target(target), cause=cause))
        run.backend.write_journal("going back", layout=target.layout, lost=lost)
        way.by = run.by
        way.previous_record = run.previous_record
        result = attempt()
        run.observed = way.observed
        run.still_disarmed = run.still_disarmed + way.still_disarmed
        if way.staged:
            run.report.pop("confirm", None)  # the nodes have given up the rollback that waited for it
        run.report.update(
            describe_rollback(run.request, run.report, target, way.report | {"result": result}, cause, lost)
        )

    def describe_for_nodes(self, plan: Plan) -> dict[str, Any] | None:
        """Return the rollback for the nodes to prepare; None if there is no target."""
        run = self.run
        if not self.target:
            return None
        silence = max(compute_step_timeout(step, run.settings) for step in plan.steps)
        silence += run.settings["outcome_patience"] + RESERVE_S
        if plan.expected_loss_s and list_armed_nodes(run.observed, run.request.nodes):
            # HA is disarmed before the first step and rearmed after the last; no step renews the lock then
            silence += run.settings["ha_timeout"] + MEMBERS_S
        pillar = self.target.config.raw_pillar | {"skip": run.request.skip}
        return {
            "layout": self.target.layout,
            "pillar": pillar,
            "quiet": silence,
            "confirm": bool(self.confirm),
        }

    def ask_for_confirmation(self, target: RollbackTarget) -> None:
        run = self.run
        command = commands.command("confirm", skip=run.request.skip)
        confirmation: Confirmation = {
            "seconds": self.confirm,
            "layout": target.layout,
            "target": describe_target(target),
            "command": command,
        }
        run.report["confirm"] = confirmation
        run.backend.report_progress(format_message("to-confirm", **confirmation))

    def announce_timers(self, target: RollbackTarget) -> None:
        """Tell the operator of an interrupted run what the nodes will do by themselves."""
        key = "timers-stay/confirm" if self.confirm else "timers-stay"
        command = commands.command("confirm", skip=self.run.request.skip)
        self.run.backend.warn(format_message(key, target=describe_target(target), command=command))

    def find_unready_nodes(self, answers: dict) -> list[Finding]:
        """Return findings for nodes that would not roll back without confirmation.

        An unreachable node is not listed: it rolls back as it does after losing the master.
        """
        request = self.run.request
        responded = [name for name in request.nodes if name in answers]
        failures = phases.values(responded, answers)[1]
        return [make_not_ready_finding(name, text) for name, text in failures.items()]


def describe_rollback(
    request: Request,
    failed: Report,
    target: RollbackTarget,
    back: Report,
    cause: str,
    lost: Sequence[str] = (),
) -> Report:
    """Return what changes in the report of a failed run by its rollback.

    :param back: the rollback's report. :param lost: the nodes that the run has cost their quorum.
    """
    data: dict[str, Any] = {"layout": target.layout, "lost": list(lost)}
    words: dict[str, Any] = {"target": describe_target(target), "cause": cause}
    if is_success(back["result"]):
        summary = format_message("also-went-back", summary=failed.get("summary"), **words)
        item = found("went-back", words=words | {"again": format_command(request, "plan")}, **data)
    else:
        summary = format_message("way-back-failed", **words)
        words |= {"why": back.get("summary")}
        words |= {"again": commands.command("apply", target.layout, **request.options)}
        item = found("back-failed", "" if target.is_in_pillar else "edited", words=words, **data)
    kept = ("layout", "summary", "findings", "done", "steps", "path", "result")
    return {
        "back": {key: back.get(key) for key in kept},
        "summary": summary,
        "findings": ordered([item, *failed["findings"]]),
    }


def describe_target(target: RollbackTarget) -> str:
    """Return the name of a rollback's target for a message."""
    return target.layout if target.is_in_pillar else format_message("previous-links", layout=target.layout)


def build_rollback_request(request: AnyRequest, target: RollbackTarget) -> AnyRequest:
    """Return the request that undoes a run."""
    request = replace(request, config=target.config, backup=BackupPolicy.NONE, is_rollback=True)
    return request.with_layout(target.layout)


def decide_rollback(pending: dict | None, now: float, lock: dict | None, quorate: bool) -> str:
    """Decide whether this node rolls back: ``go``, ``wait`` or ``done`` (no longer needed).

    A finished run that awaits confirmation is rolled back at once: the calling timer has counted the seconds,
    even if the clock changed. A run whose master is lost is rolled back if it cost this node its quorum or
    required confirmation. Otherwise it is left as it is, and the next run resumes it.

    :param pending: the node's pending rollback (``node.systemd_timer``). :param now: the current time.
    :param lock: the run that locks this node, ``node.runs.holder``; every step renews the lock.
    :param quorate: whether this node has quorum now.
    """
    if not pending:
        return "done"
    if pending.get("due"):
        return "go"
    if not lock or lock["txn"] != pending["txn"]:
        return "done"
    last_renewal = lock["until"] - lock["ttl"]
    if now - last_renewal < pending["quiet"]:  # the master may still be working
        return "wait"
    lost = pending["quorate"] and not quorate
    return "go" if lost or pending["confirm"] else "wait"
