"""Rules about damaged files of this project, a node's free disk space, and a leftover Ceph ``noout``."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found


def check_stored_files(cluster: Cluster) -> Iterator[Finding]:
    """Report the files that this project has stored on a node, and that were found damaged."""
    for name, node in cluster.nodes.items():
        yield from report_damaged(node.damaged, name)


def check_noout(cluster: Cluster) -> Iterator[Finding]:
    """Report the nodes on whose OSDs ``corosync.reboot`` has set Ceph's ``noout``, and not yet removed it."""
    for name, node in cluster.nodes.items():
        if node.noout:
            yield found("ceph-noout", node=name, osds=node.noout, words={"minion": node.minion or name})


def check_free_space(cluster: Cluster) -> Iterator[Finding]:
    """Report the nodes that are low on disk space or inodes. A node with a full disk cannot fail over.

    A node that already reports that it cannot write files is left out.
    """
    for name, node in cluster.nodes.items():
        for row in () if node.disk else node.low_disks:
            yield found("disk-low", row["lacks"], node=name, **row)


def report_damaged(damaged: Iterable[Mapping[str, Any]], node: str | None = None) -> Iterator[Finding]:
    """Yield a finding for each damaged file of a node, or of the master if ``node`` is None."""
    for file in damaged:
        leftovers = [file["path"], file["backup"]] if file["in_place"] else [file["backup"]]
        values = {"machine": node or "the master", "remove": shlex.join(["rm", *leftovers])}
        variant = "" if file["in_place"] else "gone"
        yield found(
            "file-damaged", variant, node=node, path=file["path"], backup=file["backup"], words=values
        )
