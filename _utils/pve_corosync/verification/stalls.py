"""The findings on replications, migrations and backups that hang on a network. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.shared_link import is_replication_held
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.stalls import Migration, Stall
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout
from pve_corosync.verification.guest_tasks import check_guest_tasks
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
    return [*findings, *check_guest_tasks(cluster)]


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
    return found(
        "replication-ended",
        node=node,
        job=stall["job"],
        kind=stall["kind"],
        address=stall["address"],
        seconds=stall["seconds"],
    )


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
