"""The findings on what interrupted migrations and starts have left of guests. Pure."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found


def check_guest_tasks(cluster: Cluster) -> list[Finding]:
    """Return warnings on half-written volumes, locks without a task, and guests that were not started."""
    findings = []
    for name, node in cluster.members.items():
        findings += [found("volume-partial", node=name, volume=volume) for volume in node.partial_volumes]
        leftovers = node.exit.get("guests") or {}
        for guest, program in (leftovers.get("locked") or {}).items():
            if not _may_be_migrating(cluster, guest):
                findings.append(found("guest-locked", program, node=name, guest=guest))
        if guests := leftovers.get("unstarted"):
            findings.append(
                found("guests-not-started", node=name, guests=guests, words={"ids": ",".join(guests)})
            )
    return findings


def _may_be_migrating(cluster: Cluster, guest: str) -> bool:
    """Return whether a node may have the task. The source unlocks a guest that is already on the target."""
    if any(name and name not in cluster.answered for name in cluster.nodelist):
        return True
    transfers = (row for node in cluster.answered.values() for row in node.transfers)
    return any(row["kind"] == "migration" and row["guest"] == guest for row in transfers)
