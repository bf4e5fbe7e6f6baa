"""Asks the nodes for the guests that an interrupted task has left locked or stopped."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import INTERRUPTED_GUESTS
from pve_corosync.run.backend import RunBackend, ask_nodes


def add_interrupted_guests(backend: RunBackend, cluster: Cluster) -> Cluster:
    """Return the cluster with each node's answer to ``pve_guests.interrupted`` as the fact ``guests``.

    Only nodes that can write to ``/etc/pve`` are asked. Any other node may see outdated locks, and could not
    remove one.
    """
    nodes = [name for name, node in cluster.answered.items() if node.writable]
    wait = backend.settings["phase_timeout"]
    answers = ask_nodes(backend, nodes, "pve_guests.interrupted", {}, wait, INTERRUPTED_GUESTS)[0]
    for name, guests in answers.items():
        cluster = cluster.with_nodes(cluster.node(name).with_facts(guests=guests))
    return cluster
