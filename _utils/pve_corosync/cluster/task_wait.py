"""Which tasks of Proxmox VE a move of the node names waits for. Pure.

The move restarts pve-cluster, and ``/etc/pve`` is missing for some seconds. A live migration that completes
just then leaves its VM paused and locked on both nodes (``phase3_cleanup`` in PVE/QemuMigrate.pm). The task
that starts a node's guests dies, and the remaining ones stay off (``startall`` in PVE/API2/Nodes.pm).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import TypedDict

from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.tools.tasks import START_ALL

MIGRATION = "migration"
#: the code of the finding at the end of the wait; in ``force`` it skips the wait.
TASKS_RUNNING = "tasks-running"
#: seconds between two checks.
POLL_S = 2.0


class AwaitedTask(TypedDict):
    kind: str  #: :data:`MIGRATION` or ``START_ALL``
    guest: str  #: the VMID of a migration
    task: str  #: the UPID


def choose_kinds(is_planned: bool, force: Collection[str]) -> list[str]:
    """Return the kinds of tasks to wait for.

    :param is_planned: no network that the move leaves has failed.
    """
    if TASKS_RUNNING in force:
        return []
    return [START_ALL, MIGRATION] if is_planned else [START_ALL]


def describe_tasks(by_node: Mapping[str, Sequence[AwaitedTask]]) -> list[str]:
    """Describe each task once; both ends report a migration."""
    return [
        format_message(f"awaited/{task['kind']}", node=upid.split(":")[1], guest=task["guest"])
        for upid, task in _index_tasks(by_node).items()
    ]


def report_overdue(by_node: Mapping[str, Sequence[AwaitedTask]], seconds: float, is_planned: bool) -> Finding:
    """Return the finding on tasks that have outlasted the wait. Only a planned move stops for them."""
    return found(
        TASKS_RUNNING,
        "" if is_planned else "ignored",
        severity=None if is_planned else "warning",
        words={"what": describe_tasks(by_node)},
        tasks=[*_index_tasks(by_node)],
        seconds=round(seconds),
    )


def _index_tasks(by_node: Mapping[str, Sequence[AwaitedTask]]) -> dict[str, AwaitedTask]:
    return {task["task"]: task for _node, tasks in sorted(by_node.items()) for task in tasks}
