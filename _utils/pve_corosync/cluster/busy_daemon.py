"""Corosync daemons that answer no request because their network loses packets. Pure.

Corosync defers every request while its membership changes (exec/ipc_glue.c, cs_ipcs_msg_process). On a
network that loses packets, one change can last until the loss ends, so waiting is useless. Such a daemon is
presumed to have no quorum, and to run its local corosync.conf. Each step of a run verifies its effect in any
case.
"""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.quality import measure_path
from pve_corosync.cluster.node import Node


def presume_busy_daemons(cluster: Cluster) -> Cluster:
    """Return the cluster with a presumed state for each unresponsive Corosync that has a failing link.

    A link is failing if it is unstable for a reason other than a long round trip. The daemon is presumed to
    have no quorum, and to run its local corosync.conf.
    """
    busy = [
        node
        for node in cluster.answered.values()
        if node.is_unresponsive and _has_unstable_link(cluster, node)
    ]
    return cluster.with_nodes(*(_presume_state(cluster, node) for node in busy)) if busy else cluster


def is_presumed(node: Node) -> bool:
    return bool(node.quorum.get("presumed"))


def is_presumption_refuted(cluster: Cluster) -> bool:
    """Return whether later tests find no failing link on a node whose Corosync was presumed inquorate.

    :func:`presume_busy_daemons` presumes that of an unresponsive Corosync only because of a failing link.
    """
    return any(
        is_presumed(node) and not _has_unstable_link(cluster, node) for node in cluster.answered.values()
    )


def _list_paths(node: Node) -> dict[tuple[str, int], dict[str, str]]:
    """Return ``{(peer, link): {node: address}}`` of a node's links, from its local corosync.conf."""
    return {
        (peer, number): {node.name: addresses[node.name], peer: address}
        for number, addresses in node.configured.items()
        for peer, address in addresses.items()
        if peer != node.name and node.name in addresses
    }


def _has_unstable_link(cluster: Cluster, node: Node) -> bool:
    qualities = (measure_path(cluster, ends) for ends in _list_paths(node).values())
    return any(quality and quality.is_failing for quality in qualities)


def _presume_state(cluster: Cluster, node: Node) -> Node:
    rows = {row["name"]: {"nodeid": row["nodeid"], "addresses": row["addresses"]} for row in node.conf.nodes}
    nodeid = rows[node.name]["nodeid"]
    presumed: dict[str, Any] = {"quorum": {"quorate": False, "members": [nodeid], "presumed": True}}
    presumed["pmxcfs"] = node.pmxcfs | {"writable": False}
    if not node.runs:
        view = node.conf
        identity = {"version": view.version, "cluster_name": view.cluster_name, "nodeid": nodeid}
        presumed["runtime"] = identity | {"nodes": rows, "interfaces": view.interfaces}
    if not node.links:
        presumed["links"] = {}
        for (peer, number), ends in _list_paths(node).items():
            is_answered = measure_path(cluster, ends) is not None
            presumed["links"].setdefault(peer, {})[number] = {"connected": is_answered}
    return node.with_facts(**presumed)
