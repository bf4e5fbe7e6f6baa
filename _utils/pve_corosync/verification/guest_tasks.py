"""Findings on the leftovers of interrupted guest tasks and package upgrades. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found


def check_guest_tasks(cluster: Cluster) -> Iterator[Finding]:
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
