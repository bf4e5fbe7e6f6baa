"""Findings on guests whose disks did not survive the reinstallation of their node. Pure.

Such a guest is recovered by moving its configuration to a node with a replica (pvesr(1), Error Handling).
Proxmox VE then reverses its replication job (``job_status`` in PVE/ReplicationState.pm).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.texts import lasting
from pve_corosync.tools.guests import KINDS


def check_guest_disks(cluster: Cluster) -> list[Finding]:
    """Return a warning for each guest that lacks disks.

    :param cluster: from ``run.guest_disks.add_missing_disks``.
    """
    findings = []
    for node in cluster.members.values():
        if node.disks_error:
            findings.append(found("guest-disks-unknown", node=node.name, why=node.disks_error))
        findings += [_describe_guest(cluster, node, *guest) for guest in sorted(node.missing_disks.items())]
    return findings


def _describe_guest(cluster: Cluster, node: Node, vmid: str, guest: Mapping[str, Any]) -> Finding:
    replicas = {name: cluster.node(name).replicas for name in cluster.layout.nodes if name != node.name}
    holder, ages = _choose_replica(guest["disks"], replicas)
    age_s = max(ages.values(), default=None)
    data = {"guest": vmid, "node": node.name, "disks": guest["missing"], "replica": holder, "age_s": age_s}
    unasked = [name for name, reported in replicas.items() if reported is None]
    lacking = [disk for disk in guest["disks"] if disk not in ages]
    surviving = [disk for disk in guest["disks"] if disk not in guest["missing"]]
    move = _format_move(cluster, node, holder, vmid, guest["folder"]) if holder else ""
    if guest["unreadable"]:  # a pool that is only not imported has newer data than any replica
        variant = "storage-replica" if holder and not surviving else "storage"
    elif not holder:
        variant = "unasked" if unasked else "none"
    elif surviving:
        variant = "surviving"
    else:
        variant = "partial" if lacking else ""
    words = {"age": lasting(age_s or 0), "unasked": unasked, "lacking": lacking, "move": move}
    words |= {"storages": guest["unreadable"], "surviving": surviving}
    return found("guest-disks-missing", variant, command="" if variant else move, words=words, **data)


def _choose_replica(disks: list[str], replicas: Mapping[str, Any]) -> tuple[str | None, dict[str, float]]:
    """Return the node with the most complete replica, then the newest one, and ``{disk: age}`` there."""
    candidates = {
        name: ages
        for name, reported in replicas.items()
        if (ages := {disk: age for disk, age in (reported or {}).items() if disk in disks})
    }
    if not candidates:
        return None, {}
    return min(candidates.items(), key=lambda item: (-len(item[1]), max(item[1].values())))


def _format_move(cluster: Cluster, node: Node, holder: str, vmid: str, folder: str) -> str:
    """Return the command that gives a guest to another node. HA follows only if its service is stopped."""
    source, target = (f"/etc/pve/nodes/{name}/{folder}/{vmid}.conf" for name in (node.name, holder))
    calls = [f"file.rename {source} {target}"]
    if (service := f"{KINDS[folder]}:{vmid}") in (node.ha.get("resources") or ()):
        calls.insert(0, f"cmd.run 'ha-manager set {service} --state disabled'")
    return " && ".join(commands.salt([cluster.get_minion(holder)], call) for call in calls)
