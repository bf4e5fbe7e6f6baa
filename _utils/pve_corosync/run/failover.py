"""A failover or failback as one run: the link change and all phases that follow it.

``corosync.failover``, ``failback``, ``corosync.many`` and the watch run all phases in one call.
``orch.failover`` and ``orch.nominal`` run one phase per state. The operator sees a line for each phase, and
the moment when quorum returns. If the command names no layout, the run chooses one (:mod:`.layout_choice`).
A backup link stays until the last phase, which begins by removing it.

An outage ends a phase after the links (:mod:`.outage_monitor`). A guarded change is then rolled back, a run
that has chosen its layout chooses again, and any other run stops and names the failover.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain, pairwise
from typing import Any, cast

from pve_corosync import results
from pve_corosync.api import exit_codes
from pve_corosync.cluster import state_rows
from pve_corosync.cluster.layouts.backup_link import find_backup_links
from pve_corosync.cluster.networks.quality import list_disturbing_paths
from pve_corosync.cluster.networks.write_guard import make_failure_finding
from pve_corosync.diagnosis import verdict
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import Diagnosis, diagnose_request
from pve_corosync.findings import Finding, errors, ordered
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.request import Request
from pve_corosync.render import progress
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.report import DoneRow, PhaseRow, Report
from pve_corosync.rules import all_rules
from pve_corosync.run import checks, followup_phases, rollback, write_guards
from pve_corosync.run.apply import BACK, LAST, NEXT, apply
from pve_corosync.run.backend import MasterBackend, Observation
from pve_corosync.run.forecast import forecast_phases
from pve_corosync.run.layout_choice import LayoutChoice, choose_next_layout, choose_tested_layout
from pve_corosync.run.layout_run import select_lasting_warnings
from pve_corosync.run.outage_monitor import OutageMonitor, find_outage, observe_networks
from pve_corosync.run.progress_backend import ProgressBackend
from pve_corosync.run.run import Outage
from pve_corosync.run.survey import Purpose, complete_facts, time_writes

#: report keys taken from the failed phase, or else from the last phase.
INHERITED_KEYS = ("cluster", "layout", "skip", "force", "summary", "verdict", "checklist", "done", "back")
#: phases whose failure stops the run. The others are best effort.
ESSENTIAL_PHASES = ("apply", "move_primary")
#: phases that follow the links in a rollback.
UNDONE_PHASES = ("move_primary", "update_certs", "reload_services")


def run_failover(
    request: Request,
    backend: MasterBackend,
    screen: ProgressScreen,
    command: str,
    replication_timeout: float | None = None,
    observation: Observation | None = None,
    **journal_fields: Any,
) -> Report:
    """Move a cluster to a layout, run the phases that follow the link change, and return the report.

    :param command: the command line that resumes the run if it stops.
    :param replication_timeout: seconds to wait for one replication job.
    :param observation: a fresh result of ``backend.gather`` to start from, if there is one.
    :param journal_fields: extra fields for the first line of the journal.
    """
    run = Phases(request, backend, screen, command, replication_timeout, observation, **journal_fields)
    return run.run_all()


def preview_failover(request: Request, backend: MasterBackend) -> Report:
    """Return a dry run of :func:`run_failover`.

    The first phase with work is shown in detail; ``changes["later"]`` has a line for each later phase.
    """
    reason: Report = {}
    if request.chooses_layout:
        observed = backend.gather()[0]
        request = request.with_base(observed)
        choice = choose_tested_layout(request, backend, observed)[0]
        request = request.with_chosen_layout(choice.layout)
        reason = {"choice": choice.reason} if choice.reason else {}
    report = _preview_first_phase(request, backend) | reason
    if report["result"] != "test":
        return report
    shown = {row["phase"] for row in report["phases"]}
    texts, findings = forecast_phases(request, backend)
    later = {name: text for name, text in texts.items() if name not in shown}
    if phases.PHASES["move_primary"] in later:
        report["findings"] = ordered([*report["findings"], *findings])
        if errors(findings):
            summary = format_message("forecast/refused")
            report |= {"result": "refused", "retcode": exit_codes.FAILED, "summary": summary}
    return report | {"changes": report.get("changes", {}) | {"later": later}}


def _preview_first_phase(request: Request, backend: MasterBackend) -> Report:
    report = checks.report_plan(request, backend, diff=True)
    rows = [_summarize_phase("apply", report)]
    if report["retcode"] or report["steps"]:
        return checks.to_test_report(report) | {"do": "apply", "phases": rows}
    with backend.lock():
        report = followup_phases.move_primary(request, backend, test=True)
    rows.append(_summarize_phase("move_primary", report))
    if not report["retcode"] and not any(report["changes"].values()):
        report = checks.verify_layout(request, backend, ends_run=True) | {"do": "verify"}
        rows.append(_summarize_phase("verify", report))
    return report | {"phases": rows}


class Phases:
    """The phases of a run and their reports; the arguments are those of :func:`run_failover`."""

    def __init__(
        self,
        request: Request,
        backend: MasterBackend,
        screen: ProgressScreen,
        command: str,
        replication_timeout: float | None = None,
        seen: Observation | None = None,
        **journal_fields: Any,
    ):
        self.request = replace(request, backup=BackupPolicy.KEEP)
        self.screen = screen
        self.command = command
        self.backend = ProgressBackend(backend, screen)
        if seen:
            self.backend.reuse(seen)
        self.functions: dict[str, Callable[..., Report]] = {
            "apply": partial(apply, command=command, has_later_phases=True, **journal_fields),
            "move_primary": partial(followup_phases.move_primary, services=False),
            "update_certs": followup_phases.update_certs,
            "reload_services": followup_phases.reload_services,
            "replicate": partial(followup_phases.replicate, timeout=replication_timeout, is_asked=False),
            phases.BACKUP_LINK: partial(apply, phase=phases.BACKUP_LINK),
            "verify": checks.run_verify_phase,
        }
        #: ``{runner function: its report}``.
        self.reports: dict[str, Report] = {}
        #: why the run has chosen its layout, if that is not the usual one.
        self.choice = ""
        #: the name of the latest link change on the nodes, and those that are left for further ones.
        self.txn = backend.jid
        self.spare_txns = [f"{backend.jid}{suffix}" for suffix in NEXT]
        #: the outage that has ended the latest phase, and whether a network's failure has ended the run.
        self.outage: Outage | None = None
        self.has_stopped = False
        #: whether the jobs that an outage has left on the nodes were waited for.
        self.has_awaited_jobs = False

    def run_all(self) -> Report:
        """Run the phases in order, and return the report."""
        for function in phases.PHASES:
            if not self._run_phase(function):
                break
            self._hand_over(function)
        return self.report()

    def run_one(self, title: str, has_last_phase: bool = True) -> Report:
        """Run one phase, and return the report so far; ``open`` lists the remaining phases.

        :param has_last_phase: False if the orchestration lacks the phase that removes the backup link.
        """
        if not has_last_phase:
            self.request = replace(self.request, backup=BackupPolicy.REMOVE_LAST)
        function = next(function for function, name in phases.PHASES.items() if name == title)
        goes_on = not self.has_stopped and self._run_phase(function)
        return self.report(phases.after(function)[1:] if goes_on else ())

    def _run_phase(self, function: str) -> bool:
        """Run one phase; return whether the run goes on."""
        # a rollback or the last step ends it
        guard = write_guards.find_guard(self.request, self.backend.observed)
        if self.request.chooses_layout and not self.reports:
            self._choose_layout()
        if function == "verify" and guard:  # the nodes may have rolled back during a long phase
            self.backend.reuse(self.backend.gather())
        if function == "verify" and self._has_backup_link():
            self.reports[function] = self._remove_backup_and_verify()
        else:
            self.reports[function] = self._call(function, names_layout=not self.reports)
        has_tried_links = function == "apply" and self.reports[function]["result"] != "refused"
        if self.request.chooses_layout and has_tried_links:
            self._check_networks_again()
        report = self.reports[function]
        if report["retcode"] and function != "apply":
            self._examine_failure()
            if guard and self._has_relapsed(report, guard):
                self.reports[function] = self._roll_back(report, guard)
                self.has_stopped = True
                return False
            if self.outage:
                return self._end_outage(function, self.outage)
        if function == "verify" and not self._has_backup_link():
            write_guards.release_guards(self.backend, self.backend.observed)
        return not report["retcode"] or function not in ESSENTIAL_PHASES

    def _examine_failure(self) -> None:
        """Find out whether an outage has made a phase fail: the nodes may refuse before any wait is long."""
        if self.outage:
            observation = self.outage.observation
        else:
            observation = observe_networks(self.request, self.backend.backend)
            self.outage = find_outage(self.request, observation)
        self.backend.reuse(observation)
        self.backend.reuses_facts = bool(self.outage)  # each second counts

    def _has_relapsed(self, failed: Report, guard: dict[str, Any]) -> bool:
        """Return whether a phase has failed because of the network that the run moves to."""
        observed = self.backend.observed
        return "back" in failed or write_guards.has_guarded_network_failed(self.request, observed, guard)

    def _end_outage(self, function: str, outage: Outage) -> bool:
        """Fail over again if the run may choose, and repeat the phases so far; return whether it goes on."""
        failed = self.reports[function]
        if outage.finding not in failed["findings"]:
            failed["findings"] = ordered([outage.finding, *failed["findings"]])
        earlier = {name: report for name, report in self.reports.items() if name != "apply"}
        if not self.request.chooses_layout or not self._change_layout(outage.observation, has_failed=True):
            self.has_stopped = True
            return False
        self.reports = {"apply": self.reports["apply"]}
        if self.reports["apply"]["retcode"]:
            self.reports |= earlier
            self.has_stopped = True
            return False
        for previous, name in pairwise(["apply", *earlier]):
            self._hand_over(previous)
            if not self._run_phase(name):
                self.has_stopped = True
                return False
            if self.reports[name]["result"] == "already" and not earlier[name]["retcode"]:
                self.reports[name] = earlier[name]  # what it has changed stays
        return True

    def _roll_back(self, failed: Report, guard: dict[str, Any]) -> Report:
        """Take links and names back to where the run began; return the new report of the failed phase."""
        target = write_guards.read_target(guard)
        if not target:
            return failed
        cause = make_failure_finding(guard)["text"]
        self.screen.show_choice(
            format_message("going-back", target=rollback.describe_target(target), cause=cause)
        )
        request = self.request
        self.request = rollback.build_rollback_request(request, target)
        reports = [
            self._call(
                "apply", names_layout=True, jid=f"{self.backend.jid}{BACK}", back=False, is_rollback=True
            )
        ]
        for function in UNDONE_PHASES:
            if not reports[-1]["retcode"]:
                reports.append(self._call(function, names_layout=False))
        self.request = request
        self.backend.gather()
        findings = [item for item in failed["findings"] if item["code"] not in ("went-back", "back-failed")]
        failed = failed | {"result": "failed", "summary": cause, "findings": findings}
        failed.pop("verdict", None)
        back = reports[-1] if reports[-1]["retcode"] else reports[0]
        return failed | rollback.describe_rollback(request, failed, target, back, cause)

    def _call(self, function: str, names_layout: bool, **options: Any) -> Report:
        """Call the function of a phase, with its line of progress."""
        title = phases.PHASES.get(function, function)
        request = self.request
        if names_layout:
            title = progress.format_first_title(title, request.layout.name, request.skip, request.force)
        self.backend.begin_phase(title)
        report = self.backend.end_phase(self._call_function(function, **options))
        if function == "apply" and report["result"] == "already":
            # the later phases change what its findings describe; a link change with steps does this itself
            return report | {"before": report["findings"], "findings": []}
        return report

    def _call_function(self, function: str, **options: Any) -> Report:
        """Call the function of a phase. An outage ends any but a link change, whose steps have deadlines."""
        call = partial(self.functions[function], self.request, self.backend, **options)
        self.outage = None
        if function in ("apply", phases.BACKUP_LINK):
            return call()
        members = [name for name, node in self.backend.observed.answered.items() if node.runs]
        monitor = OutageMonitor(self.request, self.backend.backend, members)
        with monitor.watching():
            if not self.has_awaited_jobs and monitor.await_abandoned_jobs():
                self.backend.reuses_facts = False
            report = call()
        self.outage = monitor.outage
        self.has_awaited_jobs = not monitor.outage
        return report

    def _has_backup_link(self) -> bool:
        """Return whether this run has reached the links of its layout, and left a backup link."""
        has_links = "apply" in self.reports and not self.reports["apply"]["retcode"]
        return has_links and bool(find_backup_links(self.backend.observed, self.request.layout))

    def _remove_backup_and_verify(self) -> Report:
        """Remove the backup link if fresh facts allow it, and run the exit checklist."""
        self.request = replace(self.request, backup=BackupPolicy.REMOVE_LAST)
        removal = self._call(phases.BACKUP_LINK, names_layout=False, jid=f"{self.txn}{LAST}")
        if removal["retcode"]:
            return removal
        if removal["result"] == "reached":
            self.reports["apply"]["result"] = "reached"
            self.backend.reuses_facts = True  # they were gathered after the last step
        return self._call("verify", names_layout=False) | {"done": removal["done"]}

    def _hand_over(self, function: str) -> None:
        """Let the next phase start from what this one has seen, if it has succeeded.

        The phases after the links read back what they change, and need of the facts only which nodes can
        write. But with HA or a guard armed, fresh facts decide whether replication starts. The exit checklist
        takes none from before the last change.
        """
        report = self.reports[function]
        is_armed = any(node.armed or node.guard for node in self.backend.observed.answered.values())
        needs_fresh_facts = function == "replicate" or (function == "reload_services" and is_armed)
        self.backend.reuses_facts = not report["retcode"] and not needs_fresh_facts
        if function == "update_certs":
            reloaded = report.get("services", {})
            self.functions["reload_services"] = partial(followup_phases.reload_services, reloaded=reloaded)

    def _choose_layout(self) -> None:
        observed, findings = self.backend.gather()
        self.request = self.request.with_base(observed)
        request = self.request.with_effective_layout(observed)
        choice, observed = choose_tested_layout(request, self.backend, observed)
        self._take(choice, (observed, findings))

    def _check_networks_again(self) -> None:
        """Go on to a second layout if a network has turned out to be down since the first was chosen.

        This comes before the names move, so that they move once.
        """
        observed, findings = self.backend.last_observation or self.backend.gather()
        request = self.request.with_effective_layout(observed)
        observed = complete_facts(request, self.backend, observed)
        self._change_layout((observed, findings), has_failed=bool(self.reports["apply"]["retcode"]))

    def _change_layout(self, observation: Observation, has_failed: bool) -> bool:
        """Take the links to another layout if the run's own is of no use; return whether there is one."""
        observed = observation[0]
        choice = choose_next_layout(self.request.with_effective_layout(observed), observed, has_failed)
        if not choice or not self.spare_txns:
            return False
        self._take(choice, observation)
        self.txn = self.spare_txns.pop(0)
        report = self._call("apply", names_layout=True, jid=self.txn)
        if first := self.reports.get("apply"):  # an orchestration may leave that phase out
            report["result"] = results.combine_attempts(first["result"], report["result"])
            report["done"] = [*first["done"], *report["done"]]
        self.reports["apply"] = report
        return True

    def _take(self, choice: LayoutChoice, observation: Observation) -> None:
        """Make a layout the run's; the next phase starts from the facts that it was chosen by."""
        self.request = self.request.with_chosen_layout(choice.layout)
        self.backend.reuse(observation)
        self.choice = choice.reason
        if choice.reason:
            self.screen.show_choice(choice.reason)

    def _record_end(self) -> None:
        """Tell the nodes that the failover is over: ``failback: auto`` waits for that."""
        if "apply" in self.reports and self.reports["apply"]["result"] == "refused":
            return  # the record is that of another run, which may still be at work
        nodes = self.request.view(self.backend.observed).members
        record = self.backend.observed.find_newest_note(self.request.config.cluster_name)
        if record and any(node.reached and node.reached.finishing for node in nodes.values()):
            call = {"txn": self.backend.jid, "reached": replace(record, finishing=False).to_dict()}
            self.backend.call_nodes(
                [*nodes], "corosync.finish", call, self.backend.settings["gather_timeout"]
            )

    def _collect_findings(self) -> list[Finding]:
        findings = chain.from_iterable(report["findings"] for report in self.reports.values())
        # of duplicate findings, keep the later phase's, which has newer data
        return ordered({(item["code"], item["text"]): item for item in findings}.values())

    def report(self, remaining: Sequence[str] = ()) -> Report:
        """Return the report: the current state of the cluster and the result of each phase.

        :param remaining: the remaining phases; the report has no verdict while any remain.
        """
        if not remaining:
            self.screen.finish()
            self._record_end()
        backend = self.backend
        rows = list(self.reports.values())
        findings = self._collect_findings()
        failed = next((function for function, row in self.reports.items() if row["retcode"]), "")
        decisive = self.reports[failed] if failed else rows[-1]
        report = cast(Report, {key: value for key, value in decisive.items() if key in INHERITED_KEYS})
        observed = backend.observed
        if remaining:
            report["open"] = list(remaining)
        if failed:
            report |= {"failed": phases.PHASES[failed], "again": self.command}
        if self.choice:
            report["choice"] = self.choice
        if not remaining:
            request = self.request.with_effective_layout(observed)
            observed = complete_facts(request, backend, observed)
            if failed and not list_disturbing_paths(observed):  # the cause may be in the nodes
                observed = time_writes(request, backend, observed, Purpose.VERDICT)
            diagnosis = diagnose_request(request, observed, findings)
            if not failed or _needs_other_command(diagnosis, request):
                report["verdict"] = verdict.judge(diagnosis)
            elif "back" in report or self.outage:
                verdict.attach_fault(report, request, observed)
        if not remaining and not failed:
            current = all_rules.check(request.view(observed))
            findings = ordered([*findings, *select_lasting_warnings(rows[0], current)])
            if down := state_rows.list_down_networks(request.view(observed)):
                backend.write_journal("networks down", down=down)
        seconds = {"total": self.screen.elapsed()}
        if backend.quorum_after_s:
            seconds["quorum"] = backend.quorum_after_s
        summaries = [_summarize_phase(function, row) for function, row in self.reports.items()]
        changed = [row["phase"] for row in summaries if row["changed"]]
        if (
            failed and changed and decisive["result"] == "refused"
        ):  # its own summary says that nothing changed
            report["summary"] = format_message("refused-later", phases=changed)
        result = results.combine_phases([(row["phase"], row["result"]) for row in summaries])
        return report | {
            "jid": backend.jid,
            "phases": summaries,
            "result": "failed" if result == "not true" else result,  # only verify returns "not true"
            "retcode": exit_codes.FAILED if failed else exit_codes.OK,
            "findings": findings,
            "state": state_rows.list_node_states(observed),
            "matrix": state_rows.build_link_matrix(backend.observed),
            "networks": state_rows.list_network_states(observed.toward(self.request.layout)),
            "seconds": seconds,
        }


def _needs_other_command(diagnosis: Diagnosis, request: Request) -> bool:
    """Return whether an outage remains that a repeat of the run would not end."""
    advice = advise_failover(diagnosis)
    return bool(advice.need) and advice.failover.layout != request.layout.name


def _summarize_phase(function: str, report: Report) -> PhaseRow:
    phase = phases.PHASES[function]
    # all that the last phase does is to remove the backup link
    is_writing = function == "verify" or results.may_have_changed(report["result"], phase)
    changed = report.get("done", []) if is_writing else []
    return {
        "phase": phase,
        "result": report["result"],
        "summary": report["summary"],
        "seconds": (report.get("seconds") or {}).get("total"),
        "retcode": report["retcode"],
        "changed": [_describe_change(row) for row in changed if row["ok"] and row.get("changed", True)],
    }


def _describe_change(row: DoneRow) -> str:
    """Return the text of a change, with its node if it was made on only one."""
    if len(row["nodes"]) != 1:
        return row["text"]
    return format_message("change-on-node", text=row["text"], node=next(iter(row["nodes"])))
