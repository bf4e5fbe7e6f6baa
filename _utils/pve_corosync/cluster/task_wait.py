"""The tasks on a node for which a move of the node names waits. Pure.

The move restarts pve-cluster, and ``/etc/pve`` is missing for some seconds. No task repeats a write that
fails then (``cfs_write_file`` in PVE/Cluster.pm). So a planned move waits for all tasks except console
sessions. These tasks are at risk:

- A live migration leaves its VM paused and locked on both nodes (``phase3_cleanup`` in PVE/QemuMigrate.pm).
- A backup or a snapshot leaves its guest locked (``exec_backup_task`` in PVE/VZDump.pm).
- A disk move frees the volume to which the VM has just switched (``move_vm_disk`` in PVE/API2/Qemu.pm).
- The start of a node's guests dies, and the remaining ones stay off (``startall`` in PVE/API2/Nodes.pm).
- The scripts of Proxmox VE's packages write there too, and restart the same services.

A move off a failed network waits only for ``startall``, and reports the tasks that it has not waited for.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TypedDict

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import list_regained_networks
from pve_corosync.cluster.layouts.layout_record import ASKED
from pve_corosync.cluster.networks.load import can_failback_wait
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.findings import TASK_AT_RISK, Finding, found
from pve_corosync.messages import format_message
from pve_corosync.tools.tasks import MOVE_DISK, START_ALL, read_guest, read_node_and_type

#: the kinds of work for which a move of the node names can wait, besides the start of the guests after a boot
#: (``START_ALL``). In a node's answer, a master with release 0.11.0 accepts only ``START_ALL`` and
#: ``MIGRATION``.
MIGRATION, OTHER_TASK, PACKAGES = "migration", "task", "packages"
#: the code of the finding on tasks that still run when the wait ends. Passing it in ``force`` skips the wait.
TASKS_RUNNING = "tasks-running"
#: seconds between two checks of whether the awaited tasks have ended.
POLL_S = 3.0
#: seconds after a failover for which the fault in its layout record still makes the network count as failed,
#: even if no test shows a fault now. Packet loss comes and goes.
FAULT_S = 600


class AwaitedTask(TypedDict):
    #: ``START_ALL`` (the guests' start after a boot), ``MIGRATION``, ``OTHER_TASK`` (such as a backup) or
    #: ``PACKAGES``
    kind: str
    guest: str  #: the VMID, if the task names one
    task: str  #: the UPID; for :data:`PACKAGES` the program


#: ``{node: its running tasks}``, without the idle nodes.
Work = Mapping[str, Sequence[AwaitedTask]]


def choose_kinds(is_planned: bool, force: Collection[str]) -> list[str]:
    """Return the kinds of work for which a move of the node names waits.

    :param is_planned: Whether the move is a planned change, so that no network which it leaves has failed.
    """
    if TASKS_RUNNING in force:
        return []
    return [START_ALL, MIGRATION, OTHER_TASK, PACKAGES] if is_planned else [START_ALL]


def leaves_failed_network(cluster: Cluster) -> bool:
    """Return whether a move of the node names leaves a network that is down or unstable.

    The result is also True if the layout record shows that a fault has caused a failover to this layout
    within :data:`FAULT_S`. That applies only to a derived layout, because no other record stores the cause.

    Without such a record, the result is False for a failback from a network that only loses single pings.

    :param cluster: The cluster, with the target of the move as its ``layout``.
    """
    record = cluster.find_newest_note(cluster.layout.cluster_name)
    is_recent = record and record.layout == cluster.layout.name and time.time() - record.since < FAULT_S
    if record and is_recent and {*(record.causes or {}).values()} - {ASKED}:
        return True
    view = view_networks(cluster)
    if can_failback_wait(view):
        return False
    left = {*view.left}.difference(list_regained_networks(cluster))
    faulty = view.cut.keys() | (view.unstable.keys() - view.tolerated)
    return any(name in left or view.usage[name].has_movable_users for name in faulty)


def list_failed_targets(cluster: Cluster) -> list[str]:
    """Return the down networks among those to which node names, migration or replication would move."""
    targets = {cluster.layout.primary, *list_regained_networks(cluster)}
    return sorted(targets.intersection(view_networks(cluster).down))


def describe_tasks(work: Work) -> list[str]:
    """Return a description of each task. A migration appears once, although both of its nodes report it."""
    texts = []
    for node, tasks in sorted(work.items()):
        for task in tasks:
            owner, kind = read_node_and_type(task["task"])
            texts.append(format_message(f"awaited/{task['kind']}", node=owner or node, type=kind, **task))
    return [*dict.fromkeys(texts)]


def report_overdue(work: Work, seconds: float, is_planned: bool) -> Finding:
    """Return the finding on tasks that still run when the wait ends; an error only for a planned move."""
    ids = [task["task"] for _node, tasks in sorted(work.items()) for task in tasks]
    return found(
        TASKS_RUNNING,
        "" if is_planned else "ignored",
        severity=None if is_planned else "warning",
        words={"what": describe_tasks(work)},
        tasks=[*dict.fromkeys(ids)],
        seconds=round(seconds),
    )


def report_tasks_at_risk(upids: Iterable[str]) -> list[Finding]:
    """Return a warning on each task that was running during a restart of pve-cluster."""
    findings = []
    for upid in upids:
        node, task_type = read_node_and_type(upid)
        guest = read_guest(upid)
        what = format_message("task-name/guest" if guest else "task-name", type=task_type, guest=guest)
        variant = "disk-move" if task_type == MOVE_DISK else ""
        findings.append(
            found(
                TASK_AT_RISK, variant, words={"what": what}, node=node, task=upid, type=task_type, guest=guest
            )
        )
    return findings


def list_migration_tasks(cluster: Cluster) -> list[str]:
    """Return the ids of the running migrations, as their source nodes report them."""
    transfers = [row for node in cluster.answered.values() for row in node.transfers]
    return [row["task"] for row in transfers if row["kind"] == MIGRATION and row["task"]]
