"""Findings on storages that Proxmox VE reports as inactive. Pure.

They are warnings and no checks of the checklist: no run can repair a storage.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found


def check_storages(cluster: Cluster) -> list[Finding]:
    """Return a warning for each inactive storage, and for each node that could not tell.

    :param cluster: with the exit facts. A node without them, or without ``/etc/pve``, has no finding.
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
