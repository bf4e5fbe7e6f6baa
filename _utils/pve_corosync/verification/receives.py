"""The findings on guests whose disks an import can still roll back or destroy. Pure.

If a replication is cut off, the receiving process on the target waits for two hours. If HA or an operator
moves the guest to the target meanwhile, the receiver's eventual failure undoes all that the guest has written
there (``volume_import``, ZFSPoolPlugin.pm). The failing receiver of a migration destroys the volume that it
was importing, even if a repeated migration has since created a volume of that name.

The QEMU that an ended live migration has left on its target is reported here too. It endangers no disk, but
keeps its VM from starting on that node.
"""

from __future__ import annotations

from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.stalls import is_orphaned_import
from pve_corosync.findings import Finding, found
from pve_corosync.tools.transfers import is_incoming_vm

RECEIVING = "guest-disks-receiving"
ORPHANED = "import-orphaned"


def check_receives(cluster: Cluster, console: commands.Console | None = None) -> list[Finding]:
    """Return a warning for each node, skipped or not, that has an import which endangers a guest.

    :param console: The node's console on which the operator types the commands, or None if there is a master.
    """
    findings = []
    for name, node in cluster.answered.items():
        if guests := node.receiving_guests:
            command = format_end_receives(cluster, name, console)
            findings.append(found("guest-disks-receiving", command=command, node=name, guests=guests))
        for stall in node.stalls:
            if is_orphaned_import(stall) and not stall["job"]:
                command = _format_call(cluster, name, "pvesr.end_stalled", console)
                data: dict[str, Any] = {"node": name, "guest": stall["guest"], "volume": stall["volume"]}
                case = ""
                if is_incoming_vm(stall):
                    case = "vm-here" if stall["peer"] == name else "vm"
                findings.append(found("import-orphaned", case, command=command, **data))
    return findings


def format_end_receives(cluster: Cluster, node: str, console: commands.Console | None = None) -> str:
    """Return the command that ends the imports into the disks of guests that are now on this node.

    Such an import is left over from a replication to the node. Its failure would roll the disk back.
    """
    call = f"pvesr.end_receives {','.join(cluster.node(node).receiving_guests)}"
    return _format_call(cluster, node, call, console)


def _format_call(cluster: Cluster, node: str, call: str, console: commands.Console | None) -> str:
    return console.command(call, [node]) if console else commands.salt([cluster.get_minion(node)], call)
