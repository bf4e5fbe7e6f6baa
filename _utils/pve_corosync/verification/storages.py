"""Findings on storages that Proxmox VE reports as inactive. Pure.

The findings are warnings, and not items of the exit checklist, because no run can repair a storage.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found


def check_storages(cluster: Cluster) -> list[Finding]:
    """Return a warning for each inactive storage, and for nodes that could not read their storages' state.

    :param cluster: The cluster with the facts that are gathered for the exit checklist. A node without these
        facts, or without ``/etc/pve``, gets no finding.
    """
    inactive: dict[str, list[str]] = {}
    unread: dict[str, list[str]] = {}
    for name, node in cluster.members.items():
        for storage, is_active in node.storages.items():
            if not is_active:
                inactive.setdefault(storage, []).append(name)
        if node.storage_problem and node.mounted:
            unread.setdefault(node.storage_problem, []).append(name)
    findings = [
        found("storage-inactive", storage=storage, nodes=nodes) for storage, nodes in sorted(inactive.items())
    ]
    return findings + [found("storage-unknown", nodes=nodes, why=why) for why, nodes in unread.items()]
