"""Procedures on cluster members, such as a rebuild: sequential calls that stop at the first failure."""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.layout_record import WATCH
from pve_corosync.cluster.layouts.pinned_layout import find_pin
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.findings import Finding, found
from pve_corosync.history import journal
from pve_corosync.messages import format_message
from pve_corosync.plan.broken_pillar import list_pillar_errors
from pve_corosync.plan.plan import Step
from pve_corosync.plan.request import Request
from pve_corosync.plan.writer import choose_writer
from pve_corosync.report import ChecklistItem, DoneRow, Report, normalize_report
from pve_corosync.results import Result
from pve_corosync.rules.pillar_match import check_cluster
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.checks import add_exit_facts
from pve_corosync.run.leftovers import await_leftovers
from pve_corosync.run.pillar_refresh import find_conflict, predict_conflict
from pve_corosync.run.planning import select_active_layout
from pve_corosync.run.run import Displaced, Run, texts_by_node
from pve_corosync.verification import checklist
from pve_corosync.verification.acceptance import check_layout

#: the default timeout of a call to a node, in seconds. It is long enough for the restart of a service.
WAIT = 100


class Stopped(Exception):
    """A procedure cannot continue; the message says where and why.

    :param command: The command that the operator should run next; "" if that is the command that stopped.
    """

    def __init__(self, text: str, command: str = ""):
        super().__init__(text)
        self.command = command


class ProcedureRefused(Exception):
    """A procedure refuses to start. The reasons are already among the findings of its report."""


class Procedure(Run):
    """One run of a procedure, such as a reboot or a rebuild.

    :param does: The name of the runner function.
    :param node: The nodes that the operator named, separated by commas.
    """

    backend: MasterBackend

    def __init__(self, does: str, request: Request, backend: MasterBackend, node: str = ""):
        self.does = does
        self.node = node
        self.last_seen = Cluster()  #: the latest result of :meth:`observe_cluster`
        super().__init__(request, backend)
        if node:
            self.report["node"] = node

    def report_stop(self, error: Stopped | Displaced) -> Result:
        """Return the result of a procedure that stopped halfway."""
        params = {"error": error, "again": commands.command(self.does, self.node)}
        code = f"{self.does}-failed"
        if isinstance(error, Displaced):
            remedy = format_message("resume-displaced", again=params["again"])
            finding = found(code, remedy=remedy, node=self.node, words=params)
        else:
            finding = found(code, command=error.command, node=self.node, words=params)
        self.add_findings(finding, first=True)
        return self.ends("failed", format_message("stopped-after", count=self.acts))

    def refuse_on(self, findings: Sequence[Finding]) -> None:
        """Add findings to the report, and raise :class:`ProcedureRefused` if any is an unforced error."""
        if self.refused(findings):
            raise ProcedureRefused

    def observe_cluster(self) -> Cluster:
        """Return the observed cluster, including the nodes' network configuration, which is slow to read.

        Procedures need that configuration to know which addresses a node will have after its next boot.
        """
        self.last_seen = self.backend.gather_unlocked()[0]
        return self.last_seen

    def observe_active_layout(self) -> Cluster:
        """Return the observed cluster, and adapt ``self.request`` to it.

        The request then has the active layout, and omits the pillar's nodes that have not joined the cluster.
        """
        cluster = self.observe_cluster()
        request = select_active_layout(self.request, cluster)
        # If the watch has made the last failover, do not count it as a difference that the links run with
        # other Corosync options than the layout has. The watch sets the layout's options itself once all
        # nodes are back.
        pin = find_pin(request.config, cluster)
        request = replace(request, keeps_links=bool(pin and pin.by == WATCH))
        self.request = request.with_effective_layout(cluster)
        return cluster

    def take_over_dead_runs(self, test: bool, applies_pillar: bool = True, outsider: str = "") -> Cluster:
        """Return the observed cluster, after waiting for the work of stopped runs and taking their locks.

        :param test: Whether this is a test run, which neither waits nor takes locks.
        :param applies_pillar: Whether the procedure changes the cluster according to the pillar. If so, it
            stops if a node has a conflicting pillar, because that node's highstate would undo the change.
        :param outsider: A node that joins or leaves, and may therefore belong to another cluster.
        :raises ProcedureRefused: A node other than ``outsider`` belongs to another cluster.
        :raises Stopped: A node has a conflicting pillar, or did not release its lock.
        """
        if not test:
            await_leftovers(self.backend, self.request.nodes, self.backend.read_leftovers())
        # If nobody holds the cluster's lock, gather_unlocked() already omits the nodes' locks of dead runs,
        # and reports them as ``run-dead``. Otherwise drop_dead_locks() below omits them.
        observed, findings = self.backend.gather_unlocked()
        self.refuse_on(check_cluster(self.request.view(observed.without([outsider]))))
        cluster, held, dead = drop_dead_locks(observed, self.backend.finished_runs)
        self.report["layout"] = select_active_layout(self.request, cluster).layout.name
        self.add_findings(*dead, *(item for item in findings if item["code"] == "run-dead"))
        if applies_pillar and cluster.with_quorum:
            self.add_findings(*(item for item in findings if item["code"] == "pillar-differs"))
            conflict = predict_conflict(self.request, self.backend, findings) if test else find_conflict(self)
            if self.refused(conflict):
                stop_on_findings(conflict)
        if not held or test:
            return cluster
        stop_on_findings(self.take_over(held))
        return self.observe_cluster()

    def choose_other_node(self, node: str, seen: Cluster | None = None) -> str:
        """Return another node on which to run commands about ``node``, which itself may be offline.

        If there is no other node, return ``node``.

        :param seen: The facts to go by; by default new ones. A remedy passes ``last_seen``, because a
            failover can cut a new look short, and the report would then lack that remedy.
        """
        others = [name for name in self.request.nodes if name != node]
        return choose_writer(others or [node], seen or self.observe_cluster())

    def note_act(self, row: DoneRow) -> None:
        self.backend.write_journal(row["text"], tag=self.does, **row)

    def record_act(self, node: str, text: str, started: float, problem: str = "") -> None:
        """Add an action on one node to the report and the journal. It has failed if there is a problem."""
        self.note_act(self.add_row(text, [node], {node: problem} if problem else {}, started))

    def query_nodes(self, nodes: Sequence[str], function: str, kwarg: dict | None = None) -> dict:
        """Call a function on nodes at once, and return ``{node: value}``."""
        return _require_success(self.ask(nodes, function, kwarg, WAIT))

    def query_node(self, node: str, function: str, kwarg: dict | None = None) -> Any:
        """Call a function on one node, and return its result."""
        return self.query_nodes([node], function, kwarg)[node]

    def run_on_nodes(self, nodes: Sequence[str], text: str, function: str, *args: Any) -> None:
        """Call a function on several nodes at once, and add a report row; do nothing without nodes."""
        if nodes:
            _require_success(self.do(text, nodes, function, *args))

    def run_on_node(
        self, node: str, text: str, function: str, kwarg: dict | None = None, wait: float = WAIT
    ) -> Any:
        """Call a function on one node, add the row ``text`` to the report, and return the call's result."""
        return _require_success(self.do(text, [node], function, kwarg, wait, progress=text))[node]

    def wait_for(self, node: str, text: str, seconds: float, missing: Callable[[], str]) -> str:
        """Poll ``missing`` until it returns "" or the time is up, and return its last result.

        The wait becomes one row of the report, titled ``text``.
        """
        started = self.backend.elapsed()
        pending = self.until(seconds, missing, lambda pending: not pending)
        self.record_act(node, text, started, pending)
        return pending

    def run_exit_checklist(self) -> tuple[Cluster, list[ChecklistItem], list[Finding]]:
        """Return the cluster, the exit checklist and the warnings for the active layout.

        The checks that need SSH run only if the link checks pass.
        """
        cluster = self.observe_active_layout()
        items, accepted = check_layout(self.request.view(cluster))
        if not checklist.passed(items):
            return cluster, items, accepted
        cluster = add_exit_facts(self.request, self.backend, cluster)
        return cluster, *check_layout(self.request.view(cluster), full=True)

    def execute_steps(self, steps: list[Step], nodes: list[str], writer: str) -> None:
        """Have the nodes validate the files of the steps, and then execute the steps.

        :param writer: The node that writes corosync.conf in ``/etc/pve``.
        """
        if not steps:
            return
        try:
            stop_on_findings(self.stage(steps, nodes)[1])
            for step in steps:
                started = self.backend.elapsed()
                progress = format_message("step-of-procedure", act=step.act, text=step.text)
                self.backend.report_progress(progress)
                failed = self.step(step, writer, "", nodes)[1]
                self.add_row(step.text, nodes, texts_by_node(failed), started)
                stop_on_findings(failed)
        finally:
            self.give_back(nodes)


