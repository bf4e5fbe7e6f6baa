"""A failover or failback as one run: the link change and all phases that follow it.

Start with :meth:`FailoverRun._run_phases`. It runs a phase (:mod:`.failover_phases`), examines the networks,
decides (:mod:`.failover_decision`) and acts. The outcomes make the report (:mod:`.failover_report`).

``corosync.failover``, ``failback``, ``corosync.many`` and the watch run all phases in one call.
``orch.failover`` and ``orch.nominal`` enter the same loop once per state. If the command names no layout, the
run chooses one (:mod:`.layout_choice`), and another if that fails.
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
from pve_corosync.run.fact_cache import FactCache, Freshness
from pve_corosync.run.failover_decision import Action, PhaseOutcome, decide_next
from pve_corosync.run.failover_phases import CHECKLIST, LINKS, PHASES, FailoverPhase, PhaseInput
from pve_corosync.run.layout_choice import LayoutChoice, choose_next_layout, choose_tested_layout
from pve_corosync.run.outage_monitor import OutageMonitor, find_outage, observe_networks
from pve_corosync.run.progress_backend import ProgressBackend
from pve_corosync.run.survey import Purpose, complete_facts, time_writes

#: whether a run may go on with a request for another layout, given the latest facts.
SwitchPolicy = Callable[[Request, Cluster], bool]


def run_failover(
    request: Request,
    backend: MasterBackend,
    screen: ProgressScreen,
    command: str,
    replication_timeout: float | None = None,
    observation: Observation | None = None,
    may_switch: SwitchPolicy | None = None,
    **journal_fields: Any,
) -> Report:
    """Move a cluster to a layout, run the phases that follow the link change, and return the report.

    :param command: the command line that resumes the run if it stops.
    :param replication_timeout: seconds to wait for one replication job.
    :param observation: a fresh result of ``backend.gather`` to start from, if there is one.
    :param may_switch: for a caller that has chosen the layout itself, and accepts another if its links fail.
    :param journal_fields: extra fields for the first line of the journal.
    """
    run = FailoverRun(
        request, backend, screen, command, replication_timeout, observation, may_switch, **journal_fields
    )
    return run.run_all()


class FailoverRun:
    """One failover or failback; the arguments are those of :func:`run_failover`."""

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
        #: why the run has chosen its layout, if that is not the usual one.
        self.choice = ""
        #: the name of the latest link change on the nodes, and those that are left for further ones.
        self.txn = backend.jid
        self.spare_txns = [f"{backend.jid}{suffix}" for suffix in NEXT]
        #: the record of the nodes' guard over the latest link change. The last step ends the guard itself.
        self.guard: dict[str, Any] = {}
        #: whether a network's failure has ended the run, so that no later state resumes it.
        self.is_abandoned = False
        #: whether the jobs that an outage has left on the nodes were waited for.
        self.has_awaited_jobs = False

    def run_all(self) -> Report:
        """Run all phases, and return the report."""
        self._run_phases(PHASES)
        return self._finish()

    def run_one(self, row: str, has_last_phase: bool = True) -> Report:
        """Run one state of an orchestration, and return the report so far; ``open`` lists what remains.

        :param has_last_phase: False if the orchestration lacks the phase that removes the backup link.
        """
        if not has_last_phase:
            self.request = replace(self.request, backup=BackupPolicy.REMOVE_LAST)
        self.facts.note_outside_work()  # the operator's own states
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
        previous: Report = {}
        while pending:
            phase = pending.pop(0)
            if not self._is_due(phase):
                continue
            outcome = self._examine(self._run_phase(phase, self._build_input(previous)))
            previous = outcome.report
            match decide_next(outcome):
                case Action.CONTINUE:
                    self._record(outcome)
                case LayoutChoice() as choice:
                    self._switch_layout(outcome, choice)
                    pending = self._list_phases_to_repeat(pending)
                case RollbackTarget() as target:
                    self._stop(self._roll_back(outcome, target))
                    return False
                case Action.STOP:
                    self._stop(outcome)
                    return False
        return True

    # -- running a phase -------------------------------------------------------------------------------------

    def _is_due(self, phase: FailoverPhase) -> bool:
        if not phase.needs_backup_link:
            return True
        if self.guard:  # the nodes may have rolled back during a long phase
            self.facts.read(Freshness.CURRENT)
        return self._has_backup_link()

    def _has_backup_link(self) -> bool:
        """Return whether this run has reached the links of its layout, and left a backup link."""
        links = self._find_link_report()
        if not links or links["retcode"]:
            return False
        return bool(find_backup_links(self.facts.observed, self.request.layout))

    def _find_link_report(self) -> Report:
        """Return the report of the link changes; empty if an orchestration has left that phase out."""
        return failover_report.merge_outcomes(self.outcomes).get(LINKS.key, {})

    def _build_input(self, previous: Report, **link_options: Any) -> PhaseInput:
        return PhaseInput(
            request=self.request,
            backend=self.facts,
            txn=self.txn,
            link_options={"command": self.command} | self.journal_fields | link_options,
            replication_timeout=self.replication_timeout,
            previous=previous,
        )

    def _run_phase(self, phase: FailoverPhase, given: PhaseInput) -> PhaseOutcome:
        """Run a phase, with its line of progress."""
        request = given.request
        title = phase.title or phase.row
        if phase is LINKS or self.progress.is_first_phase:
            title = format_first_title(title, request.layout.name, request.skip, request.force)
        self.progress.begin_phase(title)
        with self.facts.serving(phase.facts):
            if phase.ends_on_outage:
                outcome = self._run_monitored(phase, given)
            else:
                outcome = PhaseOutcome(phase, phase.run(given))
        return replace(outcome, report=self.progress.end_phase(outcome.report))

    def _run_monitored(self, phase: FailoverPhase, given: PhaseInput) -> PhaseOutcome:
        """Run a phase once no abandoned job is at work, and end it if there is an outage."""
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
        """Return an outcome with what the decision must know about the networks."""
        if outcome.phase is LINKS:
            return self._examine_links(outcome)
        return self._examine_failure(outcome) if outcome.has_failed else outcome

    def _examine_links(self, outcome: PhaseOutcome) -> PhaseOutcome:
        """Check the chosen layout again. This comes before the names move, so that they move once."""
        is_first_choice = self.request.chooses_layout and not self.outcomes
        is_in_doubt = is_first_choice or outcome.has_failed
        if not self._can_switch() or not is_in_doubt or outcome.report["result"] == "refused":
            return outcome
        observed, findings = self.facts.latest
        observed = complete_facts(self.request.with_effective_layout(observed), self.backend, observed)
        return self._add_alternative(outcome, (observed, findings))

    def _examine_failure(self, outcome: PhaseOutcome) -> PhaseOutcome:
        """Find out whether a network has made a phase fail: the nodes may refuse before any wait is long."""
        if outcome.outage:
            observation = outcome.outage.observation
        else:
            observation = observe_networks(self.request, self.backend)
            outcome = replace(outcome, outage=find_outage(self.request, observation))
        self.facts.record(observation)
        if not outcome.outage:  # there is no hurry, and a job that has timed out may go on
            self.facts.note_outside_work()
        if self.guard and (
            "back" in outcome.report
            or write_guards.has_guarded_network_failed(self.request, self.facts.observed, self.guard)
        ):
            return replace(outcome, has_relapsed=True, origin=write_guards.read_target(self.guard))
        if outcome.outage and self.request.chooses_layout:
            return self._add_alternative(outcome, observation)
        return outcome

    def _can_switch(self) -> bool:
        """Return whether the run may leave its layout. One that the operator has named stays."""
        return bool(self.spare_txns) and (self.request.chooses_layout or self.may_switch is not None)

    def _add_alternative(self, outcome: PhaseOutcome, observation: Observation) -> PhaseOutcome:
        """Add a better layout if the run may choose one. It starts from the facts that it was chosen by."""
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
            self.screen.show_choice(choice.reason)

    def _list_phases_to_repeat(self, pending: list[FailoverPhase]) -> list[FailoverPhase]:
        """Return the phases for a new layout: the links, all that have run, and those still pending."""
        begun = {outcome.phase.key for outcome in self.outcomes}
        return [phase for phase in PHASES if phase is LINKS or phase.key in begun or phase in pending]

    def _roll_back(self, failed: PhaseOutcome, target: RollbackTarget) -> PhaseOutcome:
        """Take links and names back to where the run began; return the failed outcome with that result."""
        cause = make_failure_finding(self.guard)["text"]
        self.screen.show_choice(
            format_message("going-back", target=rollback.describe_target(target), cause=cause)
        )
        given = replace(
            self._build_input({}, back=False, is_rollback=True),
            request=rollback.build_rollback_request(self.request, target),
            txn=f"{self.backend.jid}{BACK}",
        )
        reports = []
        for phase in (phase for phase in PHASES if phase.is_rolled_back):
            reports.append(self._run_phase(phase, given).report)
            self.facts.note_outside_work()  # the nodes' guards roll back, too
            if reports[-1]["retcode"]:
                break
            given = replace(given, previous=reports[-1])
        self.facts.gather()
        report = failover_report.add_rollback(failed.report, reports, self.request, target, cause)
        return replace(failed, report=report)

    # -- the end ---------------------------------------------------------------------------------------------

    def _finish(self) -> Report:
        """End the run on the nodes, and return its report with a verdict."""
        last = self.outcomes[-1]
        if last.phase.key == CHECKLIST.key and not last.has_lost_network and not self._has_backup_link():
            write_guards.release_guards(self.facts, self.facts.observed)
        self.screen.finish()
        self._record_end()
        observed = self.facts.observed
        request = self.request.with_effective_layout(observed)
        observed = complete_facts(request, self.backend, observed)
        has_failed = any(row["retcode"] for row in failover_report.merge_outcomes(self.outcomes).values())
        if has_failed and not list_disturbing_paths(observed):  # the cause may be in the nodes
            observed = time_writes(request, self.backend, observed, Purpose.VERDICT)
        if not has_failed and (down := state_rows.list_down_networks(request.view(observed))):
            self.progress.write_journal("networks down", down=down)
        report = self._build_report(observed)
        failover_report.add_verdict(report, self.outcomes, request, observed)
        return report

    def _record_end(self) -> None:
        """Tell the nodes that the failover is over: ``failback: auto`` waits for that."""
        if self._find_link_report().get("result") == "refused":
            return  # the record is that of another run, which may still be at work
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
