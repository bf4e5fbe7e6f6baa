"""The tasks of Proxmox VE on this node, from its processes and its logs. Nothing here needs quorum.

They also show which guests an interrupted task has left locked, or has not started.
"""

from __future__ import annotations

from collections.abc import Mapping

from pve_corosync.node import files
from pve_corosync.node.processes import ProcessTable
from pve_corosync.tools import guests, system, tasks
from pve_corosync.tools.tasks import Task

#: how many bytes are read from the end of a task log or the index. A migration logs a line each second.
_TAIL = 262144
#: the guest locks that are valid only while their task runs. The task's ID may name another guest or none, so
#: any running task may be the owner.
TASK_LOCKS = ("backup", "snapshot", "snapshot-delete", "clone")


def list_running(table: ProcessTable) -> list[Task]:
    workers = table.read_commands(system.TASK_PREFIX)
    return [
        task for process, argv in workers.items() if (task := tasks.identify_worker(process.pid, argv[0]))
    ]


def list_work(table: ProcessTable) -> list[Task]:
    return [task for task in list_running(table) if tasks.is_work(task.upid)]


def list_work_ids() -> list[str]:
    """Return the UPIDs of all running tasks but the consoles. It starts no program, and waits for nothing."""
    return [task.upid for task in list_work(ProcessTable())]


def list_ended() -> list[Task]:
    """Return the tasks that have ended, the oldest first. The index is renamed once it has 50 kB."""
    return tasks.parse_index(_read_tail(f"{tasks.INDEX}.1") + _read_tail(tasks.INDEX))


def read_log(upid: str) -> str:
    """Return the end of a task's log; "" if it cannot be read."""
    return _read_tail(tasks.locate_log(upid))


def find_stale_locks(configs: Mapping[str, str]) -> dict[str, str]:
    """Return ``{VMID: lock}`` of the guests whose lock cannot belong to a task that runs on this node.

    Only the lock ``migrate`` and the :data:`TASK_LOCKS` are considered.

    :param configs: ``{VMID: configuration}``.
    """
    locks = {vmid: guests.find_lock(configs[vmid]) for vmid in sorted(configs, key=int)}
    if not any(locks.values()):
        return {}
    busy = {task.id for task in list_work(ProcessTable())}
    stale = {}
    for vmid, lock in locks.items():
        if (lock == "migrate" and vmid not in busy) or (lock in TASK_LOCKS and not busy):
            stale[vmid] = lock
    return stale


def list_missed_starts(configs: Mapping[str, str]) -> list[str]:
    """Return the guests that the last ``startall`` may have skipped because ``/etc/pve`` was unavailable.

    That task aborts at the first guest for which it finds no quorum (PVE/API2/Nodes.pm). A guest that has had
    another task since then is left out, because somebody is already taking care of it.
    """
    ended = list_ended()
    starts = [task for task in ended if task.type == tasks.START_ALL]
    last = max(starts, key=lambda task: task.started, default=None)
    if not last or last.started < int(files.booted()) or not tasks.has_missed_etc_pve(read_log(last.upid)):
        return []
    running = list_running(ProcessTable())
    if any(task.type == tasks.START_ALL for task in running):
        return []
    handled = {task.id for task in running} | {task.id for task in ended if task.started > (last.ended or 0)}
    due = {
        vmid for vmid, text in configs.items() if guests.starts_at_boot(text) and not guests.is_template(text)
    }
    return sorted(due - handled, key=int)


def _read_tail(name: str) -> str:
    return files.read_tail(files.path(name), _TAIL)
