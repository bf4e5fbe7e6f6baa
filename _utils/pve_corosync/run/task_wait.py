"""The wait of a move of the node names for migrations and for the start of guests, by master and console."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from pve_corosync.cluster import response_schemas, task_wait
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.layout_record import ASKED
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.cluster.task_wait import AwaitedTask
from pve_corosync.messages import format_message
from pve_corosync.run.run import Run
from pve_corosync.run.survey import complete_facts


class TaskWait:
    """All waits of one move. They share the setting ``task_timeout``.

    :param is_rollback: a rollback waits for nothing. That of a node's timer shows in its facts.
    """

    def __init__(self, run: Run, observed: Cluster, is_rollback: bool) -> None:
        self.run = run
        self.observed = observed
        is_rollback = is_rollback or any(node.rolls_back for node in observed.answered.values())
        #: what a node must not break. It is narrowed when a task turns up, so an idle cluster costs no call.
        self.kinds = [] if is_rollback else task_wait.choose_kinds(True, run.request.force)
        self.waited_s = 0.0

    def await_reported(self, nodes: Sequence[str]) -> bool:
        """Do what :meth:`await_tasks` does, if the facts show a task."""
        members = self.observed.answered.values()
        has_migration = any(row["kind"] == "migration" for node in members for row in node.transfers)
        is_starting = any(node.is_starting_guests for node in members)
        return not (has_migration or is_starting) or self.await_tasks(nodes)

    def await_tasks(self, nodes: Sequence[str], refused: Mapping[str, object] | None = None) -> bool:
        """Wait until some nodes have no such task; return False if the move must stop.

        :param refused: ``{node: its tasks}`` if it has just refused a restart. That counts toward the limit.
        """
        run = self.run
        begun = run.backend.elapsed()
        text = ""
        while busy := self._find_tasks(nodes, refused):
            refused = None
            is_planned = task_wait.MIGRATION in self.kinds
            waited_s = self.waited_s + run.backend.elapsed() - begun
            if waited_s >= run.settings["task_timeout"]:
                run.add_findings(task_wait.report_overdue(busy, waited_s, is_planned))
                if is_planned:
                    return False
                self.kinds = []
                break
            current = format_message("await-tasks", what=task_wait.describe_tasks(busy))
            if current != text:
                text = current
                run.backend.warn(text)  # a failover's screen drops plain progress that follows another line
            run.backend.sleep(task_wait.POLL_S)
        self.waited_s += run.backend.elapsed() - begun
        if text:
            row = run.add_row(text, nodes, {}, begun)
            row["changed"] = False
            run.note_act(row)
        return True

    def _find_tasks(
        self, nodes: Sequence[str], answers: Mapping[str, object] | None
    ) -> dict[str, list[AwaitedTask]]:
        """Return the tasks of the nodes that have any. A node of an earlier release reports none."""
        if not self.kinds or not nodes:
            return {}
        if task_wait.MIGRATION in self.kinds and self._has_network_failed():
            self.kinds = task_wait.choose_kinds(False, ())
        if answers is None:
            wait = self.run.settings["exit_timeout"]
            answers = self.run.ask(nodes, "pve_node.awaited_tasks", {"kinds": self.kinds}, wait)[0]
        busy = {}
        for name, answer in answers.items():
            reported, error = response_schemas.checked(answer, [response_schemas.AWAITED_TASK])
            if error:  # or it could refuse its restart for ever
                self.kinds = []
            elif tasks := [task for task in reported if task["kind"] in self.kinds]:
                busy[name] = tasks
        return busy

    def _has_network_failed(self) -> bool:
        """Return whether the move leaves a network that is down or unstable, or was at the failover."""
        request = self.run.request
        record = self.observed.find_newest_note(request.config.cluster_name)
        if record and record.layout == request.layout.name and {*(record.causes or {}).values()} - {ASKED}:
            return True
        view = view_networks(request.view(complete_facts(request, self.run.backend, self.observed)))
        faulty = view.cut.keys() | view.unstable.keys() - view.tolerated
        return any(name in view.left or view.usage[name].has_movable_users for name in faulty)
