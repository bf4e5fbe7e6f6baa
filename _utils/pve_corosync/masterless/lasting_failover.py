"""The run of a typed ``corosync.apply`` that names no layout. As on the master, it undoes no failover."""

from __future__ import annotations

from typing import Any

from pve_corosync.findings import Finding
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.masterless.node_run import NodeRun
from pve_corosync.report import Report
from pve_corosync.run.backend import NodeBackend
from pve_corosync.run.link_change import add_waiting_edit
from pve_corosync.run.phase_layout import select_link_layout


class FailoverKeepingRun(NodeRun):
    """A run to the layout of a failover while that lasts, and else to the pillar's."""

    def __init__(self, request: NodeRequest, backend: NodeBackend, **options: Any):
        super().__init__(request, backend, **options)
        #: the request for the pillar's layout. A failback may end while this run waits for the lock.
        self.typed = self.request
        #: the error on an edit of the pillar that must wait for the failback.
        self.waiting: Finding | None = None

    def select_layout(self) -> None:
        if not self.touched:
            self.request, self.waiting = select_link_layout(self.typed, self.observed)
            self.report["layout"] = self.request.layout.name
        super().select_layout()

    def final_report(self) -> Report:
        return add_waiting_edit(super().final_report(), self.waiting)
