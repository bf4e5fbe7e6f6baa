"""Asks the nodes whether a failed disk move has left a running VM on the wrong volume."""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import MOVED_DISKS
from pve_corosync.run.backend import RunBackend, ask_nodes

#: seconds to wait for a node. It is short, because status also asks in an outage.
WAIT_S = 10.0


def add_moved_disks(backend: RunBackend, cluster: Cluster, only: str = "") -> Cluster:
    """Return the cluster with the fact ``moved_disks``. A node without a failed disk move is not called.

    :param only: The one node to ask, as on a console. The default is all.
    """
    names = [name for name, node in cluster.answered.items() if node.failed_moves and only in ("", name)]
    values, errors = ask_nodes(backend, names, "pve_guests.moved_disks", {}, WAIT_S, MOVED_DISKS)
    for node in map(cluster.node, names):
        unknown: dict[str, Any] = {"disks": [], "error": errors.get(node.name)}
        rows = values.get(node.name, dict.fromkeys(node.failed_moves, unknown))
        cluster = cluster.with_nodes(node.with_facts(moved_disks=rows))
    return cluster
