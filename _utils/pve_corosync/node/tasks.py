"""The tasks of Proxmox VE on this node, from its processes and its logs. Nothing here needs quorum."""

from __future__ import annotations

from pve_corosync.node import files
from pve_corosync.node.processes import ProcessTable
from pve_corosync.tools import system, tasks
from pve_corosync.tools.tasks import Task

#: how many bytes are read from the end of a task log or the index. A migration logs a line each second.
_TAIL = 262144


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


def _read_tail(name: str) -> str:
    return files.read_tail(files.path(name), _TAIL)
