"""What a join would do to guests, and the addresses that it needs. Pure.

Proxmox VE acts on a join within a minute. The node's scheduler carries out the removal of replication jobs,
and deletes their replicas without checking that the source has the disks (pve-guest-common,
``Replication.pm``). HA moves services to the node without looking at its storages, and stops a container
before each attempt (pve-ha-manager, ``Manager.pm`` and ``Resources/PVECT.pm``).
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster.guest_inventory import format_stay, is_preferred
from pve_corosync.cluster.node import Node
from pve_corosync.findings import Finding, found
from pve_corosync.members.guest_survey import GuestSurvey
from pve_corosync.pillar.layout import Layout
from pve_corosync.verification.guest_disks import DiskLoss


def check_addresses(layout: Layout, node: Node, needed: Collection[str] = ()) -> list[Finding]:
    """Return a finding for each address of the pillar that a node lacks.

    :param needed: the addresses without which ``pvecm add`` fails: those of the links and of the node's name.
    """
    findings = []
    for network, addresses in layout.networks.items():
        address = addresses.get(node.name)
        if address and node.own and ip.canonical(address) not in node.own:
            variant, severity = ("", "error") if address in needed else ("other", "warning")
            data: dict[str, Any] = {"node": node.name, "network": network, "value": address}
            findings.append(found("rebuild-address", variant, severity=severity, **data))
    return findings


def list_losses(survey: GuestSurvey, node: str) -> list[DiskLoss]:
    """Return the losses of the node's own guests."""
    owned = [vmid for vmid, guest in sorted(survey.inventory["guests"].items()) if guest["node"] == node]
    return [loss for loss in map(survey.find_loss, owned) if loss]


def check_marked_jobs(survey: GuestSurvey, node: str) -> Iterator[Finding]:
    """Yield an error for each job whose removal would delete what may be the only copy of a disk."""
    for loss in list_losses(survey, node):
        for name, job in survey.inventory["guests"][loss.guest]["jobs"].items():
            if job["deletes_replica"]:
                yield found("rebuild-job-removal", job=name, guest=loss.guest, node=node)


def check_ha_starts(survey: GuestSurvey, losses: list[DiskLoss]) -> Iterator[Finding]:
    """Yield a warning if HA would start guests that could be recovered first."""
    services = {loss.guest: survey.inventory["guests"][loss.guest]["ha"] for loss in losses if loss.holder}
    if guests := [
        vmid for vmid, service in services.items() if service and service["requested"] == "started"
    ]:
        yield found("rebuild-ha-start", guests=guests)


def check_failback(survey: GuestSurvey, node: str, online: list[str]) -> Iterator[Finding]:
    """Yield a finding for each running guest that HA would try to move to a node that lacks its pool.

    A container that prefers the node stays stopped. A VM keeps running, and the return from a maintenance is
    tried only once.

    :param online: the other nodes.
    """
    for vmid, guest in sorted(survey.inventory["guests"].items()):
        service = guest["ha"]
        if not service or guest["node"] == node or not (storages := survey.list_lacking_pools(vmid, node)):
            continue
        if service["requested"] != "started" or service["state"] == "error":
            continue
        is_container = guest["folder"] == "lxc"
        if is_preferred(service, node, online):
            variant = "" if is_container else "vm"
        elif is_container and service["failback"] and service["origin"] == node:
            variant = "maintenance"
        else:
            continue
        pools = [f"{survey.inventory['pools'][name]['place']} (storage {name})" for name in storages]
        data: dict[str, Any] = {"guest": vmid, "node": node, "storages": storages}
        severity = "warning" if variant else "error"
        yield found(
            "rebuild-failback",
            variant,
            severity=severity,
            words={"pools": pools, "stay": format_stay(service)},
            **data,
        )
