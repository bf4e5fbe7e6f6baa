"""Finding and waiting for the tasks on this node that a restart of pve-cluster would break.

``cluster.task_wait`` explains what would happen to each kind of task.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Collection

from pve_corosync.cluster import task_wait
from pve_corosync.cluster.stalls import list_migrations
from pve_corosync.cluster.task_wait import MIGRATION, OTHER_TASK, PACKAGES, START_ALL, AwaitedTask
from pve_corosync.messages import format_message
from pve_corosync.node import (
    files,
    packages,
    primary_network,
    stalled_transfers,
    tasks,
    transfer_peers,
    transfers,
)
from pve_corosync.node.processes import Process, ProcessTable
from pve_corosync.pillar.layout import Layout
from pve_corosync.tools.transfers import Transfer

log = logging.getLogger(__name__)


class LocalTaskWait:
    """Waits for this node's tasks while a highstate moves the node names. Runs use ``run.task_wait``.

    :param limit: The seconds that all waits may take together. None means that pve-cluster will not restart,
        so no task is waited for.
    """

    def __init__(self, layout: Layout, force: Collection[str], limit: float | None) -> None:
        self.layout = layout
        self.kinds = [] if limit is None else task_wait.choose_kinds(True, force)
        self.limit = limit or 0.0
        self.waited_s = 0.0
        self.notes: list[str] = []

    def await_tasks(self) -> None:
        """Wait until no task is left that a restart of pve-cluster would break, or the time is used up.

        A move away from a failed network waits only for ``startall``, and adds a note if the time is used up.

        :raises files.Failed: the time is used up, and the move is a planned change.
        """
        begun = time.monotonic() - self.waited_s
        while busy := self._list_tasks():
            by_node = {files.host(): busy}
            if self.waited_s >= self.limit:
                is_planned = MIGRATION in self.kinds
                item = task_wait.report_overdue(by_node, self.waited_s, is_planned)
                if is_planned:
                    raise files.Failed(f"{item['text']}; {format_message('tasks-running/state')}")
                self.notes.append(item["text"])
                self.kinds = []
                return
            note = format_message("awaited-tasks", what=task_wait.describe_tasks(by_node))
            if note not in self.notes:
                log.warning(format_message("await-tasks", what=task_wait.describe_tasks(by_node)))
                self.notes.append(note)
            time.sleep(task_wait.POLL_S)
            self.waited_s = time.monotonic() - begun

    def _list_tasks(self) -> list[AwaitedTask]:
        busy = list_awaited_tasks(self.kinds)
        if busy and MIGRATION in self.kinds and self._has_network_failed():
            self.kinds = task_wait.choose_kinds(False, ())
        return [task for task in busy if task["kind"] in self.kinds]

    def _has_network_failed(self) -> bool:
        """Return whether a peer is unreachable on the current primary network, or on an abandoned one.

        A network is abandoned if the pillar's layout relies on it, and the target layout leaves it.
        """
        guard = primary_network.build_guard((), ())
        left = {guard.published.get(guard.node), *self.layout.abandoned_addresses}
        networks = (
            addresses for addresses in self.layout.networks.values() if addresses.get(guard.node) in left
        )
        return not all(guard.reaches_all(dict(addresses)) for addresses in networks)


def list_awaited_tasks(kinds: Collection[str]) -> list[AwaitedTask]:
    """Return this node's running tasks of the given kinds, except for migrations and backups that hang."""
    if not kinds:
        return []
    table = ProcessTable()
    awaited = []
    if START_ALL in kinds:
        for task in tasks.list_guest_starts(table):
            awaited.append(AwaitedTask(kind=START_ALL, guest="", task=task.upid))
    if MIGRATION in kinds:
        awaited += _list_migrations(table)
    if OTHER_TASK in kinds:
        awaited += _list_other_tasks(table)
    if PACKAGES in kinds:
        for program in packages.list_lock_holders():
            awaited.append(AwaitedTask(kind=PACKAGES, guest="", task=program))
    return awaited


def _list_migrations(table: ProcessTable) -> list[AwaitedTask]:
    ends = transfers.find_migration_ends(table)
    stalled = stalled_transfers.find_stalls(transfers.find_migration_ends) if ends else {}
    found: dict[str, str] = {}
    for process, end in ends.items():
        if process not in stalled:
            found |= {end["task"]: end["guest"]} if end["task"] else _ask_source(process, end["guest"])
    return [AwaitedTask(kind=MIGRATION, guest=guest, task=upid) for upid, guest in found.items()]


def _list_other_tasks(table: ProcessTable) -> list[AwaitedTask]:
    excluded = {end["task"] for end in transfers.find_migration_ends(table).values()}
    excluded.update(stall["task"] for stall in stalled_transfers.find_stalls(_find_backups).values())
    awaited = []
    for task in tasks.list_work(table):
        if task.type != START_ALL and task.upid not in excluded:
            awaited.append(AwaitedTask(kind=OTHER_TASK, guest=task.id, task=task.upid))
    return awaited


def _find_backups(table: ProcessTable) -> dict[Process, Transfer]:
    return {
        process: row for process, row in transfers.find_transfers(table).items() if row["kind"] == "backup"
    }


def _ask_source(receiver: Process, guest: str) -> dict[str, str]:
    """Ask the source node for the migrations that may have started a disk import or a tunnel on this node.

    The local process does not prove that a migration is running: after a network cut, it outlives its
    migration by hours. The result is ``{UPID: VMID}``.
    """
    login = transfers.read_login(receiver)
    source = login and transfer_peers.find_member(login["from"])
    if not login or not source:
        return {}
    age = receiver.age
    listed = transfer_peers.TransferPeer(source, login["from"]).list_processes()
    return {row["task"]: row["guest"] for row in list_migrations(listed, guest, age)}
