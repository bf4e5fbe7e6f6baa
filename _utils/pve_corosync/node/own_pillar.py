"""Checking a pillar against this machine's own files and interfaces. No other node is asked."""

from __future__ import annotations

from typing import Any

from pve_corosync.cluster import facts as node_facts
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.pillar_match import Mismatch, find_mismatches
from pve_corosync.node import daemon, files
from pve_corosync.node.facts import read_local_conf
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.tools import corosync, hosts


def find_own_mismatches(
    config: ClusterConfig, minion: str | None, node: Node | None = None
) -> list[Mismatch]:
    """Return the values of the pillar that this machine contradicts.

    :param minion: This machine's minion id.
    :param node: The result of :func:`observe_self`, if the caller already has it.
    """
    node = node or observe_self(minion)
    return find_mismatches(Cluster({node.name: node}).toward(config.get_layout()))


def observe_self(minion: str | None) -> Node:
    """Return this machine with the facts that identify it: its links, its addresses and the node names."""
    results = daemon.query("cmap", "addresses")
    text = read_local_conf()
    runtime = daemon.parse_runtime(results)
    addresses = daemon.parse_output(corosync.ip_addresses, results["addresses"])
    known = node_facts.known_nodes(node_facts.described(text or None, "", []))
    name = node_facts.own_name(runtime, known, addresses, files.host())
    facts: dict[str, Any] = {"node": name, "minion": minion, "runtime": runtime, "addresses": addresses}
    facts["local"] = {"text": text} if text else None
    facts["names"] = hosts.names(files.read(files.path("/etc/hosts")) or b"", [*known])
    return Node(name, facts)
