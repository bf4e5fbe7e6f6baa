"""The run by which the watch rejoins a node that one of its failovers has skipped.

The node does the work, as for ``salt NODE corosync.apply rejoin=True``. The master waits for the node, and
stops waiting if a network fails between the other nodes.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.findings import found
from pve_corosync.history.journal import REJOIN_PHASE
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.report import Report, normalize_report
from pve_corosync.results import Result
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


class RejoinRun(Run):
    """The rejoin of one node.

    :param request: A request for the active layout that skips all nodes without quorum.
    :param node: The node to rejoin.
    :param is_outdated: Whether the node has missed an upgrade. It is then synced first.
    """

    does = "apply"
    backend: MasterBackend

    def __init__(self, request: Request, backend: MasterBackend, node: str, is_outdated: bool):
        super().__init__(request, backend)
        self.node = node
        self.is_outdated = is_outdated

    def execute(self, members: Collection[str], **about: Any) -> Report:
        """Have the node rejoin, and return the report.

        :param members: The nodes that have quorum. They make the test writes that detect an outage.
        :param about: Extra fields for the first line of the journal.
        """
        monitor = OutageMonitor(self.request, self.backend, members)
        with self.recorded(phase=REJOIN_PHASE, **about), monitor.watching():
            self.result = self._rejoin()
        return normalize_report(self.report)

    def _rejoin(self) -> Result:
        if self.is_outdated:
            sync_nodes(self.backend, [self.node])
        answers = self.backend.call_nodes([self.node], "corosync.apply", {"rejoin": True}, TIMEOUT_S)
        if self.node in self.backend.gather()[0].with_quorum:
            return self.ends("done", format_message("watch/rejoined", node=self.node))
        failure = found("watch-refused", "rejoin", words={"node": self.node, "why": self._explain(answers)})
        return self.ends("failed", failure["text"], failure)

    def _explain(self, answers: dict[str, dict]) -> str:
        """Return why the rejoin has failed, from the node's report or else from Salt's error."""
        report = response_schemas.checked(answers.get(self.node, {}).get("return"), _REPORT)[0]
        if not report:
            return phases.values([self.node], answers)[1].get(self.node, "")
        reasons = [item["text"] for item in report["findings"] if item["severity"] == "error"]
        return "; ".join(reasons) or report["summary"]