def procedure(reports_disarmed_ha: bool = False) -> Callable[[Callable[..., Result]], Callable[..., Report]]:
    """Return a decorator that turns a function into a procedure with a journal and a report.

    Write the function as ``work(run: Procedure, *nodes, **options) -> Result``. Call it as ``work(request,
    backend, *nodes, **options)``, which returns the report. With the option ``test``, the function must only
    report what it would do.

    :param reports_disarmed_ha: Whether a failed procedure also reports that a dead run has left HA disarmed;
        see :class:`Run`.
    """

    def decorate(function: Callable[..., Result]) -> Callable[..., Report]:
        @functools.wraps(function)
        def run_procedure(request: Request, backend: MasterBackend, *nodes: str, **options: Any) -> Report:
            run = Procedure(function.__name__, request, backend, ",".join(nodes))
            run.tells_released = reports_disarmed_ha
            journal_fields = {run.does: run.node} if nodes else {"phase": journal.DEVICE_PHASE}
            with run.recorded(**journal_fields, test=bool(options.get("test"))):
                run.add_findings(*list_claims(backend))
                try:
                    run.refuse_on(list_pillar_errors(backend.findings))
                    run.result = function(run, *nodes, **options)
                except ProcedureRefused:
                    run.result = "refused"
                except (Stopped, Displaced) as exc:
                    run.result = run.report_stop(exc)
            return normalize_report(run.report)

        return run_procedure

    return decorate


def list_claims(backend: MasterBackend) -> list[Finding]:
    """Return the ``cluster-claimed`` findings: minions' pillars list different nodes for this cluster.

    Two clusters under this master may then have the same name, and the operator may mean the other cluster.
    """
    return [item for item in backend.findings if item["code"] == "cluster-claimed"]


def stop_on_findings(findings: Sequence[Finding]) -> None:
    if findings:
        raise Stopped("; ".join(item["text"] for item in findings))


def _require_success(answers: tuple[dict, dict]) -> dict:
    responses, failures = answers
    for name, value in responses.items():
        if not isinstance(value, (dict, bool)):
            failures[name] = format_message("no-answer", value=value)
    if failures:
        raise Stopped("; ".join(f"{name}: {text}" for name, text in failures.items()))
    return responses
