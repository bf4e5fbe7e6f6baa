"""Finding this node's guests that an interrupted task has left locked, or has not started."""

from __future__ import annotations

from collections.abc import Mapping

from pve_corosync.node import files, tasks
from pve_corosync.node.processes import ProcessTable
from pve_corosync.tools import guests
from pve_corosync.tools.tasks import START_ALL, has_missed_etc_pve

#: the guest locks that are valid only while their task runs. The task's ID may name another guest or none, so
#: any running task may be the owner.
TASK_LOCKS = ("backup", "snapshot", "snapshot-delete", "clone")


def find_stale_locks(configs: Mapping[str, str]) -> dict[str, str]:
    """Return ``{VMID: lock}`` of the guests whose lock cannot belong to a task that runs on this node.

    Only the lock ``migrate`` and the :data:`TASK_LOCKS` are considered.

    :param configs: ``{VMID: configuration}``.
    """
    locks = {vmid: guests.find_lock(configs[vmid]) for vmid in sorted(configs, key=int)}
    if not any(locks.values()):
        return {}
    busy = {task.id for task in tasks.list_work(ProcessTable())}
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
    ended = tasks.list_ended()
    starts = [task for task in ended if task.type == START_ALL]
    last = max(starts, key=lambda task: task.started, default=None)
    if not last or last.started < int(files.booted()) or not has_missed_etc_pve(tasks.read_log(last.upid)):
        return []
    running = tasks.list_running(ProcessTable())
    if any(task.type == START_ALL for task in running):
        return []
    handled = {task.id for task in running} | {task.id for task in ended if task.started > (last.ended or 0)}
    due = {
        vmid for vmid, text in configs.items() if guests.starts_at_boot(text) and not guests.is_template(text)
    }
    return sorted(due - handled, key=int)
