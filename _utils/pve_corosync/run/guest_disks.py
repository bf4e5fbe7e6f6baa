"""Asking nodes which disks their guests lack, and the other nodes for replicas."""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.plan import phases
from pve_corosync.run.backend import MasterBackend


def add_missing_disks(backend: MasterBackend, cluster: Cluster) -> Cluster:
    """Return the cluster with the facts ``missing_disks``, ``disks_error`` and ``replicas``.

    A node that reports ``disks_in_doubt`` is asked about all its guests. Any other is asked about those that
    fail: HA recovers a guest without looking for its replica. A healthy cluster costs no call.
    """

    def ask(nodes: list[str], function: str, schema: Any, **kwargs: Any) -> dict[str, tuple[Any, str]]:
        wait = backend.settings["exit_timeout"]
        values, errors = phases.values(
            nodes, backend.call_nodes(nodes, function, kwargs, wait) if nodes else {}
        )
        checked = {name: response_schemas.checked(value, schema) for name, value in values.items()}
        return checked | {name: (None, error) for name, error in errors.items()}

    quorate = {name: node for name, node in cluster.answered.items() if node.quorate and node.writable}
    doubtful = [name for name, node in quorate.items() if node.disks_in_doubt]
    missing = ask(doubtful, "pve_guests.missing_disks", response_schemas.MISSING_DISKS)
    for name, node in quorate.items():
        if name not in doubtful and (failing := sorted(_list_failing_guests(node) - {*node.missing_disks})):
            answers = ask([name], "pve_guests.missing_disks", response_schemas.MISSING_DISKS, guests=failing)
            if guests := answers[name][0]:  # without an answer, the failure itself is still reported
                missing[name] = (node.missing_disks | guests, node.disks_error)
    for name, (guests, error) in missing.items():
        node = cluster.node(name).with_facts(missing_disks=guests, disks_error=error, disks_in_doubt=False)
        cluster = cluster.with_nodes(node)
    if any(guests for guests, _error in missing.values()):
        for name, (ages, _error) in ask([*quorate], "pve_guests.replicas", response_schemas.REPLICAS).items():
            cluster = cluster.with_nodes(cluster.node(name).with_facts(replicas=ages))
    return cluster


def _list_failing_guests(node: Node) -> set[str]:
    """Return the node's guests whose replication fails, or whose HA service is in the state ``error``.

    Both are among the facts of the exit checklist.
    """
    jobs = node.exit.get("jobs") or {}
    guests = {job.partition("-")[0] for job, row in jobs.items() if row["fail_count"]}
    services = ((node.exit.get("ha") or {}).get("status") or {}).get("services") or {}
    failed = [name for name, row in services.items() if (row["node"], row["state"]) == (node.name, "error")]
    return guests | {name.partition(":")[2] for name in failed}
