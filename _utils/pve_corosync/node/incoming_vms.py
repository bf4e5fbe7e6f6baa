"""Judging and ending the QEMU that waits on this node for the rest of a live migration.

After a network cut, this QEMU can outlive its migration. Proxmox VE takes it for the running VM, because it
checks only the pid file (``vm_running_locally`` in PVE/QemuServer/Helpers.pm). ``node.transfers`` finds it,
and ``node.stalled_transfers`` has it judged once it receives nothing.
"""

from __future__ import annotations

import logging
import signal
import time
from dataclasses import replace
from typing import Any

from pve_corosync.cluster.stalls import list_migrations
from pve_corosync.node import etc_pve_client, files, processes, storages, subprocesses
from pve_corosync.node.processes import Process
from pve_corosync.node.qemu import query
from pve_corosync.node.transfer_peers import TransferPeer, read_etc_pve
from pve_corosync.node.wait import poll_until
from pve_corosync.tools import guests, pve, zfs
from pve_corosync.tools.connections import Connection
from pve_corosync.tools.corosync import OutputError
from pve_corosync.tools.qemu import DRIVE_PREFIX, locate_drives
from pve_corosync.tools.transfers import MIGRATION_PORTS

log = logging.getLogger(__name__)

#: seconds by which the source's clock, which dates the snapshots, may be ahead. HA takes longer to recover.
CLOCK_SKEW_S = 60
#: seconds for QEMU to exit, which includes freeing the VM's memory.
END_TIMEOUT = 30.0
ZVOLS = "/dev/zvol/"
#: has a file for each QEMU with half-written disks, with the replication jobs that were disabled for it.
PAUSED_JOBS = f"{files.RUN_DIR}/paused-jobs"


def choose_connection(qemu: Process, login: dict[str, Any], table: list[Connection]) -> Connection:
    """Return the connection whose silence makes an incoming VM suspect.

    In an insecure migration, QEMU holds it. A tunnel is another login than the one that has started QEMU, so
    the most silent login of the source stands for it. Without any connection, QEMU has been alone since its
    start.
    """
    inodes = qemu.list_sockets()
    of_source = [row for row in table if row.peer == login["from"]]
    direct = [row for row in of_source if row.port in MIGRATION_PORTS and row.inode in inodes]
    logins = [row for row in of_source if row.port == login["to_port"]]
    closed = Connection(login["to_port"], login["from"], login["from_port"], 0, qemu.age, 0)
    chosen = max(direct or logins or [closed], key=lambda row: row.silent_s)
    return replace(chosen, silent_s=min(chosen.silent_s, qemu.age))


def is_orphan(guest: str, owner: str) -> bool:
    """Return whether the QEMU of an incoming VM is proven to wait in vain.

    Either the VM's file is on another node, which answers and has no migration of it. Or the file is here
    without a lock, as after HA's recovery. If it is here and locked, the migration is in its last moment, and
    this QEMU may be the only copy of the VM.

    The order matters, because a migration can finish meanwhile. It moves the file before its task ends, and
    QEMU leaves the state ``inmigrate`` before the lock is removed. So the file is read after the tasks, and
    QEMU is asked last.

    :param owner: The node that had the VM's file a moment ago. If it is "", no node answers.
    """
    is_here = owner == files.host()
    if not is_here:
        of_owner = TransferPeer(owner).list_processes()
        # ``age=0`` also counts a later attempt, which removes the QEMU by itself if it leads here.
        if not of_owner or list_migrations(of_owner, guest, age=0):
            return False
    # Without quorum, /etc/pve may not show that the file has moved. A write proves that it is up to date.
    if etc_pve_client.why_no_write():
        return False
    config = read_etc_pve(f"nodes/{owner}/qemu-server/{guest}.conf")
    if not config or (is_here and guests.find_lock(config)):
        return False
    return _is_waiting(guest)


def _is_waiting(guest: str) -> bool:
    """Return whether a VM's QEMU reports the state ``inmigrate``; False if it does not answer in time."""
    try:
        return query(guest, "query-status")["status"] == "inmigrate"
    except files.Failed as exc:
        log.info("%s", exc)
        return False


def find_half_written(qemu: Process, guest: str) -> dict[str, str]:
    """Return the disks that the migration has left half written, for a VM whose file is on this node.

    A live migration writes a local disk through an NBD export of this QEMU. If the disk has a replica here,
    it writes into that, in no order that the guest could recover from (``handle_replication`` in
    PVE/QemuMigrate.pm). HA would boot it as soon as the QEMU is gone.

    :returns: ``{volume: the ZFS snapshot to roll it back to, or "" if none is known}``.
    :raises files.Failed: QEMU does not answer, or ``/etc/pve`` cannot be read.
    """
    if not (drives := _find_written_drives(qemu, guest)):
        return {}
    disks = guests.map_disks(read_etc_pve(f"nodes/{files.host()}/qemu-server/{guest}.conf") or "")
    return {disks.get(drive, drive): snapshot for drive, snapshot in drives.items()}


