"""The report of a failover or failback, built from the outcomes of its phases. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from pve_corosync import results
from pve_corosync.api import exit_codes
from pve_corosync.cluster import state_rows
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.corrected_layouts import correct_layout
from pve_corosync.diagnosis import verdict
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import Diagnosis, diagnose_request
from pve_corosync.findings import ordered
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.report import DoneRow, PastRun, PhaseRow, Report
from pve_corosync.rules import all_rules
from pve_corosync.run.failover_phases import CHECKLIST, LINKS, PHASES, PhaseOutcome
from pve_corosync.run.layout_run import select_lasting_warnings
from pve_corosync.run.rollback import describe_rollback

#: the keys that the run's report copies from the first failed phase, or else from the last phase.
INHERITED_KEYS = ("cluster", "layout", "skip", "force", "summary", "verdict", "checklist", "done", "back")


def build_report(outcomes: Sequence[PhaseOutcome], command: str) -> Report:
    """Return the report of a run so far, with its overall result and a row for each phase.

    :param command: The command line that resumes the run.
    """
    reports = merge_outcomes(outcomes)
    rows = [summarize_phase(key, report) for key, report in reports.items()]
    failed = next((key for key, report in reports.items() if report["retcode"]), "")
    decisive = reports[failed or list(reports)[-1]]
    report = cast(Report, {key: value for key, value in decisive.items() if key in INHERITED_KEYS})
    if failed:
        report |= {"failed": phases.PHASES[failed], "again": command}
        # An earlier phase may have failed for a cause that only the exit checklist names.
        if (checked := reports.get(CHECKLIST.key)) and checked["retcode"] and "checklist" in checked:
            report["checklist"] = checked["checklist"]
    # Search all outcomes for changed certificates, because a phase that has run again no longer reports the
    # certificates that it changed the first time.
    for outcome in outcomes:
        if any(outcome.report.get("fingerprints", {}).values()):
            report["fingerprints"] = outcome.report["fingerprints"]
    changed = [row["phase"] for row in rows if row["changed"]]
    if changed and decisive["result"] == "refused":
        # Replace the refused phase's summary, which says that nothing was changed, by one that names the
        # phases that have made changes.
        report["summary"] = format_message("refused-later", phases=changed)
    result = results.combine_phases([(row["phase"], row["result"]) for row in rows])
    findings = [item for report in reports.values() for item in report["findings"]]
    return report | {
        "phases": rows,
        # The result "not true" (the exit checklist has failed) is reserved for corosync.verify, so a failover
        # reports "failed" instead.
        "result": "failed" if result == "not true" else result,
        "retcode": exit_codes.FAILED if failed else exit_codes.OK,
        # of duplicate findings, keep the later phase's, which has newer data
        "findings": ordered({(item["code"], item["text"]): item for item in findings}.values()),
    }


def merge_outcomes(outcomes: Sequence[PhaseOutcome]) -> dict[str, Report]:
    """Return ``{phase key: report}``, with one merged report for each row of the run's report.

    After a switch to another layout, the phases that follow the links run again. If such a phase then has
    nothing to do, its earlier report is kept, because its earlier changes are still in place.
    """
    links: Report = {}
    later: dict[str, Report] = {}
    superseded: dict[str, Report] = {}
    previous = LINKS
    for outcome in outcomes:
        phase = outcome.phase
        report = _add_outage(outcome)
        if phase is LINKS:
            links = _merge_attempts(links, report)
            if not outcome.has_failed:
                superseded |= {key: earlier for key, earlier in later.items() if not earlier["retcode"]}
                later = {}
        elif phase.key == previous.key and PHASES.index(previous) < PHASES.index(phase):
            later[phase.key] = _merge_parts(later[phase.key], report)
        elif report["result"] == "already":
            later[phase.key] = superseded.get(phase.key, report)
        else:
            later[phase.key] = report
        # "reached" means that a phase has changed the links to the layout's. Removing the backup link is such
        # a change too, so the links' row must not then say that there was nothing to do.
        if report["result"] == "reached":
            links = links | {"result": "reached"}
        previous = phase
    # There is no row for the links if an orchestration has left the link change out.
    if not links:
        return later
    return {LINKS.key: links} | later


def _add_outage(outcome: PhaseOutcome) -> Report:
    """Return a phase's report, with a finding added for the outage that made the phase fail.

    Nothing is added if the failed network is the one to which the run is moving (``has_relapsed``), because
    that has a finding of its own.
    """
    report = outcome.report
    if not outcome.outage or outcome.has_relapsed or outcome.outage.finding in report["findings"]:
        return report
    return report | {"findings": ordered([outcome.outage.finding, *report["findings"]])}


def _merge_attempts(first: Report, second: Report) -> Report:
    """Merge the reports of two successive link changes: the second report, with the steps of both."""
    if not first:
        return second
    result = results.combine_attempts(first["result"], second["result"])
    return second | {"result": result, "done": [*first["done"], *second["done"]]}


def _merge_parts(first: Report, second: Report) -> Report:
    """Merge the reports of two phases that share a row: the backup link's removal and the exit checklist."""
    decisive = first if first["retcode"] or second["result"] == "already" else second
    return decisive | {"done": [*first.get("done", ()), *second.get("done", ())]}


