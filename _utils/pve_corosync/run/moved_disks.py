"""Asks the nodes whether a failed disk move has left a running VM on the wrong volume."""

from __future__ import annotations

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.plan import phases
from pve_corosync.run.backend import RunBackend

#: seconds to wait for a node. It is short, because status also asks in an outage.
WAIT_S = 10.0


def add_moved_disks(backend: RunBackend, cluster: Cluster, only: str = "") -> Cluster:
    """Return the cluster with the fact ``moved_disks``. A node without a failed disk move is not called.

    :param only: The one node to ask, as on a console. The default is all.
    """
    names = [name for name, node in cluster.answered.items() if node.failed_moves and only in ("", name)]
    if not names:
        return cluster
    values, errors = phases.values(names, backend.call_nodes(names, "pve_guests.moved_disks", {}, WAIT_S))
    for node in map(cluster.node, names):
        rows, problem = response_schemas.checked(values.get(node.name), response_schemas.MOVED_DISKS)
        if rows is None:
            rows = dict.fromkeys(node.failed_moves, {"disks": [], "error": errors.get(node.name) or problem})
        cluster = cluster.with_nodes(node.with_facts(moved_disks=rows))
    return cluster
