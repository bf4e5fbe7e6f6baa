"""The run that highstate makes from one node."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from pve_corosync.cluster.layouts.layout_record import HIGHSTATE, LayoutRecord
from pve_corosync.cluster.layouts.pinned_layout import build_record, find_pin
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.diagnosis import verdict
from pve_corosync.findings import Finding, found
from pve_corosync.highstate.enforced_layout import check_record, select_enforced_layout
from pve_corosync.history.journal import SSH_REFUSED
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.masterless.node_run import NodeRun
from pve_corosync.plan.plan import Plan
from pve_corosync.report import Report, has_failed_midway
from pve_corosync.rules import all_rules
from pve_corosync.rules.nodes import members
from pve_corosync.run import logins
from pve_corosync.run.backend import NodeBackend
from pve_corosync.run.request_commands import format_master_command
from pve_corosync.run.survey import complete_facts
from pve_corosync.verification.ssh_refusal import can_earn_ban


class HighstateRun(NodeRun):
    """A run on one node to the layout that highstate enforces.

    :param home: Fail back; see :func:`.enforced_layout.select_enforced_layout`.
    :param options: The arguments of :class:`NodeRun`.
    """

    def __init__(self, request: NodeRequest, backend: NodeBackend, home: bool = False, **options: Any):
        super().__init__(request, backend, **options)
        self.by = HIGHSTATE
        self.home = home
        self.rejoin_only = False
        #: the layout record of the failover that this run ends because of ``failback: auto``; None if the run
        #: is no such failback.
        self.pin: LayoutRecord | None = None
        #: this node's ``config_version`` at the first check of such a failback; 0 until then.
        self.first_version = 0

    def stays_out(self) -> bool:
        return self.node_name in self.request.config.skip and not self.local_node.quorate

    def make_plan(self, findings: Iterable[Finding] = ()) -> Plan:
        return super().make_plan([*findings, *check_record(self.request, self.observed, self.home)])

    def select_layout(self) -> None:
        """Choose from the latest facts between keeping a failover's layout and the configured layout.

        The choice becomes the layout of the run's request. Do nothing once the run has changed something.
        """
        if not self.touched:
            if self.home and self.request.config.failback == "auto":
                self.pin = find_pin(self.request.config, self.observed)
                self.first_version = self.first_version or self.local_node.version
                if self.pin and self.local_node.version != self.first_version:
                    # The ``config_version`` has changed since the first check, but the failover is still
                    # active: another node has tried the failback and rolled it back. Do not try it again.
                    self.home, self.pin = False, None
            self.request, away = select_enforced_layout(
                self.request, self.observed, self.home, takes_edits=not self.degraded
            )
            self.request = self.request.with_effective_layout(self.observed)
            self.wanted = None if away else self.request.named_layout
            self.report["away"] = away
            self.report["layout"] = self.request.layout.name

    def stage_plan(self, plan: Plan, nodes: Sequence[str], rollback: dict | None = None) -> list[Finding]:
        """Stage a plan. Before an automatic failback, first record that failback as failed.

        The count ``relapses`` lengthens the wait before the next failback. It is raised in advance, because
        the run may be killed before it can record a failure.
        """
        if self.pin:
            attempted = self.pin.to_dict() | {"relapses": (self.pin.relapses or 0) + 1}
            self.give_back([self.node_name], reached=attempted)
        failed = super().stage_plan(plan, nodes, rollback)
        # The layout record's count of failed failbacks (``relapses``) was raised above. If the nodes could
        # not be prepared, the repaired network was never tried, so write the old count back.
        if self.pin and failed:
            self.give_back([self.node_name], reached=self.pin.to_dict())
        return failed

    def build_record(self, version: int, wanted: str | None = None) -> dict[str, Any]:
        self.previous_record = self.pin or self.previous_record
        return super().build_record(version, wanted)

    def check_logins(self) -> list[Finding]:
        """Test SSH before a move of the names, but leave the move to the operator once SSH has refused it.

        Highstate may run on a schedule, and each further login could earn a ban. The refusal is kept in the
        layout record, until a failover, a failback or ``corosync.apply`` replaces that. A cluster without a
        record gets one for the layout that it runs; if it runs none, there is nothing true to record.
        """
        if check_record(self.request, self.observed, self.home):
            return []  # the plan refuses the run, and the unreadable record must not be replaced
        config = self.request.config
        position = locate(self.observed, config.layouts)
        record = position.record.to_dict() if position.record else {}
        network = self.request.layout.primary
        if record.get("refused") == network and logins.needs_test(self, self.observed):
            address = self.request.layout.primary_addresses[self.node_name]
            words = {"network": network, "command": format_master_command(self.request)}
            return [found(SSH_REFUSED, "given-up", node=self.node_name, address=address, words=words)]
        refusals = super().check_logins()
        if not can_earn_ban(refusals):
            return refusals
        if not record and position.active:
            running = position.current
            record = build_record(config, running, self.local_node.version, self.by, self.jid, None, running)
        if record:
            self.give_back([self.node_name], reached=record | {"refused": network})
        return refusals

    def _report_missing_members(self) -> None:
        """Warn of nodes that are in the pillar but not in the cluster, as after ``pvecm delnode``."""
        configured = self.request.config.get_layout(self.request.layout.name)
        missing = configured.nodes.keys() - self.request.layout.nodes.keys() - {*self.request.skip}
        for item in members(self.observed.toward(configured, self.request.skip)):
            if item["data"]["node"] in missing:
                self.add_findings(item | {"severity": "warning"})

    def _report_warnings(self) -> None:
        """Check the rules again after a change, and add their warnings: the plan's warnings are outdated."""
        findings = all_rules.check(self.request.view(self.observed))
        self.add_findings(*(item for item in findings if item["severity"] == "warning"))

    def final_report(self) -> Report:
        """Return the report. If a change failed midway and status finds a fault, add status's verdict.

        The verdict's command is for the master, because the operator reads the state's result there.

        No verdict is added if the state has the argument ``degraded=True``, or runs over salt-ssh.
        """
        self._report_missing_members()
        if self.result == "reached" and not self.joined:
            self._report_warnings()
        report = super().final_report()
        if has_failed_midway(report) and not self.degraded and not self.request.console.over_ssh:
            measured = complete_facts(self.request, self.backend, self.observed)
            verdict.attach_fault(report, self.request, measured)
        return report
