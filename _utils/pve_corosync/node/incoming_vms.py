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
from pve_corosync.node import etc_pve_client, files, processes, replica_guard, storages, subprocesses
from pve_corosync.node.cluster_file import read_etc_pve
from pve_corosync.node.processes import Process
from pve_corosync.node.qemu import query
from pve_corosync.node.transfer_peers import TransferPeer
from pve_corosync.node.wait import poll_until
from pve_corosync.tools import guests, zfs
from pve_corosync.tools.connections import Connection
from pve_corosync.tools.qemu import DRIVE_PREFIX, locate_drives
from pve_corosync.tools.transfers import MIGRATION_PORTS

log = logging.getLogger(__name__)

#: seconds by which the source's clock, which dates the snapshots, may be ahead. HA takes longer to recover.
CLOCK_SKEW_S = 60
#: seconds for QEMU to exit, which includes freeing the VM's memory.
END_TIMEOUT = 30.0
ZVOLS = "/dev/zvol/"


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
    snapshots = _find_snapshots(qemu, guest)
    if not (drives := {drive: name for drive, name in snapshots.items() if not name or _is_written(name)}):
        return {}
    disks = guests.map_disks(read_etc_pve(f"nodes/{files.host()}/qemu-server/{guest}.conf") or "")
    return {disks.get(drive, drive): snapshot for drive, snapshot in drives.items()}


def _find_snapshots(qemu: Process, guest: str) -> dict[str, str]:
    """Return ``{drive: its snapshot from before the migration, or ""}`` of the exported disks.

    QEMU is asked for their locations, because a disk that is not replicated may get another name here. The
    newest snapshot will not do, because this node replicates the VM once HA has recovered it here.
    """
    drives = [row["id"].removeprefix(DRIVE_PREFIX) for row in query(guest, "query-block-exports")]
    paths = locate_drives(query(guest, "query-block")) if drives else {}
    snapshots = dict.fromkeys(drives, "")
    before = time.time() - qemu.age + CLOCK_SKEW_S
    try:
        for drive in drives:
            if (path := paths.get(drive, "")).startswith(ZVOLS):
                dataset = path.removeprefix(ZVOLS)
                snapshots[drive] = zfs.find_rollback_snapshot(storages.read_snapshots(), dataset, before)
    except files.Failed as exc:
        log.warning("the snapshots of VM %s are not known: %s", guest, exc)
    return snapshots


def _is_written(snapshot: str) -> bool:
    """Return whether a dataset may have changed since a snapshot."""
    dataset, _, name = snapshot.partition("@")
    command = ["zfs", "get", "-Hp", "-o", "value", f"written@{name}", dataset]
    return subprocesses.run(command, storages.TIMEOUT).out.strip() != "0"


def roll_back(qemu: Process, guest: str, snapshot: str, *options: str) -> None:
    """Discard a migration's writes to a replica.

    ZFS also rolls back a volume that is in use. Only the waiting QEMU proves that no guest runs on it.

    :raises files.Failed: QEMU no longer reports that it waits, or ZFS refuses.
    """
    # With ``cache=writeback``, the kernel may still hold writes, which would land after the rollback.
    subprocesses.run(["blockdev", "--flushbufs", ZVOLS + snapshot.partition("@")[0]], END_TIMEOUT)
    if not (_is_waiting(guest) and qemu.is_running()):
        raise files.Failed(f"VM {guest} was not rolled back: its QEMU no longer reports the state inmigrate")
    subprocesses.output(["zfs", "rollback", *options, snapshot], END_TIMEOUT)


def _restore_replicas(qemu: Process, guest: str) -> None:
    """Discard the migration's writes to the replicas of a VM that is elsewhere, before HA can boot them.

    The next replication would discard them too. Without ``-r``, ZFS refuses if that has already arrived.
    """
    for snapshot in filter(None, _find_snapshots(qemu, guest).values()):
        try:
            roll_back(qemu, guest, snapshot)
        except files.Failed as exc:
            log.warning("the replica was not rolled back to %s: %s", snapshot, exc)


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
    replica_guard.resume_jobs(qemu, guest)
    if owner == files.host():
        qemu.send_signal(signal.SIGTERM)
    else:
        _restore_replicas(qemu, guest)
        if qemu.is_running():  # or ``qm`` would stop the QEMU of the next migration
            subprocesses.output(["qm", "stop", guest, "--skiplock", "--migratedfrom", owner], END_TIMEOUT)
    poll_until(lambda: processes.describe_survivors([qemu]), END_TIMEOUT)
