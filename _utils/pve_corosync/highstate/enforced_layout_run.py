"""The run that highstate makes from one node."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from pve_corosync.findings import Finding
from pve_corosync.highstate.enforced_layout import check_record, select_enforced_layout
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.masterless.node_run import NodeRun
from pve_corosync.plan.plan import Plan
from pve_corosync.run.backend import NodeBackend


class HighstateRun(NodeRun):
    """A run on one node to the layout that highstate enforces.

    :param home: see :func:`.enforced_layout.select_enforced_layout`.
    :param options: those of :class:`NodeRun`.
    """

    def __init__(self, request: NodeRequest, backend: NodeBackend, home: bool = False, **options: Any):
        super().__init__(request, backend, **options)
        self.home = home
        self.rejoin_only = False

    def stays_out(self) -> bool:
        return self.node_name in self.request.config.skip and not self.local_node.quorate

    def make_plan(self, findings: Iterable[Finding] = ()) -> Plan:
        return super().make_plan([*findings, *check_record(self.request, self.observed, self.home)])

    def select_layout(self) -> None:
        """Select the enforced layout from the latest facts, until the run has changed something."""
        if not self.touched:
            self.request, away = select_enforced_layout(self.request, self.observed, self.home)
            self.wanted = None if away else self.request.named_layout
            self.report["away"] = away
            self.report["layout"] = self.request.layout.name
