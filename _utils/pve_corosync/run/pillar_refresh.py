"""Refreshes the nodes' copies of the pillar from the master, and finds copies that would undo a run.

A node uses its own copy in highstate, in the beacon and in a masterless run. The nodes' copies are also used
when the master's pillar does not compile or is invalid.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import LAST_PILLAR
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
    """Refresh the pillar on the nodes that the run's report lists under ``pillar-differs``.

    The refresh takes seconds, so call this only while the cluster has quorum. The finding stays in the report
    for each node whose pillar still differs.

    :returns: The cluster with new facts, or None if no node needed a refresh.
    """
    nodes = _list_differing(run.report["findings"])
    if not nodes:
        return None
    run.backend.report_progress(format_message("refreshing-pillar", nodes=nodes))
    run.ask(nodes, "saltutil.refresh_pillar", {"wait": True}, TIMEOUT_S)
    # Gather the facts again. That also makes each node save its refreshed pillar to disk.
    observed, latest = run.backend.gather()
    run.report["findings"] = [item for item in run.report["findings"] if item["code"] != CODE]
    run.add_findings(*(item for item in latest if item["code"] == CODE))
    return observed


def preview_refresh(
    request: Request, backend: MasterBackend, observed: Cluster, findings: list[Finding]
) -> list[Finding]:
    """Return the findings as a dry run shows them: what :func:`check_before_change` would find.

    No pillar is refreshed. If a node's pillar would undo the run even after a refresh, and the run is not
    urgent, that error replaces ``pillar-differs``. Otherwise ``pillar-differs`` is reworded for a dry run.
    """
    if (conflict := predict_conflict(request, backend, findings)) and can_wait(request, backend, observed):
        return [*conflict, *(item for item in findings if item["code"] != CODE)]
    return [found(CODE, "preview", **item["data"]) if item["code"] == CODE else item for item in findings]


def predict_conflict(request: Request, backend: MasterBackend, findings: list[Finding]) -> list[Finding]:
    """Return an error if the pillar of some nodes would undo the run even after a refresh.

    This predicts :func:`find_conflict` without a refresh. The master compiles the pillar of each node that
    ``findings`` lists under ``pillar-differs``.
    """
    return check_copies(request, {name: backend.compile_pillar(name) for name in _list_differing(findings)})


def check_before_change(run: Run, observed: Cluster) -> list[Finding]:
    """Before a layout change, return errors for the nodes whose own copy of the pillar would undo it.

    The copies are refreshed first (:func:`find_conflict`). An urgent change skips the check.
    """
    is_due = _list_differing(run.report["findings"]) and can_wait(run.request, run.backend, observed)
    return find_conflict(run) if is_due else []


def can_wait(request: Request, backend: RunBackend, observed: Cluster) -> bool:
    """Return whether a run can wait for the pillar to be corrected, because it is not urgent.

    Missing measurements of the networks are taken first, since they may reveal an outage.
    """
    if is_urgent(request, observed):
        return False
    measured = complete_facts(request, backend, observed)
    return not is_urgent(request, measured)


def find_conflict(run: Run) -> list[Finding]:
    """Refresh the nodes' pillars that differ from the run's; return errors for those that would undo the run.

    Such a node's next highstate would revert the change. A node whose differing pillar cannot be read gets an
    error too.
    """
    observed = refresh_pillars(run)
    differing = _list_differing(run.report["findings"])
    nodes = [name for name in differing if observed and observed.answered[name].pillar]
    answers, errors = run.ask(nodes, "corosync.fleet_facts", {"brief": True}, form=LAST_PILLAR)
    copies = {name: answer["pillar"] for name, answer in answers.items()}
    unknown = []
    for name, error in errors.items():
        words = {"node": name, "why": error, "minion": run.request.minions[name]}
        unknown.append(found("pillar-conflict", "unknown", words=words, nodes=[name], keys=[]))
    if conflict := check_copies(run.request, copies) + unknown:
        run.report["findings"] = [item for item in run.report["findings"] if item["code"] != CODE]
    return conflict


def _list_differing(findings: list[Finding]) -> list[str]:
    return [name for item in findings if item["code"] == CODE for name in item["data"]["nodes"]]
