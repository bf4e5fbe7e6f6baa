"""Finding the running VMs that a failed disk move has left on a volume which their file does not name.

The task switches QEMU to the new volume, and then writes the VM's file. If that write fails, as it does
without quorum, the task frees the new volume, and QEMU keeps using it (``move_vm_disk`` in PVE/API2/Qemu.pm).
The next start goes back to the old volume.
"""

from __future__ import annotations

import glob
import os
import time

from pve_corosync.node import files, qemu, subprocesses, tasks
from pve_corosync.node.cluster_file import read_etc_pve
from pve_corosync.node.processes import ProcessTable
from pve_corosync.texts import decode_utf8
from pve_corosync.tools import guests
from pve_corosync.tools.qemu import MovedDisk, locate_drives, normalize_path
from pve_corosync.tools.tasks import MOVE_DISK

#: has a file for each VM that was found on a wrong volume, because the index forgets the task in time.
MARKS = f"{files.RUN_DIR}/moved-disks"
#: seconds for ``pvesm path``.
PATH_TIMEOUT = 6.0


def list_suspects(table: ProcessTable) -> list[str]:
    """Return the VMs of which a disk move has failed since their QEMU started.

    It starts no program, and reads nothing that can block, so the facts may use it in an outage.
    """
    marks = glob.glob(f"{glob.escape(files.path(MARKS))}/*")
    failed = {os.path.basename(path): files.changed(path) for path in marks}
    moves = [task for task in tasks.list_ended() if task.type == MOVE_DISK]
    failed |= {task.id: task.ended or 0 for task in moves if task.has_failed}
    vms = qemu.find_vms(table) if failed else {}
    return sorted(vmid for process, vmid in vms.items() if failed.get(vmid, 0) > time.time() - process.age)


def compare_disks(guest: str) -> list[MovedDisk]:
    """Return the disks of a running VM for which QEMU uses another volume than the VM's file names.

    :raises files.Failed: It is not known.
    """
    config = _read_config(guest)
    used = locate_drives(qemu.query(guest, "query-block"))
    volumes = {drive: volume for drive, volume in guests.map_disks(config).items() if drive in used}
    commands = {drive: ["pvesm", "path", volume] for drive, volume in volumes.items()}
    moved = []
    for drive, result in subprocesses.run_all(commands, PATH_TIMEOUT).items():
        if result.rc != 0:
            raise files.Failed(f"pvesm path {volumes[drive]}: {result.complaint}")
        if not used[drive]:
            raise files.Failed(f"QEMU has {drive} on a kind of storage that cannot be compared")
        if used[drive] != normalize_path(decode_utf8(result.out)):
            moved.append(MovedDisk(drive=drive, volume=volumes[drive], path=used[drive]))
    if moved and _read_config(guest) != config:
        raise files.Failed("its configuration has changed during the check")
    if moved:
        files.write_json(f"{files.path(MARKS)}/{guest}", {})
    return moved


def _read_config(guest: str) -> str:
    name = f"nodes/{files.host()}/qemu-server/{guest}.conf"
    if config := read_etc_pve(name):
        return decode_utf8(config)
    raise files.Failed(f"/etc/pve/{name} is missing or empty")
