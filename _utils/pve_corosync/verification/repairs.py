"""The failed checks of the exit checklist that no run can repair, and the operator's remedies for them.

Such a check stays failed, and makes ``corosync.verify`` fail. A run reports it only as a warning, because the
run has done all that it can, and repeating the run would change nothing.

Every other check verifies the run's own work, so its failure fails the run. That includes the SSH check,
whatever makes it fail, because it shows that the node names resolve to a working network. If the SSH check
passes, failed replication jobs are left to the operator. The replication phase itself fails if a job cannot
reach its target.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_loss import DivergedCopies, supersedes
from pve_corosync.cluster.ha import find_missing_units
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.report import ChecklistItem
from pve_corosync.rules import next_boot
from pve_corosync.rules.conf_copies import in_file
from pve_corosync.tools.ssh import classify_job_error, is_job_broken
from pve_corosync.verification.checklist import World, select_failed_jobs
from pve_corosync.verification.guest_disks import describe_copies
from pve_corosync.verification.stalls import list_hanging_jobs


def _advise_on_next_start(world: World, node: Node) -> list[str]:
    """Return the remedies for a node that would not rejoin the cluster after a reboot.

    A run writes corosync.conf, but keeps the settings that the layout does not define. The operator must
    correct such a setting by hand.
    """
    wanted = world.cluster.wanted_file
    lasting_reasons = next_boot.check_file(wanted.text, node.encrypts) if wanted else []
    remedies = []
    for reason in world.not_back.get(node.name, ()):
        if reason in lasting_reasons:
            remedies.append(format_message("by-hand/key", key=reason.key, in_file=in_file(world.cluster)))
        elif reason.known:
            remedies.append(reason.remedy)
    return remedies


def _advise_on_ha(world: World, node: Node) -> list[str]:
    """Return the commands that start a node's HA services or arm HA, unless a run would do that.

    A run puts HA back in service only if a run took it out, and left an undo record on the nodes.
    """
    ha = node.exit.get("ha")
    if not ha or ha["facts"]["configured"] is None or any(other.undo for other in world.here):
        return []
    minion = world.layout.minion(node.name)
    disabled = ha["facts"].get("disabled") or ()
    if stopped := find_missing_units(ha["facts"]):
        remedies = []
        for unit in stopped:
            key = "by-hand/ha-enable" if unit in disabled else "by-hand/ha-unit"
            remedies.append(format_message(key, minion=minion, unit=unit))
        return remedies
    return [format_message("by-hand/ha-arm", minion=world.layout.minion(world.here[0].name))]


def _advise_on_migration(_world: World, node: Node) -> list[str]:
    """Return the remedy for a wrong migration network in datacenter.cfg.

    A run replaces that setting only if it names a network that the run moves away from, and a failback
    restores the old value. No run corrects any other value.
    """
    return [format_message("by-hand/migration")] if node.exit.get("migration") else []


def describe_failed_job(
    layout: Layout, node: str, name: str, job: dict, error: str, copies: DivergedCopies | None = None
) -> Finding:
    """Return the finding on a replication job, with the remedy for its error.

    :param job: The job's data, with the key ``target``. A result of ``pvesr.run`` also has ``path``.
    :param copies: The guest's disks on source and target that have no common snapshot, if the nodes have
        reported them.
    """
    network = job.get("path", {}).get("network")
    case, volumes = classify_job_error(error, network)
    words = {"target": job["target"], "minion": layout.minion(node), "volumes": volumes, "network": network}
    if case == "base":
        words["advice"] = _compare_copies(copies, node, job["target"])
    elif case == "exists":
        words["advice"] = _format_setting_aside(job["target"], volumes)
    return found("replication-failed", case, job=name, node=node, error=error, words=words)


def _compare_copies(copies: DivergedCopies | None, node: str, target: str) -> str:
    """Return the remedy for disks that have no common snapshot on a guest's node and on a job's target.

    The advice never deletes the target's copy. If the guest was started from an older replica, or its disk
    was rolled back, the copy alone has the data that the guest had written. An older date on the copy cannot
    rule that out: a disk's date is that of its last replication, and a replication to a third node renews it
    even if the disk lacks that data.

    :param copies: The disks on both nodes. If None, the remedy cannot say which copy is newer.
    """
    if not copies:
        return format_message("old-copy/unknown", node=node, target=target)
    return format_message(
        "old-copy/older" if supersedes(copies.own, copies.on_target) else "old-copy/newer",
        node=node,
        target=target,
        own=describe_copies(copies.own, node, copies.now),
        copy=describe_copies(copies.on_target, target, copies.now),
        aside=_format_setting_aside(target, copies.datasets),
    )


def _format_setting_aside(node: str, datasets: Iterable[str]) -> str:
    """Return the advice to give datasets a name that Proxmox VE ignores (``zfs_parse_zvol_list``)."""
    renames = []
    for dataset in datasets:
        parent, slash, name = dataset.rpartition("/")
        renames.append(shlex.join(["zfs", "rename", dataset, f"{parent}{slash}kept-{name}"]))
    return format_message("old-copy/aside", target=node, commands=renames)


def _advise_on_replication(world: World, node: Node) -> list[str]:
    """Return a remedy for each failed replication job of a node.

    A job that failed because of an outage only needs to run again. A job with a fault of its own, such as a
    lost snapshot, keeps failing, and gets the remedy for that fault.
    """
    command = commands.command("replicate", world.layout.name, world.cluster.skip)
    diverged = world.cluster.diverged_copies
    return [
        describe_failed_job(world.layout, node.name, name, job, job["state"], diverged.get(name))["remedy"]
        if job["state"] not in ("OK", "SYNCING") and is_job_broken(job["state"])
        else format_message("by-hand/replication", command=command)
        for name, job in select_failed_jobs(world, node).items()
    ]


def _advise_on_services(world: World, node: Node) -> list[str]:
    """Return the commands that start a node's stopped services, unless a reload is also due there.

    A run only reloads running services. It starts none, because somebody may have stopped them on purpose.
    But a run can do a reload that is due, so the list is then empty, which means that a run may help.
    """
    if node.exit.get("services") != "":
        return []
    minions = [world.layout.minion(node.name)]
    return [commands.salt(minions, f"service.start {service}") for service in node.stopped_services]


#: ``{checklist item: function that returns the remedies for a node on which the item fails}``. An empty list,
#: or an empty string in the list, means that a run may be able to repair the item.
ADVISERS: dict[str, Callable[[World, Node], list[str]]] = {
    "next start": _advise_on_next_start,
    "replication": _advise_on_replication,
    "HA": _advise_on_ha,
    "migration network": _advise_on_migration,
    "services": _advise_on_services,
}


def find_manual_repairs(cluster: Cluster, items: list[ChecklistItem]) -> list[Finding]:
    """Return a warning with a manual remedy for each failed check, if no run can repair any of them.

    Replication jobs that only need their next scheduled run get a warning each instead, with the time of that
    run. Return an empty list if a run might repair at least one failed check, or if a node did not answer.

    :param cluster: The cluster, viewed against the wanted layout.
    :param items: The exit checklist of that cluster.
    """
    world = World(cluster)
    warnings = []
    for item in (row for row in items if not row["ok"]):
        advise = ADVISERS.get(item["item"])
        if not advise or world.away:
            return []
        remedies = []
        for name in item["where"]:
            remedies += advise(world, cluster.nodes[name]) or [""]
        if not remedies or not all(remedies):
            return []
        remedy = "; ".join(dict.fromkeys(remedies))
        waiting = _report_waiting_jobs(world) if item["item"] == "replication" else []
        warnings += waiting or [found("check-by-hand", remedy=remedy, item=item["item"], seen=item["seen"])]
    return warnings


def _report_waiting_jobs(world: World) -> list[Finding]:
    """Return a warning for each failed replication job, if their next scheduled runs should repair them all.

    The list is empty if a job hangs, or if a failed job has no next run, shows no error, or has a fault of
    its own, such as a lost snapshot.
    """
    command = commands.command("replicate", world.layout.name, world.cluster.skip)
    warnings = []
    for node in world.here:
        if list_hanging_jobs(node):
            return []
        for name, job in select_failed_jobs(world, node).items():
            due = job.get("next_sync")
            if not due or job["state"] in ("OK", "SYNCING") or is_job_broken(job["state"]):
                return []
            words = {"when": _describe_next_try(due), "command": command}
            warnings.append(found("replication-waiting", node=node.name, job=name, next_try=due, words=words))
    return warnings


def _describe_next_try(due: str) -> str:
    """Describe when the scheduler will retry a replication job.

    :param due: The job's next run as ``pvesr status`` prints it: ``pending``, or the date and time.
    """
    key = "next-try/pending" if due == "pending" else "next-try/at"
    return format_message(key, time=due.partition("_")[2])


def summarize(items: list[ChecklistItem], warnings: list[Finding]) -> str:
    """Return the summary of an exit checklist whose failed checks no run repairs.

    The summary names the checks that need manual work. If there are none, only replication jobs are waiting
    for the scheduler, and it says when the last of them is retried.

    :param warnings: The result of :func:`find_manual_repairs`.
    """
    counts = {"good": sum(item["ok"] for item in items), "count": len(items)}
    if manual := [item["data"]["item"] for item in warnings if item["code"] == "check-by-hand"]:
        return format_message("checks/by-hand", items=manual, **counts)
    last = max((item["data"]["next_try"] for item in warnings), key=lambda due: (due != "pending", due))
    return format_message("checks/waiting", when=_describe_next_try(last), **counts)
