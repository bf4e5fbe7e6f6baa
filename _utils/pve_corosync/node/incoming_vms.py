"""Judging and ending the QEMU that waits on this node for the rest of a live migration.

After a network cut, this QEMU can outlive its migration. Proxmox VE takes it for the running VM, because it
checks only the pid file (``vm_running_locally`` in PVE/QemuServer/Helpers.pm). ``node.transfers`` finds it,
and ``node.stalled_transfers`` has it judged once it receives nothing.
"""

from __future__ import annotations

import json
import logging
import signal
import socket
from dataclasses import replace
from typing import Any

from pve_corosync.cluster.stalls import list_migrations
from pve_corosync.node import etc_pve_client, files, processes
from pve_corosync.node.processes import Process
from pve_corosync.node.transfer_peers import TransferPeer, read_etc_pve
from pve_corosync.node.wait import poll_until
from pve_corosync.tools import guests
from pve_corosync.tools.connections import Connection
from pve_corosync.tools.transfers import MIGRATION_PORTS

log = logging.getLogger(__name__)

#: seconds for each answer of QEMU. It talks to one client at a time, so pvestatd may be first.
QMP_TIMEOUT = 2.0
#: seconds for QEMU to exit, which includes freeing the VM's memory.
END_TIMEOUT = 30.0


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
    """Return whether a VM's QEMU reports the state ``inmigrate``; False if it does not answer in time.

    The protocol is described in QEMU's docs/interop/qmp-spec.rst.
    """
    try:
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.settimeout(QMP_TIMEOUT)
            monitor.connect(files.path(f"/run/qemu-server/{guest}.qmp"))
            monitor.sendall(b'{"execute": "qmp_capabilities"}\n{"execute": "query-status", "id": "ours"}\n')
            for message in map(json.loads, monitor.makefile("rb")):
                if message.get("id") == "ours":
                    return message["return"]["status"] == "inmigrate"
    except (OSError, ValueError, KeyError) as exc:
        log.info("the QEMU of VM %s has not reported its state: %r", guest, exc)
    return False


def end_vm(qemu: Process, guest: str) -> None:
    """End an orphaned QEMU with the signal that a failed migration would send, and wait until it is gone.

    ``qm stop`` is of no use. With ``--migratedfrom`` it needs the VM's file on the source, and without that
    option it tells HA to keep the VM stopped.

    :raises files.Failed: QEMU no longer reports that it waits, or is still running after the timeout.
    """
    if not _is_waiting(guest) and qemu.is_running():
        raise files.Failed(f"the QEMU of VM {guest} was not ended: it no longer reports the state inmigrate")
    log.info("ending the QEMU of VM %s (pid %s), whose migration has ended", guest, qemu.pid)
    qemu.send_signal(signal.SIGTERM)
    poll_until(lambda: processes.describe_survivors([qemu]), END_TIMEOUT)
