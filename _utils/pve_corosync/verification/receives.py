"""The findings on guests whose disks a replication can still roll back. Pure.

The receiving end of a send that was cut off waits for two hours. If HA or an operator moves the guest there
meanwhile, the receiver's failure undoes all that the guest has written (``volume_import``, ZFSPoolPlugin.pm).
"""

from __future__ import annotations

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding, found

RECEIVING = "guest-disks-receiving"


def check_receives(cluster: Cluster, console: commands.Console | None = None) -> list[Finding]:
    """Return a warning for each node that receives into disks of its own guests, also if it is skipped.

    :param console: where the command is typed, if there is no master.
    """
    findings = []
    for name, node in cluster.answered.items():
        if guests := node.receiving_guests:
            command = format_end_receives(cluster, name, console)
            findings.append(found("guest-disks-receiving", command=command, node=name, guests=guests))
    return findings


def format_end_receives(cluster: Cluster, node: str, console: commands.Console | None = None) -> str:
    """Return the command that ends the receives into the disks of a node's own guests."""
    call = f"pvesr.end_receives {','.join(cluster.node(node).receiving_guests)}"
    return console.command(call, [node]) if console else commands.salt([cluster.get_minion(node)], call)
