"""Asking rebuilt nodes which disks their guests lack, and the other nodes for replicas."""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.plan import phases
from pve_corosync.run.backend import MasterBackend


def add_missing_disks(backend: MasterBackend, cluster: Cluster) -> Cluster:
    """Return the cluster with the facts ``missing_disks``, ``disks_error`` and ``replicas``.

    Only nodes that report ``disks_in_doubt`` are asked, and only once. A healthy cluster costs no call.
    """

    def ask(nodes: list[str], function: str, schema: Any) -> dict[str, tuple[Any, str]]:
        answers = backend.call_nodes(nodes, function, {}, backend.settings["exit_timeout"]) if nodes else {}
        values, errors = phases.values(nodes, answers)
        checked = {name: response_schemas.checked(value, schema) for name, value in values.items()}
        return checked | {name: (None, error) for name, error in errors.items()}

    quorate = [name for name, node in cluster.answered.items() if node.quorate and node.writable]
    doubtful = [name for name in quorate if cluster.node(name).disks_in_doubt]
    missing = ask(doubtful, "pve_guests.missing_disks", response_schemas.MISSING_DISKS)
    for name, (guests, error) in missing.items():
        node = cluster.node(name).with_facts(missing_disks=guests, disks_error=error, disks_in_doubt=False)
        cluster = cluster.with_nodes(node)
    if any(guests for guests, _error in missing.values()):
        for name, (ages, _error) in ask(quorate, "pve_guests.replicas", response_schemas.REPLICAS).items():
            cluster = cluster.with_nodes(cluster.node(name).with_facts(replicas=ages))
    return cluster
