"""The waits of a move of the node names for the nodes' work: before its first step, and before a restart.

``cluster.task_wait`` has the reasons. Anything may happen during a wait, so each check has fresh facts.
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

#: seconds between two checks of a node that has to start the Salt of each peer for them. It holds no lock.
PEERS_POLL_S = 15.0
#: a fault ends a wait if it lasts so long. An upgrade restarts Corosync, whose links are then down for 2 s.
CONFIRM_S = 3.0


def find_work(request: Request, backend: RunBackend, observed: Cluster) -> Work:
    """Return the work that a move to the request's layout would break, if that move can wait."""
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
    """Wait until a planned move can begin; return the latest facts' findings, and the error if it cannot.

    A run that resumes a move finishes the links first. One that is refused anyway says so at once.

    :param findings: those of the run's facts. :param refresh: gives the run new facts, and returns theirs.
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
    """All waits of the phase that moves the names. They share the setting ``task_timeout``.

    A rollback waits for nothing.

    :param check_again: repeats the checks that the phase has made before it began to wait.
    """

    def __init__(self, run: Run, observed: Cluster, check_again: Callable[[], Observation]) -> None:
        self.run = run
        self.observed = observed
        self.check_again = check_again
        is_rollback = run.request.is_rollback or observed.is_rolling_back
        #: what a node must not break. It is narrowed when a task turns up, so an idle cluster costs no call.
        self.kinds = [] if is_rollback else task_wait.choose_kinds(True, run.request.force)
        self.waited_s = 0.0

    @property
    def is_planned(self) -> bool:
        return task_wait.MIGRATION in self.kinds

    def await_reported(self, nodes: Sequence[str]) -> bool:
        """Do what :meth:`await_tasks` does, if the facts show any work."""
        return not any(node.has_work for node in self.observed.answered.values()) or self.await_tasks(nodes)

    def await_tasks(self, nodes: Sequence[str], refused: Mapping[str, object] | None = None) -> bool:
        """Wait until some nodes have no such work; return False if the move must stop.

        :param refused: ``{node: its tasks}`` if it has just refused a restart. That counts toward the limit.
        """
        run = self.run
        if not self.kinds or not nodes:
            return True
        if refused and response_schemas.checked([*refused.values()], [[response_schemas.AWAITED_TASK]])[1]:
            self.kinds = []  # or it could refuse its restart for ever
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
        """Warn of the tasks that were running during one node's restart, each once.

        A migration also needs ``/etc/pve`` on its target, where it has no task. So the facts of its source
        count, too. A node of an earlier release reports no tasks.

        :param result: what ``pve_node.restart_pve_cluster`` has returned.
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
        """Gather the facts, and return an error if a network that the move leads to has failed meanwhile."""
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
        """Wait for less once a network that is left has failed; until then, return the failed targets."""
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
    return {} if work and errors(run.make_plan(findings).findings, run.request.force) else work


def _may_have_to_wait(request: Request, observed: Cluster) -> bool:
    """Return whether a planned move restarts pve-cluster beside work. Facts that came over ssh show none."""
    is_reported = any(node.has_work for node in observed.answered.values())
    if task_wait.TASKS_RUNNING in request.force or not (is_reported or request.console):
        return False
    cluster = request.view(observed)
    if not phases.movers(cluster) or not all(node.quorate for node in cluster.members.values()):
        return False
    view = view_networks(cluster)
    return can_failback_wait(view) or not (view.is_outage or task_wait.leaves_failed_network(cluster))


def _ask_for_tasks(backend: RunBackend, nodes: Sequence[str], kinds: Sequence[str]) -> dict[str, object]:
    wait = backend.settings["exit_timeout"]
    answers = backend.call_nodes(nodes, "pve_node.awaited_tasks", {"kinds": kinds}, wait)
    return phases.values(list(nodes), answers)[0]


def _select_tasks(answers: Mapping[str, object], kinds: Collection[str]) -> Work:
    """Return the work of some kinds. A node of an earlier release reports less, or none."""
    work = {}
    for name, answer in answers.items():
        reported = response_schemas.checked(answer, [response_schemas.AWAITED_TASK])[0]
        if tasks := [task for task in reported or () if task["kind"] in kinds]:
            work[name] = tasks
    return work


def _announce_wait(run: Run, work: Work, shown: str) -> str:
    """Say what the run waits for, unless that is ``shown`` already; return the text."""
    text = format_message("await-tasks", what=task_wait.describe_tasks(work))
    if text != shown:
        run.backend.warn(text)  # a failover's screen drops plain progress that follows another line
    return text
