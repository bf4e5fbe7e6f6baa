"""The warning on nodes whose sshd forbids forwarding. Pure.

A secure live migration sends the guest's memory through a socket that ssh forwards (PVE/QemuMigrate.pm).
"""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found

CODE = "forwarding-refused"


def describe_forbidden(cluster: Cluster, nodes: Collection[str]) -> list[Finding]:
    """Return the warning on the nodes that forbid it on the layout's primary network, if there are any."""
    words = {"addresses": [cluster.layout.primary_addresses[name] for name in cluster.members]}
    network = cluster.layout.primary
    return (
        [found(CODE, severity="warning", nodes=sorted(nodes), network=network, words=words)] if nodes else []
    )


def check_forwarding(cluster: Cluster) -> list[Finding]:
    """Return that warning from the logins of the exit checklist, for the nodes whose names have arrived."""
    addresses = cluster.layout.primary_addresses
    nodes = set()
    for node in cluster.members.values():
        for peer, row in (node.exit.get("ssh") or {}).items():
            if row and row.get("forwards") is False and node.published.get(peer) == addresses.get(peer):
                nodes.add(peer)
    return describe_forbidden(cluster, nodes)
