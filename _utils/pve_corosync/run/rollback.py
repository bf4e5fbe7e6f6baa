"""The rollback: a run restores the previous configuration if its change has done harm, or is not confirmed.

A change of the links can cost quorum, and the network that takes over can fail during the change. The cluster
is then worse off than before, and the master may no longer reach the nodes. So before its first step, a run
that has quorum to lose or requires a confirmation works out which configuration it would restore
(``plan.rollback_target``), and gives that *target* to the nodes as well. A rollback does not replay the steps
in reverse. It is an ordinary run to the target, which is planned from the current facts
(:func:`build_rollback_request`).

Four things can start a rollback:

1. The link change fails, and nodes have lost quorum or the new network does not pass writes. :mod:`.apply`
   asks :attr:`Rollback.is_due`, and then restores the links with :meth:`Rollback.carry_out`. A masterless run
   calls ``carry_out`` from ``masterless.layout_change``. Both also roll back after :mod:`.step_back`.
2. The new network fails in a later phase, when the node names may have moved too. The loop in
   :mod:`.failover` then restores links, names, certificates and services. The :class:`Rollback` of the link
   change is gone by then, so the loop reads the target from a write guard's record (:mod:`.write_guards`).
3. The master is lost during the link change, or the operator does not confirm the change in time
   (:mod:`.confirm`). Each node has armed a rollback timer for this, from :meth:`Rollback.describe_for_nodes`.
   When the timer fires, ``masterless.rollback_timer`` asks :func:`decide_rollback`, and rolls the node back.
4. A node's write guard (``node.write_guard``) finds that the new network has failed, and no run rolls back in
   time. The guard then makes the node's rollback timer fire at once.

A run that has been rolled back still counts as failed, because it has not reached its layout.
:func:`describe_rollback` adds the outcome of the rollback to that run's report.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.ha import list_armed_nodes
from pve_corosync.cluster.networks import quality
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.plan import Plan
from pve_corosync.plan.request import Request, RequestT
from pve_corosync.plan.rollback_target import RollbackTarget, find_rollback_target, is_running
from pve_corosync.plan.rounds import compute_step_timeout
from pve_corosync.report import Confirmation, Report
from pve_corosync.results import Result, is_success
from pve_corosync.run import write_guards
from pve_corosync.run.ha_guard import MEMBERS_S
from pve_corosync.run.layout_run import LayoutRun, make_not_ready_finding
from pve_corosync.run.request_commands import format_command
from pve_corosync.verification import quorum_history, step_effects

#: seconds added to the master's longest wait for a step. A node that gets no new step for the sum considers
#: the master lost.
RESERVE_S = 10.0


class Rollback:
    """Decides whether one link change must be rolled back and to which target, and runs that rollback.

    Read the properties only after the run has made its first plan. They depend on the state of the cluster
    before the change, which the run saves at that moment.

    :param run: The link change that may have to be undone.
    :param wanted: Whether to roll back if the change costs quorum or stalls writes. It is False for
        ``corosync.apply back=False``, and for a run that is itself a rollback.
    :param confirm: The seconds that the operator has to confirm the change after its last step, or 0 if no
        confirmation is required.
    """

    def __init__(self, run: LayoutRun, wanted: bool = True, confirm: float = 0):
        self.run = run
        self.wanted = wanted
        self.confirm = confirm
        self.has_steps_to_undo = False  #: whether the run has begun its first step

    @cached_property
    def is_needed(self) -> bool:
        """Whether a rollback must be prepared before the first step.

        That is the case if the change requires a confirmation. It is also the case if a rollback is wanted,
        some node has quorum to lose, and the requested layout does not run yet.
        """
        run = self.run
        if self.confirm:
            return True
        has_quorum_to_lose = self.wanted and bool(run.quorate_before)
        return has_quorum_to_lose and not is_running(run.request.config, run.request.view(run.before))

    @cached_property
    def target(self) -> RollbackTarget | None:
        """The configuration to restore; None if no rollback is needed, or no layout can describe it.

        A run may continue a change that an earlier run or phase has begun. The links that run now are then
        not the original ones. So if a rollback is wanted, the target stored by the write guards of that
        change is returned, even if :attr:`is_needed` is False.
        """
        request = self.run.request
        guard = write_guards.find_guard(request, self.run.before) if self.wanted else {}
        if origin := write_guards.read_target(guard):
            # This run continues an earlier change to the same layout. Roll back to the configuration from
            # before that change, which the write guard of that change has stored.
            return origin
        if not self.is_needed:
            return None
        return find_rollback_target(request.config, request.view(self.run.before), self.run.layouts_before)

    def check_target(self, plan: Plan) -> list[Finding]:
        """Return a finding if a rollback is needed but has no target.

        The finding is an error if the change requires a confirmation. Otherwise a planned change gets a
        warning, while a failover in an outage or a plan that restarts Corosync gets no finding.
        """
        if self.target or not self.is_needed:
            return []
        if self.confirm:
            words = {"again": format_command(self.run.request, "apply")}
            return [found("back-not-ready", "none", severity="error", words=words)]
        return [found("back-not-ready", "unarmed")] if plan.path == "planned" else []

    def find_lost_quorum(self) -> list[str]:
        """Return the nodes that had quorum before the run and report none now.

        The list is empty if no rollback is wanted, or if the run has not touched any node.
        """
        run = self.run
        if not (self.wanted and run.touched):
            return []
        return quorum_history.find_quorum_losers(run.quorate_before, run.observed)

    @property
    def has_stalled(self) -> bool:
        """Whether a step failed because writes to /etc/pve hung after a new link had taken over."""
        return any(step_effects.has_stalled(done.failed) for done in self.run.rounds)

    @property
    def has_hurt_writes(self) -> bool:
        """Whether the network to which the change has moved Corosync's traffic has failed.

        It has failed if a step's writes hung, if a write guard or the facts show the guarded network as
        failed, or if Corosync sends on an unstable path of a network that a step has tested with writes.
        """
        run = self.run
        guard = write_guards.find_guard(run.request, run.before)
        if self.has_stalled or write_guards.has_guarded_network_failed(run.request, run.observed, guard):
            return True
        tested_addresses = self._collect_tested_addresses()
        unstable_paths = quality.list_disturbing_paths(run.observed)
        return any(tested_addresses.issuperset(ends.values()) for ends in unstable_paths)

    def _collect_tested_addresses(self) -> set[str]:
        """Return the nodes' addresses on the networks that the executed steps have tested with writes."""
        addresses: set[str] = set()
        for done in self.run.rounds:
            if done.step.trial:
                for sockets in done.step.trial["sockets"].values():
                    addresses.update(address for address, _port in sockets)
        return addresses

    @property
    def is_due(self) -> bool:
        """Whether the failed run must be rolled back, because it has cost quorum or its network has failed.

        There is no rollback if a node has gone offline during the run. The missing node explains hanging
        writes and lost quorum. A rollback would also raise ``config_version``, and that node could not rejoin
        with its older file.
        """
        if not self.wanted or self.run.list_lost_nodes():
            return False
        return self.has_hurt_writes or bool(self.find_lost_quorum())

    def carry_out(
        self, target: RollbackTarget, rollback_run: LayoutRun, attempt: Callable[[], Result]
    ) -> None:
        """Run the rollback, release the write guards if it succeeds, and add its outcome to the run's report.

        The failed run stays failed even if the rollback succeeds, because its layout is not reached.

        :param rollback_run: A new run whose request leads to ``target``; see :func:`build_rollback_request`.
        :param attempt: Plans and executes ``rollback_run``, and returns the result.
        """
        run = self.run
        lost = self.find_lost_quorum()
        cause = format_message("why-back/writes" if self.has_hurt_writes else "why-back", lost=lost)
        if run.step_back.stopped:
            cause = format_message("why-back/join", nodes=run.step_back.stopped)
        run.backend.warn(format_message("going-back", target=describe_target(target), cause=cause))
        run.backend.write_journal("going back", layout=target.layout, lost=lost)
        rollback_run.by = run.by
        rollback_run.previous_record = run.previous_record
        result = attempt()
        if is_success(result):
            write_guards.release_guards(run.backend, rollback_run.observed)
        run.observed = rollback_run.observed
        run.still_disarmed = run.still_disarmed + rollback_run.still_disarmed
        if rollback_run.staged:
            # The nodes cancelled their rollback timers when they received the rollback's files
            # (``stage_plan``). So no timer waits for the operator to confirm the change, and the report must
            # not ask for that.
            run.report.pop("confirm", None)
        rollback_report = rollback_run.report | {"result": result}
        run.report.update(describe_rollback(run.request, run.report, target, rollback_report, cause, lost))

    def describe_for_nodes(self, plan: Plan) -> dict[str, Any] | None:
        """Return the arguments with which each node arms its rollback timer; None if there is no target.

        :returns: The argument ``back`` of ``corosync.stage``. ``layout`` and ``pillar`` define the target,
            and ``confirm`` says whether the change requires a confirmation. ``quiet`` is the number of
            seconds without a new step after which a node considers the master lost.
        """
        run = self.run
        if not self.target:
            return None
        quiet_s = max(compute_step_timeout(step, run.settings) for step in plan.steps)
        quiet_s += run.settings["outcome_patience"] + RESERVE_S
        if plan.expected_loss_s and list_armed_nodes(run.observed, run.request.nodes):
            # The run disarms HA before the first step, and arms HA after the last. The nodes get no step
            # during these waits, and must not conclude that the master is lost.
            quiet_s += run.settings["ha_timeout"] + MEMBERS_S
        pillar = self.target.config.raw_pillar | {"skip": run.request.skip}
        return {
            "layout": self.target.layout,
            "pillar": pillar,
            "quiet": quiet_s,
            "confirm": bool(self.confirm),
        }

    def ask_for_confirmation(self, target: RollbackTarget) -> None:
        """Tell the operator how to confirm the change, in the progress output and in the report."""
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
        """Warn the operator of an interrupted run that the nodes' rollback timers stay armed."""
        key = "timers-stay/confirm" if self.confirm else "timers-stay"
        command = commands.command("confirm", skip=self.run.request.skip)
        self.run.backend.warn(format_message(key, target=describe_target(target), command=command))

    def find_unready_nodes(self, answers: dict) -> list[Finding]:
        """Return a warning for each node that could not start the countdown for the operator's confirmation.

        At the end of a change that must be confirmed, each node sets its rollback timer to that countdown. A
        node that did not answer gets no warning: its timer is still armed from the start of the run, and acts
        as if the master were lost.

        :param answers: ``{node: return event}`` of ``corosync.finish``, which starts the countdown.
        """
        responded = [name for name in self.run.request.nodes if name in answers]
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
    """Return the keys to update in the report of a failed run after its rollback.

    These are the summary, the findings, and ``back``, which holds an extract of the rollback's report.

    :param request: The request of the failed run.
    :param failed: The report of the failed run.
    :param back: The report of the rollback.
    :param cause: Why the run was rolled back, as text for the operator.
    :param lost: The nodes that lost quorum in the failed run.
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


def build_rollback_request(
    request: RequestT, target: RollbackTarget, stopped: Sequence[str] = ()
) -> RequestT:
    """Return a copy of a run's request that leads to the rollback's target, and keeps no backup link.

    :param stopped: The nodes that have stepped back.
    """
    request = replace(request.with_skipped(stopped), shuts_out=bool(stopped))
    request = replace(request, config=target.config, backup=BackupPolicy.NONE, is_rollback=True)
    return request.with_layout(target.layout)


def decide_rollback(pending: dict, now: float, lock: dict | None, quorate: bool) -> str:
    """Return what a node does after its rollback timer has fired: ``go``, ``wait`` or ``done``.

    ``go`` means roll back now, ``wait`` means ask again later, and ``done`` means that no rollback is needed
    any more.

    A rollback whose record has ``due`` starts at once: the time for a confirmation has run out, or a write
    guard has asked for the rollback. ``due`` is not compared with ``now``, because the timer has counted the
    seconds, and the clock may have been changed since.

    If the master is lost, the node rolls back only if it has lost quorum or the change required a
    confirmation. Otherwise the answer is ``wait``: the change stays as it is, and the next run resumes it.

    :param pending: The record of the node's rollback timer (``node.systemd_timer``). Its ``txn`` is
        the ID of the run, ``quorate`` says whether the node had quorum before the change, and ``quiet`` is
        the number of seconds without a step after which the master counts as lost.
    :param now: The current time, in seconds since the epoch.
    :param lock: The lock that a run holds on this node (``node.runs.holder``), or None. Every step renews it.
    :param quorate: Whether this node has quorum now.
    """
    if pending.get("due"):
        return "go"
    if not lock or lock["txn"] != pending["txn"]:
        # The run that armed the timer no longer holds this node's lock: it has released the lock, or another
        # run has taken over. So roll nothing back.
        return "done"
    last_renewal = lock["until"] - lock["ttl"]
    if now - last_renewal < pending["quiet"]:
        # A step has renewed the lock recently, so the master does not count as lost yet.
        return "wait"
    has_lost_quorum = pending["quorate"] and not quorate
    return "go" if has_lost_quorum or pending["confirm"] else "wait"
