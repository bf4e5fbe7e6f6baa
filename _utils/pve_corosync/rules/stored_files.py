"""Rules about the files that this project stores, on the nodes and on the master."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found


def check_stored_files(cluster: Cluster) -> Iterator[Finding]:
    """No file that this project stored on a node was found damaged."""
    for name, node in cluster.nodes.items():
        yield from report_damaged(node.damaged, name)


def check_noout(cluster: Cluster) -> Iterator[Finding]:
    """No node has a note that a reboot has set Ceph's flag ``noout``."""
    for name, node in cluster.nodes.items():
        if node.noout:
            yield found("ceph-noout", node=name, osds=node.noout, words={"minion": node.minion or name})


def check_free_space(cluster: Cluster) -> Iterator[Finding]:
    """No node is about to run out of space or inodes: with a full disk, it cannot fail over."""
    for name, node in cluster.nodes.items():
        for row in () if node.disk else node.low_disks:
            yield found("disk-low", row["lacks"], node=name, **row)


def report_damaged(damaged: Iterable[Mapping[str, Any]], node: str | None = None) -> Iterator[Finding]:
    """Yield a finding for each damaged file of a node, or else of the master."""
    for file in damaged:
        leftovers = [file["path"], file["backup"]] if file["in_place"] else [file["backup"]]
        values = {"machine": node or "the master", "remove": shlex.join(["rm", *leftovers])}
        variant = "" if file["in_place"] else "gone"
        yield found(
            "file-damaged", variant, node=node, path=file["path"], backup=file["backup"], words=values
        )
