"""The run by which the watch rejoins a node that one of its failovers has skipped.

The node does the work, as for ``salt NODE corosync.apply rejoin=True``. The master waits for the node, and
stops waiting if a network fails between the other nodes.
"""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.findings import found
from pve_corosync.history.journal import REJOIN_PHASE
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.report import Report, normalize_report
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.code_sync import sync_nodes
from pve_corosync.run.outage_monitor import OutageMonitor
from pve_corosync.run.run import Run

#: seconds to wait for the node's run, which queries its peers over SSH before and after it starts Corosync.
TIMEOUT_S = 120
_REPORT = {
    "summary!": response_schemas.text,
    "findings!": [{"severity! text!": response_schemas.text}],
}


def rejoin_node(
    request: Request, backend: MasterBackend, node: str, is_outdated: bool, **about: Any
) -> Report:
    """Have a node rejoin, and return the report.

    :param request: A request for the active layout that skips all nodes without quorum. Its other nodes make
        the test writes that detect an outage.
    :param is_outdated: Whether the node has missed an upgrade. It is then synced first.
    :param about: Extra fields for the first line of the journal.
    """
    run = Run(request, backend)
    with run.recorded(phase=REJOIN_PHASE, **about), OutageMonitor(request, backend).watching():
        if is_outdated:
            sync_nodes(backend, [node])
        answers = backend.call_nodes([node], "corosync.apply", {"rejoin": True}, TIMEOUT_S)
        if node in backend.gather()[0].with_quorum:
            run.result = run.ends("done", format_message("watch/rejoined", node=node))
        else:
            failure = found("watch-refused", "rejoin", words={"node": node, "why": _explain(node, answers)})
            run.result = run.ends("failed", failure["text"], failure)
    return normalize_report(run.report)


def _explain(node: str, answers: dict[str, dict]) -> str:
    """Return why the rejoin has failed, from the node's report or else from Salt's error."""
    report = response_schemas.checked(answers.get(node, {}).get("return"), _REPORT)[0]
    if not report:
        return phases.values([node], answers)[1].get(node, "")
    reasons = [item["text"] for item in report["findings"] if item["severity"] == "error"]
    return "; ".join(reasons) or report["summary"]
