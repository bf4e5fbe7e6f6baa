"""Bringing the nodes' pillar up to date from the master, and comparing the two.

A node goes by its own copy in highstate, in the beacon, without a master, and when the master's pillar does
not compile or is invalid.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import LAST_PILLAR, checked
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.plan.broken_pillar import check_copies, is_urgent
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import MasterBackend, RunBackend
from pve_corosync.run.run import Run
from pve_corosync.run.survey import complete_facts

CODE = "pillar-differs"
#: seconds for the master to compile the pillars of all nodes.
TIMEOUT_S = 20.0


def refresh_pillars(run: Run) -> Cluster | None:
    """Refresh the nodes that the run's report lists with another pillar; return the cluster if there are any.

    It takes seconds, so call it only while the cluster has quorum. A node that fails keeps its finding.
    """
    nodes = _list_differing(run.report["findings"])
    if not nodes:
        return None
    run.backend.report_progress(format_message("refreshing-pillar", nodes=nodes))
    run.ask(nodes, "saltutil.refresh_pillar", {"wait": True}, TIMEOUT_S)
    observed, latest = run.backend.gather()  # a node saves its pillar to disk when it reports its facts
    run.report["findings"] = [item for item in run.report["findings"] if item["code"] != CODE]
    run.add_findings(*(item for item in latest if item["code"] == CODE))
    return observed


def preview_refresh(
    request: Request, backend: MasterBackend, observed: Cluster, findings: list[Finding]
) -> list[Finding]:
    """Return the findings for a preview of :func:`check_before_change`, which refreshes nothing."""
    if (conflict := predict_conflict(request, backend, findings)) and can_wait(request, backend, observed):
        return [*conflict, *(item for item in findings if item["code"] != CODE)]
    return [found(CODE, "preview", **item["data"]) if item["code"] == CODE else item for item in findings]


def predict_conflict(request: Request, backend: MasterBackend, findings: list[Finding]) -> list[Finding]:
    """Return what :func:`find_conflict` would, from the pillars that the master compiles for the nodes."""
    return check_copies(request, {name: backend.compile_pillar(name) for name in _list_differing(findings)})


def check_before_change(run: Run, observed: Cluster) -> list[Finding]:
    """Return :func:`find_conflict` for a change of the layout, unless that cannot wait."""
    is_due = _list_differing(run.report["findings"]) and can_wait(run.request, run.backend, observed)
    return find_conflict(run) if is_due else []


def can_wait(request: Request, backend: RunBackend, observed: Cluster) -> bool:
    """Return whether a run can wait for the pillar to be corrected, by all that the nodes can measure."""
    return not (
        is_urgent(request, observed) or is_urgent(request, complete_facts(request, backend, observed))
    )


def find_conflict(run: Run) -> list[Finding]:
    """Refresh the nodes, and return the error on those whose pillar would still undo the run, or may."""
    observed = refresh_pillars(run)
    differing = _list_differing(run.report["findings"])
    nodes = [name for name in differing if observed and observed.answered[name].pillar]
    answers, errors = run.ask(nodes, "corosync.fleet_facts", {"brief": True}) if nodes else ({}, {})
    copies, unknown = {}, []
    for name in nodes:
        answer, error = checked(answers.get(name), LAST_PILLAR)
        if answer:
            copies[name] = answer["pillar"]
        else:
            words = {"node": name, "why": errors.get(name, error), "minion": run.request.minions[name]}
            unknown.append(found("pillar-conflict", "unknown", words=words, nodes=[name], keys=[]))
    if conflict := check_copies(run.request, copies) + unknown:
        run.report["findings"] = [item for item in run.report["findings"] if item["code"] != CODE]
    return conflict


def _list_differing(findings: list[Finding]) -> list[str]:
    return [name for item in findings if item["code"] == CODE for name in item["data"]["nodes"]]
