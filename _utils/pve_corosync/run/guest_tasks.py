"""Asks the nodes for the guests that an interrupted task has left locked or stopped."""

from __future__ import annotations

from pve_corosync.cluster import response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.plan import phases
from pve_corosync.run.backend import RunBackend


def add_interrupted_guests(backend: RunBackend, cluster: Cluster) -> Cluster:
    """Return the cluster with each node's answer to ``pve_guests.interrupted`` as the fact ``guests``.

    Only nodes that can write to ``/etc/pve`` are asked. Any other node may see outdated locks, and could not
    remove one.
    """
    nodes = [name for name, node in cluster.answered.items() if node.writable]
    if not nodes:
        return cluster
    answers = backend.call_nodes(nodes, "pve_guests.interrupted", {}, backend.settings["phase_timeout"])
    for name, answer in phases.values(nodes, answers)[0].items():
        guests = response_schemas.checked(answer, response_schemas.INTERRUPTED_GUESTS)[0]
        cluster = cluster.with_nodes(cluster.node(name).with_facts(guests=guests))
    return cluster
