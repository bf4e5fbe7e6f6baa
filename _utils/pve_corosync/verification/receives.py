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
            call = f"pvesr.end_receives {','.join(guests)}"
            command = (
                console.command(call, [name]) if console else commands.salt([cluster.get_minion(name)], call)
            )
            findings.append(found("guest-disks-receiving", command=command, node=name, guests=guests))
    return findings
