"""Findings on services of Proxmox VE that are down, and on HA services that have failed. Pure.

The findings are only warnings, because a run never starts a service that it has not stopped itself.
"""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found


def find_stopped_services(cluster: Cluster) -> dict[str, list[str]]:
    """Return ``{service: nodes}`` of the services that are enabled and do not run."""
    stopped: dict[str, list[str]] = {}
    for name, node in cluster.members.items():
        for service in node.stopped_services:
            stopped.setdefault(service, []).append(name)
    return stopped


def check_services(cluster: Cluster) -> list[Finding]:
    """Return a warning for each stopped service, each HA service in ``error``, and a stuck HA manager."""
    findings = []
    for service, nodes in find_stopped_services(cluster).items():
        start = commands.salt(map(cluster.get_minion, nodes), f"service.start {service}")
        findings.append(found("service-stopped", command=start, service=service, nodes=nodes))
    return findings + _check_ha_services(cluster) + _check_ha_manager(cluster)


def _check_ha_manager(cluster: Cluster) -> list[Finding]:
    """Return a finding if the HA manager has stopped updating its status.

    The nodes' clocks may differ. While the manager's node is a member, the status therefore counts as overdue
    only if that node itself reports so.
    """
    for node in cluster.members.values():
        if node.ha.get("lacks_manager") and (manager := node.ha.get("late_manager")):
            is_member = node.nodelist.get(manager, {}).get("nodeid") in node.members
            if not is_member or cluster.node(manager).ha.get("late_manager"):
                place = manager if is_member else node.name
                return [found("ha-manager-stuck", node=manager, words={"place": place})]
    return []


def _check_ha_services(cluster: Cluster) -> list[Finding]:
    """Return a warning for each HA service in the state ``error``.

    Nodes without quorum are ignored, because their HA status is outdated. Guests that lack disks are omitted,
    because they have a finding of their own.
    """
    nodes = cluster.members.values()
    failed = {name for node in nodes if node.quorate for name in node.ha.get("failed") or ()}
    diskless = {vmid for node in nodes for vmid in node.missing_disks}
    return [
        found("ha-service-failed", service=name)
        for name in sorted(failed)
        if name.partition(":")[2] not in diskless
    ]