def _find_written_drives(qemu: Process, guest: str) -> dict[str, str]:
    """Return ``{drive: snapshot or ""}`` of the exported disks, except replicas that are unchanged.

    QEMU is asked for their locations, because a disk that is not replicated may get another name here.
    """
    drives = [row["id"].removeprefix(DRIVE_PREFIX) for row in query(guest, "query-block-exports")]
    paths = locate_drives(query(guest, "query-block")) if drives else {}
    snapshots = {drive: _find_rollback(paths.get(drive, ""), qemu) for drive in drives}
    return {drive: snapshot for drive, snapshot in snapshots.items() if snapshot is not None}


def _find_rollback(path: str, qemu: Process) -> str | None:
    """Return a replica's snapshot from before the migration; "" if none is known; None if it is unchanged.

    The newest snapshot will not do, because this node replicates the VM once HA has recovered it here.
    """
    if not path.startswith(ZVOLS):
        return ""
    dataset = path.removeprefix(ZVOLS)
    before = time.time() - qemu.age + CLOCK_SKEW_S
    try:
        if not (snapshot := zfs.find_rollback_snapshot(storages.read_snapshots(), dataset, before)):
            return ""
        command = ["zfs", "get", "-Hp", "-o", "value", f"written@{snapshot.partition('@')[2]}", dataset]
        return None if subprocesses.output(command).strip() == "0" else snapshot
    except files.Failed as exc:
        log.warning("the state of %s is not known: %s", dataset, exc)
        return ""


def pause_replication(qemu: Process, guest: str) -> None:
    """Disable the replication jobs of a VM with half-written disks, until :func:`end_vm` ends its QEMU.

    The old node has the intact disks, and usually boots again by itself. A job would overwrite them there,
    and then delete the snapshot for the rollback here (``replicate`` in PVE/Replication.pm).
    """
    note = _locate_note(qemu, guest)
    for job, row in _list_jobs(guest).items():
        if row["enabled"] and qemu.is_running():
            files.write_json(note, [*(files.read_json(note) or ()), job])
            log.warning("disabling the replication job %s, whose VM has a half-written disk", job)
            subprocesses.output(["pvesr", "disable", job])


def _resume_replication(qemu: Process, guest: str) -> None:
    if paused := files.read_json(note := _locate_note(qemu, guest)):
        for job in _list_jobs(guest):
            if job in paused:
                subprocesses.output(["pvesr", "enable", job])
        files.remove(note)


def _locate_note(qemu: Process, guest: str) -> str:
    return files.path(f"{PAUSED_JOBS}/{guest}-{qemu.pid}")


def _list_jobs(guest: str) -> dict[str, dict]:
    try:
        jobs = pve.pvesr_list(subprocesses.output(["pvesr", "list"]))
    except OutputError as exc:
        raise files.Failed(str(exc)) from None
    return {job: row for job, row in jobs.items() if job.startswith(f"{guest}-")}


def _restore_replicas(qemu: Process, guest: str) -> None:
    """Discard the migration's writes to the replicas of a VM that is elsewhere, before HA can boot them.

    The next replication would discard them too. Without ``-r``, ZFS refuses if that has already arrived.
    """
    for snapshot in filter(None, _find_written_drives(qemu, guest).values()):
        if (result := subprocesses.run(["zfs", "rollback", snapshot], END_TIMEOUT)).rc != 0:
            log.warning("the replica was not rolled back to %s: %s", snapshot, result.complaint)


def end_vm(qemu: Process, guest: str, owner: str) -> None:
    """End an orphaned QEMU as a failed migration would, and wait until it is gone.

    ``qm stop --migratedfrom`` also releases the VM's volumes and devices on this node, but needs the VM's
    file on the other node. Without that option it would tell HA to keep the VM stopped. So if the file is
    here, QEMU only gets the signal that ``qm`` would send.

    :param owner: The node that has the VM's file.
    :raises files.Failed: QEMU no longer reports that it waits, or is still running after the timeout.
    """
    is_waiting = _is_waiting(guest)
    if not qemu.is_running():
        return
    if not is_waiting:
        raise files.Failed(f"the QEMU of VM {guest} was not ended: it no longer reports the state inmigrate")
    log.info("ending the QEMU of VM %s (pid %s), whose migration has ended", guest, qemu.pid)
    _resume_replication(qemu, guest)
    if owner == files.host():
        qemu.send_signal(signal.SIGTERM)
    else:
        _restore_replicas(qemu, guest)
        if qemu.is_running():  # or ``qm`` would stop the QEMU of the next migration
            subprocesses.output(["qm", "stop", guest, "--skiplock", "--migratedfrom", owner], END_TIMEOUT)
    poll_until(lambda: processes.describe_survivors([qemu]), END_TIMEOUT)
