"""The loop that runs a failover or failback: the link change, and all phases that follow it.

Changing the links restores quorum, but node names, certificates, services and replication must then move too,
in that order. A network can fail during any of these phases, so that the run's layout is no longer the right
one. One loop therefore runs all phases, and decides after each phase how to go on. Start reading at
:meth:`FailoverRun._run_phases`, which repeats four actions:

1. It runs the next phase. :mod:`.failover_phases` lists the phases, and :mod:`.fact_cache` lets them share
   the nodes' facts. :mod:`.outage_monitor` ends the waits of the later phases if a network fails.
   :mod:`.code_sync` gives the master's code to a node that has missed an upgrade.
2. It examines the networks if a later phase has failed. A run that may switch its layout also does so after a
   failed link change, and after its first link change if it has chosen the layout itself. A wrong choice is
   then corrected before the names move.
3. It decides by the phase's outcome whether to roll back, switch to another layout, stop or continue.
4. It acts on that decision. A switch (:mod:`.layout_choice`) starts again with the links. A rollback
   (:mod:`.rollback`) repeats the phases up to the services for the previous layout, and ends the run.

:mod:`.failover_report` then merges the outcomes of all phases into one report.

``corosync.failover``, ``failback``, ``corosync.many`` and the watch run all phases in one call.
``orch.failover`` and ``orch.nominal`` enter the same loop once per state. If the command names no layout, the
run chooses a layout before the first phase.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from pve_corosync.cluster import state_rows
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.backup_link import find_backup_links
from pve_corosync.cluster.networks.quality import list_disturbing_paths
from pve_corosync.cluster.networks.write_guard import make_failure_finding
from pve_corosync.cluster.sync_state import admit_outdated, drop_outdated, list_outdated
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.request import Request
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.render.progress import format_first_title
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.report import Report
from pve_corosync.run import failover_report, rollback, write_guards
from pve_corosync.run.apply import BACK, NEXT
from pve_corosync.run.backend import MasterBackend, Observation
from pve_corosync.run.code_sync import must_sync_first, sync_nodes
from pve_corosync.run.fact_cache import FactCache, Freshness
from pve_corosync.run.failover_phases import CHECKLIST, LINKS, PHASES, FailoverPhase, PhaseInput, PhaseOutcome
from pve_corosync.run.layout_choice import LayoutChoice, choose_next_layout, choose_tested_layout
from pve_corosync.run.link_ports import close_ports, list_unprotected
from pve_corosync.run.outage_monitor import OutageMonitor, find_outage, observe_networks
from pve_corosync.run.progress_backend import ProgressBackend
from pve_corosync.run.run import Run
from pve_corosync.run.step_back import StepBack
from pve_corosync.run.survey import Purpose, complete_facts, time_writes

#: a callback that allows or forbids a switch of layout. It gets the new request and the latest facts.
SwitchPolicy = Callable[[Request, Cluster], bool]


class FailoverRun:
    """One failover or failback: a link change to a layout, and the phases that follow it.

    :param command: The command line that resumes the run if it stops.
    :param replication_timeout: The seconds to wait for one replication job.
    :param observation: A fresh result of ``backend.gather`` to start from, if the caller has one.
    :param may_switch: Lets the run switch to another layout if the link change fails, although the request
        names a layout. The callback must approve each switch. The watch passes it, having chosen the layout
        itself.
    :param journal_fields: Extra fields for the first line of the journal, and ``ends_fault`` of
        :func:`.apply.apply`.
    """

    def __init__(
        self,
        request: Request,
        backend: MasterBackend,
        screen: ProgressScreen,
        command: str,
        replication_timeout: float | None = None,
        observation: Observation | None = None,
        may_switch: SwitchPolicy | None = None,
        **journal_fields: Any,
    ):
        self.request = replace(request, backup=BackupPolicy.KEEP)
        self.backend = backend
        self.screen = screen
        self.command = command
        self.replication_timeout = replication_timeout
        self.may_switch = may_switch
        self.journal_fields = journal_fields
        self.progress = ProgressBackend(backend, screen)
        self.facts = FactCache(self.progress)
        if observation:
            self.facts.record(observation)
        self.outcomes: list[PhaseOutcome] = []
        #: the sentence that explains the run's choice of layout; "" if the choice needs no explanation.
        self.choice = ""
        #: the ID under which the nodes know the latest link change.
        self.txn = backend.jid
        #: the unused IDs for further link changes. Each switch to another layout takes one, so their number
        #: limits the switches.
        self.spare_txns = [f"{backend.jid}{suffix}" for suffix in NEXT]
        #: the record that a node's write guard keeps for the latest link change: the network that it guards,
        #: and the layout and pillar to roll back to. The run keeps this copy because the guards end when the
        #: backup link is removed. It is empty if the run has seen no guard for that link change.
        self.guard: dict[str, Any] = {}
        #: whether a network failure has ended the run. An orchestration's later states then run no phase.
        self.is_abandoned = False
        #: whether the run has waited for the Salt jobs that an interrupted run or phase has left running.
        #: An outage resets it to False.
        self.has_awaited_jobs = False
        #: whether the run has had its one chance to sync the nodes that have missed an upgrade.
        self.is_past_sync = False
        self.step_back = StepBack(self._can_switch)

    def run_all(self) -> Report:
        """Run all phases, and return the report."""
        self._run_phases(PHASES)
        return self._finish()

    def run_one(self, row: str, has_last_phase: bool = True) -> Report:
        """Run the phases of one state of an orchestration, and return the report so far.

        If the run can go on, the report's key ``open`` lists the states that remain.

        :param row: The name of the state, which is also the name of its row in the report.
        :param has_last_phase: False if the orchestration lacks the last state, which removes the backup link.
            The link change then removes the backup link itself.
        """
        if not has_last_phase:
            self.request = replace(self.request, backup=BackupPolicy.REMOVE_LAST)
        # Mark the cached facts as stale: the operator's own states may have run since the previous phase.
        self.facts.note_outside_work()
        wanted = [phase for phase in PHASES if phase.row == row]
        remaining = phases.after(wanted[0].key)[1:]
        if not self.is_abandoned and self._run_phases(wanted) and remaining:
            return self._build_report(self.facts.observed) | {"open": remaining}
        return self._finish()

    def _run_phases(self, wanted: Sequence[FailoverPhase]) -> bool:
        """Run phases in order; return whether the run can go on after them."""
        if self.request.chooses_layout and not self.outcomes:
            self._choose_first_layout()
        pending = list(wanted)
        while pending:
            phase = pending.pop(0)
            if not self._is_due(phase):
                continue
            outcome = self._examine(self._run_phase(phase, self._build_input()))
            if outcome.origin:
                self._stop(self._roll_back(outcome, outcome.origin))
                return False
            if outcome.alternative:
                self._switch_layout(outcome, outcome.alternative)
                pending = self._list_phases_to_repeat(pending)
            elif outcome.stops_run:
                self._stop(outcome)
                return False
            else:
                self._record(outcome)
        return True

    # -- running a phase -------------------------------------------------------------------------------------

    def _is_due(self, phase: FailoverPhase) -> bool:
        """Return whether to run a phase. Only the removal of the backup link is ever left out."""
        if not phase.needs_backup_link:
            return True
        # With write guards, the nodes may have rolled back by themselves during a long phase. The phase that
        # removes the backup link is due only if that link still exists, so look for it in current facts.
        if self.guard:
            self.facts.read(Freshness.CURRENT)
        return self._has_backup_link()

    def _has_backup_link(self) -> bool:
        """Return whether this run's link change has succeeded, and the cluster still has a backup link."""
        links = self._find_link_report()
        if not links or links["retcode"]:
            return False
        return bool(find_backup_links(self.facts.observed, self.request.layout))

    def _find_link_report(self) -> Report:
        """Return the report of the link changes; empty if an orchestration has left that phase out."""
        return failover_report.merge_outcomes(self.outcomes).get(LINKS.key, {})

    def _build_input(self, **link_options: Any) -> PhaseInput:
        own = {"command": self.command, "step_back": self.step_back}
        return PhaseInput(
            request=self.request,
            backend=self.facts,
            txn=self.txn,
            link_options=own | self.journal_fields | link_options,
            replication_timeout=self.replication_timeout,
        )

    def _run_phase(self, phase: FailoverPhase, given: PhaseInput) -> PhaseOutcome:
        """Run a phase, and show its title and its result on the progress screen."""
        request = given.request
        title = phase.title or phase.row
        if phase is LINKS or self.progress.is_first_phase:
            title = format_first_title(title, request.layout.name, request.skip, request.force)
        self.progress.begin_phase(title)
        self._sync_outdated_nodes(phase)
        with self.facts.serving(phase.facts):
            if phase.ends_on_outage:
                outcome = self._run_monitored(phase, given)
            else:
                outcome = PhaseOutcome(phase, phase.run(given))
        return replace(outcome, report=self.progress.end_phase(outcome.report))

    def _sync_outdated_nodes(self, phase: FailoverPhase) -> None:
        """Sync the outdated nodes, once: before the link change, or in an outage after it."""
        if self.is_past_sync or (phase is LINKS and self.outcomes):
            return
        observed, findings = self.facts.read(phase.facts)
        outdated = list_outdated(findings)
        if phase is LINKS and not must_sync_first(self.request, self.backend, (observed, findings)):
            if outdated:
                self.backend.is_admitted = True
                self.facts.record((observed, admit_outdated(findings)))
            return
        self.is_past_sync = True
        if outdated and sync_nodes(self.backend, outdated):
            observed = self.facts.gather()[0]
            if self.outcomes:
                # The link change could not close these nodes' ports. The next phase reports other code.
                run, links = Run(self.request, self.facts), self.outcomes[-1].report
                close_ports(run, list_unprotected(observed, outdated))
                links["findings"] = drop_outdated(links["findings"]) + run.report["findings"]

    def _run_monitored(self, phase: FailoverPhase, given: PhaseInput) -> PhaseOutcome:
        """Run a phase, and end it early if there is an outage.

        Before the first such phase, and again after an outage, wait for the Salt jobs that an interrupted run
        or phase has left running on the nodes.
        """
        members = [name for name, node in self.facts.observed.answered.items() if node.runs]
        monitor = OutageMonitor(given.request, self.backend, members)
        with monitor.watching():
            if not self.has_awaited_jobs and monitor.await_abandoned_jobs():
                self.facts.note_outside_work()
            report = phase.run(given)
        self.has_awaited_jobs = not monitor.outage
        return PhaseOutcome(phase, report, monitor.outage if report["retcode"] else None)

    # -- examining the networks ------------------------------------------------------------------------------

    def _choose_first_layout(self) -> None:
        observed, findings = self.facts.read(Freshness.CURRENT)
        self.request = self.request.with_base(observed)
        request = self.request.with_effective_layout(observed)
        choice, observed = choose_tested_layout(request, self.backend, observed)
        self.facts.record((observed, findings))
        self._adopt_layout(choice)

    def _examine(self, outcome: PhaseOutcome) -> PhaseOutcome:
        """Return a phase's outcome, plus any outage, target to roll back to or layout to switch to."""
        if outcome.phase is LINKS:
            return self._examine_links(outcome)
        return self._examine_failure(outcome) if outcome.has_failed else outcome

    def _examine_links(self, outcome: PhaseOutcome) -> PhaseOutcome:
        """Return the outcome of a link change, with a better layout if there is one and the run may switch.

        The layout is checked again if the link change has failed, or if the layout was the run's first
        choice, but never if the change was refused. This check comes before the node names move, so that they
        have to move only once.
        """
        is_first_choice = self.request.chooses_layout and not self.outcomes
        is_in_doubt = is_first_choice or outcome.has_failed
        if not self._can_switch() or not is_in_doubt or outcome.report["result"] == "refused":
            return outcome
        observed, findings = self.facts.latest
        observed = complete_facts(self.request.with_effective_layout(observed), self.backend, observed)
        return self._add_alternative(outcome, (observed, findings))

    def _examine_failure(self, outcome: PhaseOutcome) -> PhaseOutcome:
        """Return the outcome of a failed phase, with the network failure that caused it, if any.

        The outage monitor notices an outage only during a long wait, and the nodes may refuse a call at once.
        So the networks are checked here if the monitor has found nothing.
        """
        if outcome.outage:
            observation = outcome.outage.observation
        else:
            observation = observe_networks(self.request, self.backend)
            outcome = replace(outcome, outage=find_outage(self.request, observation))
        self.facts.record(observation)
        if not outcome.outage:
            # Mark the cached facts as stale, because a Salt job of the failed phase that has timed out may
            # still change a node. Without an outage, there is time to gather the facts again.
            self.facts.note_outside_work()
        if self._has_relapsed(outcome):
            return replace(outcome, has_relapsed=True, origin=write_guards.read_target(self.guard))
        if outcome.outage and self.request.chooses_layout:
            return self._add_alternative(outcome, observation)
        return outcome

    def _has_relapsed(self, failed: PhaseOutcome) -> bool:
        """Return whether the network that the write guards protect has failed.

        The run then rolls back, or stops if the guards have stored no layout to roll back to.
        """
        if not self.guard:
            return False
        # The report has the key ``back`` if the failed phase, the removal of the backup link, has already
        # attempted a rollback. Take that as proof that the network has failed.
        if "back" in failed.report:
            return True
        return write_guards.has_guarded_network_failed(self.request, self.facts.observed, self.guard)

    def _can_switch(self) -> bool:
        """Return whether the run may switch to another layout; never if the operator has named the layout.

        A run switches if its layout turns out not to help. Each switch needs a new ID for its link change
        from ``spare_txns``, so the result is also False once none is left.
        """
        may_choose = self.request.chooses_layout or self.may_switch is not None
        return may_choose and bool(self.spare_txns) and not self.step_back.has_acted

    def _add_alternative(self, outcome: PhaseOutcome, observation: Observation) -> PhaseOutcome:
        """Return the outcome with ``alternative`` set, if another layout suits the observed networks better.

        Nothing is set unless :meth:`_can_switch` and the callback ``may_switch``, if any, allow the switch.
        With an alternative, the observation is cached, so that the next link change starts from the facts
        behind this choice.
        """
        if not self._can_switch():
            return outcome
        observed = observation[0]
        choice = choose_next_layout(
            self.request.with_effective_layout(observed), observed, outcome.has_failed
        )
        if not choice:
            return outcome
        if self.may_switch and not self.may_switch(self.request.with_chosen_layout(choice.layout), observed):
            return outcome
        self.facts.record(observation)
        return replace(outcome, alternative=choice)

    # -- acting on the decision ------------------------------------------------------------------------------

    def _record(self, outcome: PhaseOutcome) -> None:
        self.outcomes.append(outcome)
        self.guard = write_guards.find_guard(self.request, self.facts.observed) or self.guard

    def _stop(self, outcome: PhaseOutcome) -> None:
        # A lossy path may pass the writes of the link change by luck, and stall those of a later phase.
        is_in_doubt = outcome.outage or (outcome.phase is LINKS and outcome.report["result"] == "failed")
        back = self.step_back
        back.target = None  # no rollback follows, so a stop cannot end a stall among the members
        is_futile = back.has_acted or (outcome.outage and back.has_own_fault(outcome.outage.observation[0]))
        if is_in_doubt and not is_futile and back.check(Run(self.request, self.facts)):
            back.add_to_report(outcome.report)
            self.facts.gather()
        self._record(outcome)
        self.is_abandoned = any(earlier.has_lost_network for earlier in self.outcomes)

    def _switch_layout(self, outcome: PhaseOutcome, choice: LayoutChoice) -> None:
        self._record(outcome)
        self.txn = self.spare_txns.pop(0)
        self.guard = {}
        self._adopt_layout(choice)

    def _adopt_layout(self, choice: LayoutChoice) -> None:
        self.request = self.request.with_chosen_layout(choice.layout)
        self.choice = choice.reason
        if choice.reason:
            self.screen.show_line(choice.reason)

    def _list_phases_to_repeat(self, pending: list[FailoverPhase]) -> list[FailoverPhase]:
        """Return the phases to run after a switch of layout: the links, and all phases begun or pending."""
        begun = {outcome.phase.key for outcome in self.outcomes}
        return [phase for phase in PHASES if phase is LINKS or phase.key in begun or phase in pending]

    def _roll_back(self, failed: PhaseOutcome, target: RollbackTarget) -> PhaseOutcome:
        """Restore the previous links, names, certificates and services, after the new network has failed.

        The rollback stops at its first phase that fails.

        :returns: The outcome of the failed phase, with the result of the rollback added to its report.
        """
        cause = make_failure_finding(self.guard)["text"]
        line = format_message("going-back", target=rollback.describe_target(target), cause=cause)
        self.screen.show_line(line)
        given = replace(
            self._build_input(back=False, is_rollback=True),
            request=rollback.build_rollback_request(self.request, target),
            txn=f"{self.backend.jid}{BACK}",
        )
        reports = []
        for phase in PHASES:
            if not phase.is_rolled_back:
                continue
            reports.append(self._run_phase(phase, given).report)
            # Mark the cached facts as stale, because the write guards may start a rollback on the nodes, too.
            self.facts.note_outside_work()
            if reports[-1]["retcode"]:
                break
        self.facts.gather()
        report = failover_report.add_rollback(failed.report, reports, self.request, target, cause)
        return replace(failed, report=report)

    # -- the end ---------------------------------------------------------------------------------------------

    def _finish(self) -> Report:
        """End the run, and return its report with a verdict.

        The write guards are released only if the run got as far as the exit checklist without a network
        failure, and no backup link is left.
        """
        last = self.outcomes[-1]
        has_reached_end = last.phase.key == CHECKLIST.key and not last.has_lost_network
        if has_reached_end and not self._has_backup_link():
            write_guards.release_guards(self.facts, self.facts.observed)
        self.screen.finish()
        self._record_end()
        observed = self.facts.observed
        request = self.request.with_effective_layout(observed)
        observed = complete_facts(request, self.backend, observed)
        has_failed = any(row["retcode"] for row in failover_report.merge_outcomes(self.outcomes).values())
        if has_failed and not list_disturbing_paths(observed):
            # A phase has failed, and no unstable network explains that. So test whether writes hang on a
            # node.
            observed = time_writes(request, self.backend, observed, Purpose.VERDICT)
        if not has_failed and (down := state_rows.list_down_networks(request.view(observed))):
            self.progress.write_journal("networks down", down=down)
        report = self._build_report(observed)
        # A failback ends with the forecast of the next failover, which must know that failover's last test.
        has_failed_back = not has_failed and request.layout.name == request.config.default_layout
        past = self.backend.read_past_runs() if has_failed_back else []
        failover_report.add_verdict(report, self.outcomes, request, observed, past)
        return report

    def _record_end(self) -> None:
        """Clear ``finishing`` in the nodes' layout record, to show that all phases are over.

        With ``failback: auto``, that flag keeps the automatic failback from starting during this run.
        """
        if self._find_link_report().get("result") == "refused":
            # The link change was refused, so the nodes' record of the reached layout is from another run.
            # That run may still be active, so leave its flag ``finishing`` set.
            return
        nodes = self.request.view(self.facts.observed).members
        record = self.facts.observed.find_newest_note(self.request.config.cluster_name)
        if record and any(node.reached and node.reached.finishing for node in nodes.values()):
            call = {"txn": self.backend.jid, "reached": replace(record, finishing=False).to_dict()}
            self.facts.call_nodes([*nodes], "corosync.finish", call, self.backend.settings["gather_timeout"])

    def _build_report(self, observed: Cluster) -> Report:
        report = failover_report.build_report(self.outcomes, self.command)
        report |= failover_report.describe_cluster(self.request, observed)
        report |= {"jid": self.backend.jid, "seconds": {"total": self.screen.elapsed()}}
        if self.progress.quorum_after_s:
            report["seconds"]["quorum"] = self.progress.quorum_after_s
        if self.choice:
            report["choice"] = self.choice
        return report
