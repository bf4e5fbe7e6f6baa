"""Checks before a join: whether it would harm guests, and whether the node has its addresses. Pure.

Proxmox VE acts on a join within a minute. The node's scheduler carries out the removal of replication jobs,
and deletes their replicas without checking that the source has the disks (pve-guest-common,
``Replication.pm``). HA moves services to the node; see ``cluster.ha_placement``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.disk_loss import DiskLoss
from pve_corosync.cluster.disk_survey import GuestSurvey
from pve_corosync.cluster.ha_placement import (
    HaMove,
    describe_certainty,
    format_hold,
    predict_moves,
)
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout


def check_addresses(layout: Layout, node: Node, needed: Collection[str] = ()) -> Iterator[Finding]:
    """Yield a finding for each address of the pillar that a node lacks.

    :param needed: The addresses that ``pvecm add`` requires: those of the links and of the node's name. A
        missing address is an error if it is one of these, and otherwise a warning.
    """
    for network, addresses in layout.networks.items():
        address = addresses.get(node.name)
        if address and node.lacks(ip.canonical(address)):
            variant, severity = ("", "error") if address in needed else ("other", "warning")
            data: dict[str, Any] = {"node": node.name, "network": network, "value": address}
            yield found("rebuild-address", variant, severity=severity, **data)


def check_marked_jobs(survey: GuestSurvey, node: str) -> Iterator[Finding]:
    """Yield an error for each replication job whose pending removal may delete the only copy of a disk."""
    for loss in survey.list_losses(node):
        for name, job in survey.inventory["guests"][loss.guest]["jobs"].items():
            if job["deletes_replica"]:
                yield found("rebuild-job-removal", job=name, guest=loss.guest, node=node)


def check_ha_starts(survey: GuestSurvey, losses: list[DiskLoss]) -> Iterator[Finding]:
    """Yield a warning if, after a node's join, HA would start guests whose disks are lost.

    Only guests with a copy of their disks on some node count. The operator should recover them from that copy
    before the join, because HA's attempts to start them delay the recovery.
    """
    services = {loss.guest: survey.inventory["guests"][loss.guest]["ha"] for loss in losses if loss.holder}
    guests = [vmid for vmid, service in services.items() if service and service["requested"] == "started"]
    if guests:
        yield found("rebuild-ha-start", guests=guests)


def check_failback(survey: GuestSurvey, cluster: Cluster, node: str, online: list[str]) -> Iterator[Finding]:
    """Yield a finding for each running guest that HA would stop, or fail to migrate, after a node's join.

    Containers for which the choice of HA cannot be predicted get the finding ``ha-unpredictable``.

    HA stops a container in order to move it. The finding is an error if the container is known to stay
    stopped for long, and otherwise a warning. A VM keeps running even if its migration fails, so it gets only
    a warning, and only if it cannot run on the node.

    :param online: The other nodes on which Corosync runs.
    """
    inventory = survey.inventory
    available = [node, *(name for name in online if name not in (inventory.get("in_maintenance") or ()))]
    unpredictable: dict[tuple[str, ...], list[str]] = {}
    for vmid, guest in sorted(inventory["guests"].items()):
        service = guest["ha"]
        source = guest["node"]
        if not service or source not in online:
            continue
        if service["requested"] != "started" or service["state"] == "error":
            continue
        moves = predict_moves(survey, cluster, vmid, source, available)
        move = next((move for move in moves if move.target == node), None)
        is_container = guest["folder"] == "lxc"
        if is_container and (unknown := service["unknown"]):
            unpredictable.setdefault(tuple(unknown), []).append(vmid)
        if not move or not (is_container or move.is_blocked):
            continue
        variant = _classify_restart(move) if is_container else "vm"
        hold, release = format_hold(inventory, service, source)
        jobs = [name for name, job in guest["jobs"].items() if node in job["nodes"]]
        steps = format_message("release-guest", command=release)
        if jobs and (move.unreplicated or move.storages):
            steps = format_message("after-replication", job=jobs[0], node=source, step=steps)
        obstacles = move.describe_obstacles(inventory)
        words = {"obstacles": obstacles, "hold": hold, "release": release, "steps": steps}
        words["would"] = describe_certainty(service)
        data: dict[str, Any] = {"guest": vmid, "node": node, "storages": move.storages}
        severity = "warning" if variant else "error"
        yield found("rebuild-failback", variant, severity=severity, words=words, **data)
    for causes, guests in unpredictable.items():
        holds = [format_message("hold-container", guest=vmid) for vmid in guests]
        yield found("ha-unpredictable", "join", guests=guests, causes=[*causes], words={"holds": holds})


def _classify_restart(move: HaMove) -> str:
    """Return the variant of the finding ``rebuild-failback`` for a container that HA would move.

    The variant is "" (an error) if the container cannot run on the target, or a disk must be sent in full.
    Otherwise it is a warning: ``unchecked`` if a path or storage that the container needs could not be
    checked on the target, and ``quick`` if the move costs only a restart.
    """
    if move.is_blocked or move.unreplicated:
        return ""
    return "unchecked" if move.unchecked else "quick"
