"""The findings on work that has not finished. Pure.

Replications, migrations and backups may hang on a network. Interrupted guest tasks and package upgrades may
have left something behind.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.shared_link import is_replication_held
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.stalls import Migration, Stall
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.verification.receives import format_end_receives

OLD_NETWORK = "migration-on-old-network"


def check_stalls(cluster: Cluster) -> list[Finding]:
    """Return the findings on hanging transfers, and on the leftovers of interrupted tasks."""
    findings = []
    for name, node in cluster.members.items():
        for stall in list_hanging_jobs(node):
            words = {"what": describe_hanging_job(node, stall)}
            is_under_guest = stall["kind"] == "receive" and stall["guest"] in node.receiving_guests
            command = format_end_receives(cluster, name) if is_under_guest else _choose_command(cluster)
            findings.append(found("replication-hangs", command=command, words=words, node=name, **stall))
        findings += report_tasks(name, node.stalls)
    return [*findings, *_check_guest_tasks(cluster)]


def list_hanging_jobs(node: Node) -> list[Stall]:
    return [stall for stall in node.stalls if stall["kind"] in ("send", "receive") and stall["job"]]


def describe_hanging_job(node: Node, stall: Stall) -> str:
    """Describe why a replication hangs, and which other jobs are waiting for it."""
    jobs = node.exit.get("jobs") or {}
    waiting = [job for job, row in sorted(jobs.items()) if row["enabled"] and job != stall["job"]]
    key = "stall/send/others" if stall["kind"] == "send" and waiting else f"stall/{stall['kind']}"
    why = format_message(f"stall/{stall['cause']}", **stall)
    return format_message(key, why=why, waiting=waiting, **stall)


def name_import(stall: Stall) -> str:
    """Return what an import receives: its volume, or else its VM."""
    return stall["volume"] or f"VM {stall['guest']}"


def report_ended(node: str, stall: Stall) -> Finding:
    """Return the finding on a replication or an import that a node has ended."""
    if not stall["job"]:
        case = "" if stall["volume"] else "vm"
        return found("import-ended", case, node=node, guest=stall["guest"], volume=stall["volume"])
    data: dict[str, Any] = {key: stall[key] for key in ("job", "kind", "address", "seconds")}
    return found("replication-ended", node=node, **data)


def report_tasks(node: str, stalls: Iterable[Stall]) -> list[Finding]:
    """Return a warning for each hanging migration or backup of a node. No run ends such a task."""
    return [_report_task(node, stall) for stall in stalls if stall["task"]]


def report_migrations(node: str, migrations: Iterable[Migration], layout: Layout) -> Iterator[Finding]:
    """Yield a warning for each migration from a node that still uses a network which the layout has left.

    A migration keeps the address that it began with. Between two of its connections that address is not
    known, so it may be on any of those networks.
    """
    for row in migrations:
        left = {*layout.abandoned_addresses}.intersection(row["addresses"] or layout.abandoned_addresses)
        networks = [
            name for name, addresses in layout.networks.items() if left.intersection(addresses.values())
        ]
        if networks:
            case = "" if row["addresses"] else "unknown"
            yield found(OLD_NETWORK, case, node=node, guest=row["guest"], task=row["task"], networks=networks)


def _report_task(node: str, stall: Stall) -> Finding:
    if stall["kind"] == "backup":
        return found("task-hangs", "backup", node=node, **stall)
    key = "migration/vzmigrate" if ":vzmigrate:" in stall["task"] else "migration/qmigrate"
    case = "can-stop" if stall.get("can_stop") else ""
    words = {"effect": format_message(key), "target": stall["peer"] or format_message("migration-target")}
    return found("task-hangs", case, node=node, words=words, **stall)


def _choose_command(cluster: Cluster) -> str:
    """Return the command that ends the hanging replications on both source and target.

    The command also runs the jobs again, unless HA is active and replication uses the network of Corosync's
    last working link (``is_replication_held``). The jobs are then left to their schedule.
    """
    if not is_replication_held(cluster):
        return commands.command("replicate", cluster.layout.name, cluster.skip)
    minions = [cluster.get_minion(name) for name, node in cluster.members.items() if list_hanging_jobs(node)]
    return commands.salt(minions, "pvesr.end_stalled")


def _check_guest_tasks(cluster: Cluster) -> Iterator[Finding]:
    """Yield warnings on what interrupted tasks and upgrades have left on the members.

    These are half-written volumes, guest locks without a task, guests that are off because /etc/pve went away
    while their node was starting them, and packages whose installation is unfinished.
    """
    for name, node in cluster.members.items():
        for volume in node.partial_volumes:
            yield found("volume-partial", node=name, volume=volume)
        for vmid in node.spoiled_replicas:
            yield found("volume-partial", "replica", node=name, guest=vmid)
        leftovers = node.interrupted_guests
        for guest, program in (leftovers.get("locked") or {}).items():
            if not _may_be_migrating(cluster, guest):
                # QEMU is paused on both nodes when a migration moves the VM's file. If that move fails, the
                # task resumes neither (``phase3_cleanup`` in PVE/QemuMigrate.pm).
                may_be_frozen = guest in (leftovers.get("running") or ())
                case = "frozen" if may_be_frozen else program
                yield found("guest-locked", case, node=name, guest=guest, may_be_frozen=may_be_frozen)
        for guest, row in (leftovers.get("stale_locks") or {}).items():
            lock = row["lock"]
            case = f"{row['program']}-snapshot" if lock.startswith("snapshot") else row["program"]
            # The lock ``clone`` gets a message of its own, because it is on the new clone, and not on the
            # source VM (PVE/API2/Qemu.pm).
            if (case, lock) == ("qm", "clone"):
                case = "qm-clone"
            yield found("guest-lock-stale", case, node=name, guest=guest, lock=lock)
        if packages := node.exit.get("unfinished_packages"):
            yield report_unfinished_packages(name, packages)
        if guests := leftovers.get("unstarted"):
            yield found("guests-not-started", node=name, guests=guests, words={"ids": ",".join(guests)})


def report_unfinished_packages(node: str, packages: list[str]) -> Finding:
    """Return the warning that a package upgrade has stopped half-way.

    The text names only three packages, because there can be hundreds.
    """
    words = {"count": len(packages), "some": packages[:3]}
    return found("packages-unfinished", words=words, node=node, packages=packages)


def _may_be_migrating(cluster: Cluster, guest: str) -> bool:
    """Return whether any node may still be running a migration of the guest.

    All nodes count, because the source node removes the lock after the guest has arrived on the target. A
    node that does not answer may be that source.
    """
    if any(name and name not in cluster.answered for name in cluster.nodelist):
        return True
    transfers = (row for node in cluster.answered.values() for row in node.transfers)
    return any(row["kind"] == "migration" and row["guest"] == guest for row in transfers)
