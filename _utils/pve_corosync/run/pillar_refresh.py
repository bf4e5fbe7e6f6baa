"""Bringing the nodes' pillar up to date from the master, and comparing the two.

A node goes by its own copy in highstate, in the beacon, without a master, and when the master's pillar does
not compile.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import LAST_PILLAR, checked
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.digest import list_differences
from pve_corosync.plan.broken_pillar import is_urgent
from pve_corosync.run.run import Run
from pve_corosync.run.survey import complete_facts

CODE = "pillar-differs"
#: seconds for the master to compile the pillars of all nodes.
TIMEOUT_S = 20.0
#: how many differing keys a message names.
NAMED_KEYS = 4


def refresh_pillars(run: Run) -> Cluster | None:
    """Refresh the nodes that the run's report lists with another pillar; return the cluster if there are any.

    It takes seconds, so call it only while the cluster has quorum. A node that fails keeps its finding.
    """
    nodes = _list_differing(run)
    if not nodes:
        return None
    run.backend.report_progress(format_message("refreshing-pillar", nodes=nodes))
    run.ask(nodes, "saltutil.refresh_pillar", {"wait": True}, TIMEOUT_S)
    observed, latest = run.backend.gather()  # a node saves its pillar to disk when it reports its facts
    run.report["findings"] = [item for item in run.report["findings"] if item["code"] != CODE]
    run.add_findings(*(item for item in latest if item["code"] == CODE))
    return observed


def announce_refresh(findings: list[Finding]) -> list[Finding]:
    """Return the findings for a preview, which refreshes nothing, and need not ask the operator to."""
    return [found(CODE, "preview", **item["data"]) if item["code"] == CODE else item for item in findings]


def check_before_change(run: Run, observed: Cluster) -> list[Finding]:
    """Return :func:`find_conflict` for a change of the layout, unless that cannot wait."""
    if not _list_differing(run) or is_urgent(run.request, observed):
        return []
    if is_urgent(run.request, complete_facts(run.request, run.backend, observed)):
        return []
    return find_conflict(run)


def find_conflict(run: Run) -> list[Finding]:
    """Refresh the nodes, and return the error on those that still have another pillar than the master.

    A node without any is no conflict: its highstate cannot undo the run.
    """
    observed = refresh_pillars(run)
    nodes = [name for name in _list_differing(run) if observed and observed.answered[name].pillar]
    if not nodes:
        return []
    answers = run.ask(nodes, "corosync.fleet_facts", {"brief": True})[0]
    copies = [checked(answer, LAST_PILLAR)[0] or {} for answer in answers.values()]
    own = run.request.config.raw_pillar
    rows = {row for copy in copies if copy.get("pillar") for row in list_differences(own, copy["pillar"])}
    keys = [format_message(f"pillar-key/{kind}", key=key) for key, kind in sorted(rows)]
    if len(keys) > NAMED_KEYS:
        keys[NAMED_KEYS:] = [format_message("pillar-key/more", count=len(keys) - NAMED_KEYS)]
    run.report["findings"] = [item for item in run.report["findings"] if item["code"] != CODE]
    words = {"how": keys or [format_message("pillar-key/unknown")], "minion": run.request.minions[nodes[0]]}
    return [found("pillar-conflict", words=words, nodes=nodes, keys=sorted({key for key, _kind in rows}))]


def _list_differing(run: Run) -> list[str]:
    return [name for item in run.report["findings"] if item["code"] == CODE for name in item["data"]["nodes"]]
