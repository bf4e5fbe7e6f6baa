"""Guests whose disks are not on their node, as after its reinstallation, and their replicas. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.texts import lasting


@dataclass(frozen=True)
class DiskLoss:
    """What a guest has lost, and what is left of it on other nodes."""

    guest: str
    node: str
    missing: list[str]
    surviving: list[str]
    unreadable: list[str]  #: storages; a pool that is only not imported has newer data than any replica
    holder: str | None  #: the node with the most complete replica, then the newest one
    age_s: float | None  #: of that replica's oldest disk
    lacking: list[str]  #: the disks that it does not have
    unasked: list[str]  #: the nodes that may have a better one

    @property
    def words(self) -> dict[str, Any]:
        """The values for messages."""
        return vars(self) | {
            "age": lasting(self.age_s or 0),
            "keep": format_message("keep-job"),
            "recover": commands.command("recover", self.guest),
        }


def assess_loss(
    vmid: str, node: str, guest: Mapping[str, Any], replicas: Mapping[str, Mapping[str, float] | None]
) -> DiskLoss:
    """Return a guest's loss.

    :param guest: a row of ``pve_guests.missing_disks``.
    :param replicas: ``{disk: age}`` of each other node, None if unknown. Of equal ones, the first is chosen.
    """
    candidates = {
        name: ages
        for name, reported in replicas.items()
        if (ages := {disk: age for disk, age in (reported or {}).items() if disk in guest["disks"]})
    }
    ranked = sorted(candidates, key=lambda name: (-len(candidates[name]), max(candidates[name].values())))
    ages = candidates[ranked[0]] if ranked else {}
    return DiskLoss(
        guest=vmid,
        node=node,
        missing=guest["missing"],
        surviving=[disk for disk in guest["disks"] if disk not in guest["missing"]],
        unreadable=guest["unreadable"],
        holder=ranked[0] if ranked else None,
        age_s=max(ages.values(), default=None),
        lacking=[disk for disk in guest["disks"] if disk not in ages],
        unasked=[name for name, reported in replicas.items() if reported is None],
    )


def check_guest_disks(cluster: Cluster) -> list[Finding]:
    """Return a warning for each guest that lacks disks.

    :param cluster: from ``run.guest_disks.add_missing_disks``.
    """
    findings = []
    for node in cluster.members.values():
        if node.disks_error:
            findings.append(found("guest-disks-unknown", node=node.name, why=node.disks_error))
        replicas = {name: cluster.node(name).replicas for name in cluster.layout.nodes if name != node.name}
        for vmid, guest in sorted(node.missing_disks.items()):
            findings.append(describe_loss(assess_loss(vmid, node.name, guest, replicas)))
    return findings


def describe_loss(loss: DiskLoss) -> Finding:
    """Return the warning on a loss. It has the recovery as its command only if nothing is in doubt."""
    if loss.unreadable:
        variant = "storage-replica" if loss.holder and not loss.surviving else "storage"
    elif not loss.holder:
        variant = "unasked" if loss.unasked else "none"
    elif loss.surviving:
        variant = "surviving"
    elif loss.unasked:
        variant = "newer"
    else:
        variant = "partial" if loss.lacking else ""
    data: dict[str, Any] = {
        "guest": loss.guest,
        "node": loss.node,
        "disks": loss.missing,
        "replica": loss.holder,
    }
    command = "" if variant else loss.words["recover"]
    return found("guest-disks-missing", variant, command=command, words=loss.words, **data, age_s=loss.age_s)
