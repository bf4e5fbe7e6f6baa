"""Link changes outside a failover: ``corosync.apply``, and the removal of the backup link.

``corosync.move_primary`` removes the backup link once it has moved the node names.
"""

from __future__ import annotations

from typing import Any, cast

from pve_corosync.api import exit_codes
from pve_corosync.cluster.layouts.backup_link import find_backup_links
from pve_corosync.diagnosis import verdict
from pve_corosync.findings import Finding, ordered
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.render import progress
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.report import Report
from pve_corosync.results import Result
from pve_corosync.rules import all_rules
from pve_corosync.run import write_guards
from pve_corosync.run.apply import LAST, apply
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.fact_cache import FactCache
from pve_corosync.run.failover_report import describe_cluster
from pve_corosync.run.layout_run import select_lasting_warnings
from pve_corosync.run.progress_backend import ProgressBackend
from pve_corosync.run.survey import complete_facts

#: the report keys that say why a run has failed, and what to do. If the removal of the backup link fails,
#: they are copied from its report to that of ``corosync.move_primary``.
FAILURE_KEYS = ("retcode", "findings", "verdict", "back", "next")


def change_links(
    request: Request, backend: MasterBackend, screen: ProgressScreen, **arguments: Any
) -> Report:
    """Change the links to those of the request's layout, show the progress, and return the report.

    The report of a successful run includes the cluster's new state.

    :param arguments: Further keyword arguments for :func:`.apply.apply`.
    """
    progress_backend = ProgressBackend(backend, screen)
    facts = FactCache(progress_backend)
    title = progress.format_first_title(
        phases.PHASES["apply"], request.layout.name, request.skip, request.force
    )
    progress_backend.begin_phase(title)
    report = progress_backend.end_phase(apply(request, facts, **arguments))
    screen.finish()
    if report["retcode"]:
        return report
    request = request.with_effective_layout(facts.observed)
    observed = complete_facts(request, facts, facts.observed)
    lasting = select_lasting_warnings(report, all_rules.check(request.view(observed)))
    report |= describe_cluster(request, observed)
    return report | {
        "verdict": verdict.of_request(request, observed, report["findings"]),
        "findings": ordered([*report["findings"], *lasting]),
    }


def add_waiting_edit(report: Report, error: Finding | None) -> Report:
    """Return the report, failed with the error on an edit that must wait, unless it has failed already."""
    if not error or report["retcode"]:
        return report
    result: Result = "refused" if report["result"] == "test" else "failed"
    failure: Report = {
        "result": result,
        "retcode": exit_codes.FAILED,
        "summary": format_message("edit-stays"),
    }
    return report | failure | {"findings": [error, *report["findings"]]}


def remove_backup_link(request: Request, backend: MasterBackend, names: Report) -> Report:
    """Remove the backup link once the node names have moved; return the move's report with that step added.

    If the removal fails, the returned report is a failed one, with the findings of the removal.

    The report is returned unchanged if there is no backup link, or if a node still uses its old address.

    :param names: The report of a successful ``move_primary``.
    """
    seen = backend.gather()
    observed = seen[0]
    if not find_backup_links(observed, request.layout) or phases.movers(request.view(observed)):
        return names
    removal = apply(request, backend, f"{backend.jid}{LAST}", seen=seen, phase=phases.BACKUP_LINK)
    names = names | {"done": [*names["done"], *removal["done"]]}
    if not removal["retcode"]:
        write_guards.release_guards(backend, observed)
        summary = f"{names['summary']}; {format_message('backup-link/removed')}"
        return names | {"result": "done", "summary": summary}
    failure = cast(Report, {key: value for key, value in removal.items() if key in FAILURE_KEYS})
    return names | failure | {"result": "failed", "summary": format_message("backup-link/failed")}
