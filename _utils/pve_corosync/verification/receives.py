"""The findings on guests whose disks an import can still roll back or destroy. Pure.

If a replication is cut off, the receiving process on the target waits for two hours. If HA or an operator
moves the guest to the target meanwhile, the receiver's eventual failure undoes all that the guest has written
there (``volume_import``, ZFSPoolPlugin.pm). The failing receiver of a migration destroys the volume that it
was importing, even if a repeated migration has since created a volume of that name.

The QEMU that an ended live migration has left on its target is reported here too. It endangers no disk, but
keeps its VM from starting on that node. So are the disks that such a migration has left half written, and
those that a failed move has left on the wrong volume.
"""

from __future__ import annotations

import posixpath
import shlex
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.stalls import Stall, is_orphaned_import
from pve_corosync.findings import Finding, found
from pve_corosync.tools.transfers import is_incoming_vm

RECEIVING = "guest-disks-receiving"
ORPHANED = "import-orphaned"
HALF_WRITTEN = "disk-half-written"
MOVE_FAILED = "disk-move-failed"


def check_receives(cluster: Cluster, console: commands.Console | None = None) -> list[Finding]:
    """Return a warning for each import or failed disk move that endangers a guest, also on a skipped node.

    :param console: The node's console on which the operator types the commands, or None if there is a master.
    """
    findings = []
    for name, node in cluster.answered.items():
        if guests := node.receiving_guests:
            command = format_end_receives(cluster, name, console)
            findings.append(found("guest-disks-receiving", command=command, node=name, guests=guests))
        for stall in node.stalls:
            if stall.get("half_written"):
                findings.append(_report_half_written(cluster, name, stall, console))
            elif is_orphaned_import(stall) and not stall["job"]:
                command = _format_call(cluster, name, "pvesr.end_stalled", console)
                data: dict[str, Any] = {"node": name, "guest": stall["guest"], "volume": stall["volume"]}
                case = ""
                if is_incoming_vm(stall):
                    case = "vm-here" if stall["peer"] == name else "vm"
                findings.append(found("import-orphaned", case, command=command, **data))
        for guest, jobs in node.abandoned_jobs.items():
            words = {"enable": " && ".join(shlex.join(["pvesr", "enable", job]) for job in jobs)}
            findings.append(found(HALF_WRITTEN, "booted", node=name, guest=guest, jobs=jobs, words=words))
        findings += check_moved_disks(cluster, name, console)
    return findings


def _report_half_written(
    cluster: Cluster, node: str, stall: Stall, console: commands.Console | None
) -> Finding:
    disks = stall["half_written"]
    data: dict[str, Any] = {"node": node, "guest": stall["guest"], "volumes": [*disks]}
    if not all(disks.values()):
        return found(HALF_WRITTEN, "no-snapshot", **data)
    call = f"pvesr.end_stalled roll_back={shlex.quote(stall['guest'])}"
    return found(HALF_WRITTEN, command=_format_call(cluster, node, call, console), **data)


def check_moved_disks(cluster: Cluster, node: str, console: commands.Console | None = None) -> list[Finding]:
    """Return a warning for each disk that a failed move has left on the wrong volume, or may have.

    A second move saves the data, because it copies from the volume that QEMU uses.
    """
    findings = []
    for guest, row in cluster.node(node).moved_disks.items():
        if row["error"]:
            findings.append(found(MOVE_FAILED, "unknown", node=node, guest=guest, error=row["error"]))
        for disk in row["disks"]:
            steps = [["qm", "disk", "move", guest, disk["drive"], "STORAGE"]]
            # With ``-drive``, QEMU reopens a raw image by its name when it leaves it. If the file is gone,
            # the second move fails at its end (measured with QEMU 7.2). An empty file is enough.
            if disk["path"].startswith("/") and disk["path"].endswith(".raw"):
                steps[:0] = [["mkdir", "-p", posixpath.dirname(disk["path"])], ["touch", disk["path"]]]
            command = _format_call(cluster, node, _format_shell(steps), console)
            findings.append(found(MOVE_FAILED, command=command, node=node, guest=guest, **disk))
    return findings


def format_end_receives(cluster: Cluster, node: str, console: commands.Console | None = None) -> str:
    """Return the command that ends the imports into the disks of guests that are now on this node.

    Such an import is left over from a replication to the node. Its failure would roll the disk back.
    """
    call = f"pvesr.end_receives {','.join(cluster.node(node).receiving_guests)}"
    return _format_call(cluster, node, call, console)


def _format_shell(steps: list[list[str]]) -> str:
    return f"cmd.run {shlex.quote(' && '.join(map(shlex.join, steps)))}"


def _format_call(cluster: Cluster, node: str, call: str, console: commands.Console | None) -> str:
    return console.command(call, [node]) if console else commands.salt([cluster.get_minion(node)], call)
