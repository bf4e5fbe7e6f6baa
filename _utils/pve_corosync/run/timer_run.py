"""The run by which the watch removes or restores the strict ping settings of ``leave_lossy_links``.

The code calls these settings *timers*. The run moves no traffic, so it has no rollback and no later phases.
Each step verifies its own effect.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from pve_corosync.findings import Finding
from pve_corosync.history.journal import TIMERS_PHASE
from pve_corosync.messages import format_message
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.plan import Plan
from pve_corosync.plan.request import Request
from pve_corosync.report import Report, normalize_report
from pve_corosync.results import Result
from pve_corosync.run.backend import Observation, RunBackend
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.planning import plan_request


class TimerRun(LayoutRun):
    """A run that changes only the strict ping settings of links.

    The request's layout comes from ``plan.timer_change``, which reads it from the running cluster. It is used
    in place of the pillar's layout of the same name.
    """

    def __init__(self, request: Request, backend: RunBackend):
        super().__init__(request, backend)
        self.timer_request = replace(request, backup=BackupPolicy.NONE)

    def make_plan(self, findings: Iterable[Finding] = ()) -> Plan:
        on_nodes = [item for item in findings if not item["code"].startswith("pillar-")]
        return plan_request(self.timer_request, self.observed, on_nodes)

    def execute(self, seen: Observation, **about: Any) -> Report:
        """Change the ping settings, and return the report.

        :param seen: A fresh result of ``backend.gather`` to plan from.
        :param about: Extra fields for the first line of the journal.
        """
        with self.recorded(phase=TIMERS_PHASE, **about):
            self.result = self._change_timers(seen)
        return normalize_report(self.report)

    def _change_timers(self, seen: Observation) -> Result:
        plan = self.record_plan(self.refresh_facts(seen))
        if not plan or not plan.complete:
            return "refused"
        if not plan.steps:
            return self.ends("already", format_message("reached-already", version=plan.from_version))
        self.announce(plan)
        self.touched = True
        nodes = self.request.nodes
        try:
            failed = self.stage_plan(plan, nodes) or self.execute_steps(plan, None)
        finally:
            self.give_back(nodes, reached=self._renew_record(plan))
        if failed:
            self.add_findings(*failed, first=True)
            return "failed"
        self.report_older_files(self.request.excluded)
        return self.ends("done", format_message("timers/changed", version=plan.to_version))

    def _renew_record(self, plan: Plan) -> dict[str, Any] | None:
        """Return the nodes' layout record, updated to the ``config_version`` that this run has reached.

        The result is None if no step has succeeded, or if the nodes have no record for the version from which
        the plan started.
        """
        record = self.before.find_newest_note(self.request.config.cluster_name)
        versions = [row.step.version for row in self.rounds if not row.failed]
        if not record or not versions or record.version != plan.from_version:
            return None
        return replace(record, version=versions[-1]).to_dict()