def add_rollback(
    failed: Report, undone: Sequence[Report], request: Request, target: RollbackTarget, cause: str
) -> Report:
    """Return the report of a failed phase, updated with the result of the run's rollback.

    :param undone: The reports of the rollback's phases, up to and including the first that failed.
    :param cause: Why the run was rolled back, as text for the operator.
    """
    findings = [item for item in failed["findings"] if item["code"] not in ("went-back", "back-failed")]
    failed = failed | {"result": "failed", "summary": cause, "findings": findings}
    failed.pop("verdict", None)
    decisive = undone[-1] if undone[-1]["retcode"] else undone[0]
    return failed | describe_rollback(request, failed, target, decisive, cause)


def add_verdict(
    report: Report, outcomes: Sequence[PhaseOutcome], request: Request, observed: Cluster, past: list[PastRun]
) -> None:
    """Add the diagnosis of the cluster and the next command to a finished run's report, in place.

    A successful run also gets the warnings from before the run that still apply. For a failed run, the
    diagnosis is added only if repeating the command would not help: either the cluster needs another layout,
    or a serious fault remains after the run was rolled back or was ended by an outage.

    :param past: The latest runs. They show whether the next failover has failed its last test.
    """
    diagnosis = diagnose_request(request, observed, report["findings"], past=past)
    if not report["retcode"] or _needs_other_command(diagnosis, request):
        report["verdict"] = verdict.judge(diagnosis)
    elif "back" in report or outcomes[-1].outage:
        verdict.attach_fault(report, request, observed)
    if not report["retcode"]:
        links = merge_outcomes(outcomes).get(LINKS.key, {})
        lasting = select_lasting_warnings(links, all_rules.check(request.view(observed)))
        report["findings"] = ordered([*report["findings"], *lasting])


def describe_cluster(request: Request, observed: Cluster) -> Report:
    """Return the keys of a report that show the nodes, links and networks."""
    return {
        "state": state_rows.list_node_states(observed),
        "matrix": state_rows.build_link_matrix(observed),
        "networks": state_rows.list_network_states(observed.toward(correct_layout(request.layout, observed))),
    }


def _needs_other_command(diagnosis: Diagnosis, request: Request) -> bool:
    """Return whether an outage remains that a repeat of the run would not end."""
    advice = advise_failover(diagnosis)
    return bool(advice.need) and advice.failover.layout != request.layout.name


def summarize_phase(key: str, report: Report) -> PhaseRow:
    """Return the row of a phase in the report."""
    phase = phases.PHASES[key]
    # The exit checklist only reads, but its row also has the steps that remove the backup link.
    is_writing = key == CHECKLIST.key or results.may_have_changed(report["result"], phase)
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
    """Return the text of a change, with the node's name if the change was made on only one node."""
    if len(row["nodes"]) != 1:
        return row["text"]
    return format_message("change-on-node", text=row["text"], node=next(iter(row["nodes"])))
