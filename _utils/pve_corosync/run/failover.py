"""A failover or failback as one run: the link change and all phases that follow it.

``corosync.failover``, ``failback``, ``corosync.many`` and the watch run all phases in one call.
``orch.failover`` and ``orch.nominal`` run one phase per state. The operator sees a line for each phase, and
the moment when quorum returns.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, cast

from pve_corosync import results
from pve_corosync.api import exit_codes
from pve_corosync.cluster import state_rows
from pve_corosync.diagnosis import verdict
from pve_corosync.findings import Finding, ordered
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.render import progress
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.report import PhaseRow, Report
from pve_corosync.rules import all_rules
from pve_corosync.run import checks, followup_phases, ping
from pve_corosync.run.apply import apply
from pve_corosync.run.backend import MasterBackend, Observation
from pve_corosync.run.forecast import forecast_phases
from pve_corosync.run.layout_run import select_lasting_warnings
from pve_corosync.run.progress_backend import ProgressBackend

#: report keys taken from the failed phase, or else from the last phase.
INHERITED_KEYS = ("cluster", "layout", "skip", "force", "summary", "verdict", "checklist", "done")
#: phases whose failure stops the run. The others are best effort.
ESSENTIAL_PHASES = ("apply", "move_primary")
#: results of a phase that changed nothing, or that ended by gathering the facts.
RESULTS_WITH_FRESH_FACTS = ("already", "reached")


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
    report = _preview_first_phase(request, backend)
    if report["result"] != "test":
        return report
    shown = {row["phase"] for row in report["phases"]}
    later = {name: text for name, text in forecast_phases(request, backend).items() if name not in shown}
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
        self.request = request
        self.screen = screen
        self.command = command
        self.backend = ProgressBackend(backend, screen)
        self.functions: dict[str, Callable[..., Report]] = {
            "apply": partial(apply, seen=seen, command=command, has_later_phases=True, **journal_fields),
            "move_primary": partial(followup_phases.move_primary, services=False),
            "update_certs": followup_phases.update_certs,
            "reload_services": followup_phases.reload_services,
            "replicate": partial(followup_phases.replicate, timeout=replication_timeout),
            "verify": checks.run_verify_phase,
        }
        #: ``{runner function: its report}``.
        self.reports: dict[str, Report] = {}

    def run_all(self) -> Report:
        """Run the phases in order, and return the report.

        A phase reuses the previous phase's facts if that phase changed nothing after gathering them. The exit
        checklist always gathers its own.
        """
        for function in phases.PHASES:
            if not self._run_phase(function) and function in ESSENTIAL_PHASES:
                break
            self.backend.reuses_facts = self.reports[function]["result"] in RESULTS_WITH_FRESH_FACTS
        return self.report()

    def run_one(self, title: str) -> Report:
        """Run one phase, and return the report so far; ``open`` lists the remaining phases."""
        function = next(function for function, name in phases.PHASES.items() if name == title)
        succeeded = self._run_phase(function)
        remaining = phases.after(function)[1:]
        return self.report(remaining if succeeded or function not in ESSENTIAL_PHASES else ())

    def _run_phase(self, function: str) -> bool:
        """Run one phase; return whether it succeeded."""
        title = phases.PHASES[function]
        request = self.request
        if not self.reports:  # the first line names the target layout
            title = progress.format_first_title(title, request.layout.name, request.skip, request.force)
        self.backend.begin_phase(title)
        try:
            report = self.reports[function] = self.functions[function](request, self.backend)
        except BaseException:
            self.screen.end_line()
            raise
        self.screen.end_phase(report)
        return not report["retcode"]

    def report(self, remaining: Sequence[str] = ()) -> Report:
        """Return the report: the current state of the cluster and the result of each phase.

        :param remaining: the remaining phases; the report has no verdict while any remain.
        """
        if not remaining:
            self.screen.finish()
        backend = self.backend
        rows = list(self.reports.values())
        findings: list[Finding] = []
        for row in rows:
            findings += row["findings"]
        # of duplicate findings, keep the later phase's, which has newer data
        findings = ordered({(item["code"], item["text"]): item for item in findings}.values())
        failed = next((function for function, row in self.reports.items() if row["retcode"]), "")
        decisive = self.reports[failed] if failed else rows[-1]
        report = cast(Report, {key: value for key, value in decisive.items() if key in INHERITED_KEYS})
        observed = backend.observed
        if remaining:
            report["open"] = list(remaining)
        if failed:
            report |= {"failed": phases.PHASES[failed], "again": self.command}
        elif not remaining:
            request = self.request.with_effective_layout(backend.observed)
            observed = ping.add_pings(request, backend, observed)
            report["verdict"] = verdict.of_request(request, observed, findings)
            current = all_rules.check(request.view(observed))
            findings = ordered([*findings, *select_lasting_warnings(rows[0], current)])
            if down := state_rows.list_down_networks(request.view(observed)):
                backend.write_journal("networks down", down=down)
        seconds = {"total": self.screen.elapsed()}
        if backend.quorum_after_s:
            seconds["quorum"] = backend.quorum_after_s
        summaries = [_summarize_phase(function, row) for function, row in self.reports.items()]
        result = results.combine_phases([(row["phase"], row["result"]) for row in summaries])
        return report | {
            "jid": backend.jid,
            "phases": summaries,
            "result": "failed" if result == "not true" else result,  # only verify returns "not true"
            "retcode": exit_codes.FAILED if failed else exit_codes.OK,
            "findings": findings,
            "state": state_rows.list_node_states(backend.observed),
            "matrix": state_rows.build_link_matrix(backend.observed),
            "networks": state_rows.list_network_states(observed.toward(self.request.layout)),
            "seconds": seconds,
        }


def _summarize_phase(function: str, report: Report) -> PhaseRow:
    phase = phases.PHASES[function]
    changed = report.get("done", []) if results.may_have_changed(report["result"], phase) else []
    return {
        "phase": phase,
        "result": report["result"],
        "summary": report["summary"],
        "seconds": (report.get("seconds") or {}).get("total"),
        "retcode": report["retcode"],
        "changed": [row["text"] for row in changed if row["ok"] and row.get("changed", True)],
    }
