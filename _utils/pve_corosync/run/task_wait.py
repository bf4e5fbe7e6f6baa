"""Waits for running tasks before the node names move, because that move restarts pve-cluster.

A run waits before its first step (:func:`await_start`), and again before it restarts pve-cluster
(:class:`TaskWait`). *Work* means a node's Proxmox VE tasks and package installations; ``cluster.task_wait``
explains how a restart harms each kind. A network can fail during a wait, so each check gathers fresh facts.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence

from pve_corosync.cluster import response_schemas, task_wait
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.load import can_failback_wait
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.cluster.task_wait import Work
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import Observation, RunBackend
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.run import Run
from pve_corosync.run.survey import Purpose, complete_facts
from pve_corosync.run.write_guards import check_guards

#: seconds between two checks for running tasks in a masterless run, which must start Salt on each peer for
#: every check. The run holds no lock while it waits.
PEERS_POLL_S = 15.0
#: seconds after which a network fault is checked again. Only a fault that is still there ends the wait for
#: running tasks. A package upgrade restarts Corosync, whose links are then down for 2 s.
CONFIRM_S = 3.0


def find_work(request: Request, backend: RunBackend, observed: Cluster) -> Work:
    """Return ``{node: tasks}`` that a move of the node names to the request's layout would break.

    The result is empty if the move cannot wait for tasks, as in an outage.
    """
    if not _may_have_to_wait(request, observed):
        return {}
    observed = complete_facts(request, backend, observed)
    if not _may_have_to_wait(request, observed):
        return {}
    kinds = task_wait.choose_kinds(True, request.force)
    return _select_tasks(_ask_for_tasks(backend, phases.movers(request.view(observed)), kinds), kinds)


def await_start(
    run: LayoutRun, findings: list[Finding], refresh: Callable[[], list[Finding]]
) -> tuple[list[Finding], list[Finding]]:
    """Wait before a planned change until no task runs that the move of the node names would break.

    A run that resumes an earlier change does not wait here, but finishes the links first. A run that will be
    refused anyway does not wait either.

    :param findings: The findings that came with the run's current facts.
    :param refresh: Gathers new facts into the run, and returns their findings.
    :returns: The findings of the latest facts, and a list with an error if tasks have outlasted
        ``task_timeout``.
    """
    begun = run.backend.elapsed()
    text = ""
    while work := _find_work_before_start(run, findings):
        waited_s = run.backend.elapsed() - begun
        if waited_s >= run.settings["task_timeout"]:
            return findings, [task_wait.report_overdue(work, waited_s, is_planned=True)]
        text = _announce_wait(run, work, text)
        run.backend.sleep(PEERS_POLL_S if run.request.console else task_wait.POLL_S)
        findings = refresh()
        if not _may_have_to_wait(run.request, run.observed):
            run.backend.sleep(CONFIRM_S)
            findings = refresh()
    return findings, []


class TaskWait:
    """Waits for running tasks during the phase that moves the node names.

    All waits of the phase together may last as long as the setting ``task_timeout``. A rollback does not
    wait.

    :param check_again: Repeats the phase's initial checks after a wait, and returns the facts and findings.
    """

    def __init__(self, run: Run, observed: Cluster, check_again: Callable[[], Observation]) -> None:
        self.run = run
        self.observed = observed
        self.check_again = check_again
        is_rollback = run.request.is_rollback or observed.is_rolling_back
        #: the kinds of work to wait for; at first those of a planned change. The list shrinks if the move
        #: leaves a failed network. That is checked only once a task turns up, so an idle cluster needs no
        #: extra call.
        self.kinds = [] if is_rollback else task_wait.choose_kinds(True, run.request.force)
        self.waited_s = 0.0

    @property
    def is_planned(self) -> bool:
        return task_wait.MIGRATION in self.kinds

    def await_reported(self, nodes: Sequence[str]) -> bool:
        """Call :meth:`await_tasks` if the facts show a task or a package installation on any node.

        :returns: False if the node names must not move, as when the wait has timed out or a network has
            failed.
        """
        if not any(node.has_work for node in self.observed.answered.values()):
            return True
        return self.await_tasks(nodes)

    def await_tasks(self, nodes: Sequence[str], refused: Mapping[str, object] | None = None) -> bool:
        """Wait until these nodes run no work of the awaited kinds; return False if the move must stop.

        :param refused: ``{node: its tasks}`` if a node has just refused to restart pve-cluster because of
            these tasks. They count as the first check's result, so that repeated refusals also reach the time
            limit.
        """
        run = self.run
        if not self.kinds or not nodes:
            return True
        if refused:
            _tasks, error = response_schemas.checked([*refused.values()], [[response_schemas.AWAITED_TASK]])
            if error:
                # The node has refused to restart pve-cluster, but its list of tasks is malformed. Empty
                # ``kinds``, so that no task holds up the restart any more. Otherwise the node could refuse
                # for ever.
                self.kinds = []
                return True
        begun = run.backend.elapsed()
        text = ""
        problems: list[Finding] = []
        failed_before = self._examine_networks()
        while not problems and (work := self._find_work(nodes, refused)):
            refused = None
            waited_s = self.waited_s + run.backend.elapsed() - begun
            if waited_s >= run.settings["task_timeout"]:
                problems = [task_wait.report_overdue(work, waited_s, self.is_planned)]
                self.kinds = []
                break
            text = _announce_wait(run, work, text)
            problems = self._check_networks(failed_before)
        self.waited_s += run.backend.elapsed() - begun
        if text:
            row = run.add_row(text, nodes, {}, begun)
            row["changed"] = False
            run.note_act(row)
        if text and not errors(problems):
            self.observed, findings = self.check_again()
            problems += errors(findings, run.request.force)
        run.add_findings(*problems)
        return not errors(problems)

    def report_restart(self, result: Mapping[str, object]) -> None:
        """Add one warning for each task that was running while a node restarted pve-cluster.

        A migration also needs ``/etc/pve`` on its target node, where it has no task. So a run that has not
        waited for migrations also warns of all migrations in the facts. A node of an earlier release reports
        no tasks.

        :param result: The node's result of ``pve_node.restart_pve_cluster``.
        """
        if not result.get("changed"):
            return
        upids = response_schemas.checked(result.get("tasks"), [response_schemas.text])[0] or []
        if not self.is_planned:
            upids = [*upids, *task_wait.list_migration_tasks(self.observed)]
        for item in task_wait.report_tasks_at_risk(upids):
            if item not in self.run.report["findings"]:
                self.run.add_findings(item)

    def _find_work(self, nodes: Sequence[str], answers: Mapping[str, object] | None) -> Work:
        return _select_tasks(answers or _ask_for_tasks(self.run.backend, nodes, self.kinds), self.kinds)

    def _check_networks(self, failed_before: Collection[str]) -> list[Finding]:
        """Sleep until the next poll, gather the facts, and return errors for networks that have failed since.

        Only the networks that the node names' move leads to count. A write guard that has fired is an error
        too. If the move does not wait as a planned change does, because it leaves a failed network, only the
        guards are checked.

        :param failed_before: The networks that were already down when the wait began, and are not reported.
        """
        request, backend = self.run.request, self.run.backend
        for pause in (task_wait.POLL_S, CONFIRM_S):
            backend.sleep(pause)
            self.observed = backend.gather()[0]
            relapses = check_guards(request, self.observed)
            if relapses or not self.is_planned:
                return relapses
            cluster = self._measure()
            if not task_wait.leaves_failed_network(cluster):
                if {*task_wait.list_failed_targets(cluster)} <= {*failed_before}:
                    return []
        failed = [name for name in self._examine_networks() if name not in failed_before]
        return [found("network-relapsed", network=name, layout=request.layout.name) for name in failed]

    def _examine_networks(self) -> list[str]:
        """Return the networks that the move of the node names leads to and that are down.

        If a network that the move leaves has failed, the move is urgent from now on. ``kinds`` is then
        reduced, so that the run waits only for the task that starts the guests after a node's boot. Later
        calls then return [].
        """
        if not self.is_planned:
            return []
        cluster = self._measure()
        if task_wait.leaves_failed_network(cluster):
            self.kinds = task_wait.choose_kinds(False, ())
        return task_wait.list_failed_targets(cluster)

    def _measure(self) -> Cluster:
        self.observed = complete_facts(self.run.request, self.run.backend, self.observed)
        return self.run.request.view(self.observed)


def _find_work_before_start(run: LayoutRun, findings: list[Finding]) -> Work:
    record = run.observed.find_newest_note(run.request.config.cluster_name)
    is_resumed = record and record.layout == run.request.layout.name
    if is_resumed or not _may_have_to_wait(run.request, run.observed):
        return {}
    run.observed = complete_facts(run.request, run.backend, run.observed, Purpose.CHANGE, findings)
    work = find_work(run.request, run.backend, run.observed)
    if work and errors(run.make_plan(findings).findings, run.request.force):
        # Do not wait for the tasks, because the plan has errors that will refuse the run anyway.
        return {}
    return work


def _may_have_to_wait(request: Request, observed: Cluster) -> bool:
    """Return whether the request is a planned change that restarts pve-cluster while tasks may be running.

    A masterless run always assumes that there may be tasks, because facts gathered over SSH do not show them.
    """
    is_reported = any(node.has_work for node in observed.answered.values())
    if task_wait.TASKS_RUNNING in request.force or not (is_reported or request.console):
        return False
    cluster = request.view(observed)
    if not phases.movers(cluster) or not all(node.quorate for node in cluster.members.values()):
        return False
    view = view_networks(cluster)
    if can_failback_wait(view):
        return True
    is_urgent = view.is_outage or task_wait.leaves_failed_network(cluster)
    return not is_urgent


def _ask_for_tasks(backend: RunBackend, nodes: Sequence[str], kinds: Sequence[str]) -> dict[str, object]:
    wait = backend.settings["exit_timeout"]
    answers = backend.call_nodes(nodes, "pve_node.awaited_tasks", {"kinds": kinds}, wait)
    return phases.values(list(nodes), answers)[0]


def _select_tasks(answers: Mapping[str, object], kinds: Collection[str]) -> Work:
    """Return ``{node: tasks}`` of these kinds. A node of an earlier release reports fewer kinds, or none."""
    work = {}
    for name, answer in answers.items():
        reported = response_schemas.checked(answer, [response_schemas.AWAITED_TASK])[0]
        if tasks := [task for task in reported or () if task["kind"] in kinds]:
            work[name] = tasks
    return work


def _announce_wait(run: Run, work: Work, shown: str) -> str:
    """Show which tasks the run waits for, and return that text.

    :param shown: The text from the previous call. The same text is not shown twice in a row.
    """
    text = format_message("await-tasks", what=task_wait.describe_tasks(work))
    if text != shown:
        # Show the text as a warning. A failover's screen drops an ordinary line of progress if other output
        # has appeared shortly before.
        run.backend.warn(text)
    return text
