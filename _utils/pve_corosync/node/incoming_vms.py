"""Finding, asking and ending the QEMU that waits on this node for the rest of a live migration.

After a network cut, this QEMU can outlive its migration. Proxmox VE takes it for the running VM, because it
checks only the pid file (``vm_running_locally`` in PVE/QemuServer/Helpers.pm). ``node.stalled_transfers``
decides whether it is an orphan.
"""

from __future__ import annotations

import json
import logging
import re
import signal
import socket

from pve_corosync.node import files, processes
from pve_corosync.node.processes import Process, ProcessTable
from pve_corosync.node.wait import poll_until
from pve_corosync.tools.transfers import Transfer, find_migration_listeners

log = logging.getLogger(__name__)

#: seconds for each answer of QEMU. It talks to one client at a time, so pvestatd may be first.
QMP_TIMEOUT = 2.0
#: seconds for QEMU to exit, which includes freeing the VM's memory.
END_TIMEOUT = 30.0
_PID_FILE = re.compile(r"/run/qemu-server/([0-9]+)\.pid$", re.MULTILINE)


def list_listeners() -> set[int]:
    """Return the inodes of the sockets that listen where a live migration would arrive."""
    tables = [files.read_text(files.path(f"/proc/net/{name}")) for name in ("unix", "tcp", "tcp6")]
    return find_migration_listeners("".join(tables))


def find_vms(table: ProcessTable) -> dict[Process, Transfer]:
    """Return the QEMU processes that still listen for a migration, each as a ``receive`` without a volume.

    QEMU closes that socket when the VM has arrived (``socket_incoming_migration_end`` in its
    migration/socket.c), whereas ``-incoming`` stays on its command line. Nothing here can block, so the facts
    may use it in an outage: it reads neither a command line nor ``/etc/pve``, and does not ask QEMU.
    """
    listeners = list_listeners()
    if not listeners:
        return {}
    found = {}
    for qemu in table.list_trusted("kvm", "qemu-system-"):
        # QEMU keeps its pid file open. So a stale pid file, whose pid is in use again, misleads nobody.
        vmid = _PID_FILE.search("\n".join(qemu.list_open_files()))
        if vmid and listeners.intersection(qemu.list_sockets()):
            found[qemu] = Transfer(kind="receive", pid=qemu.pid, guest=vmid[1], job="", volume="", task="")
    return found


def is_waiting(guest: str) -> bool:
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
        log.info("the QEMU of VM %s has not told its state: %r", guest, exc)
    return False


def end_vm(qemu: Process, guest: str) -> None:
    """End an orphaned QEMU with the signal that a failed migration would send, and wait until it is gone.

    ``qm stop`` is of no use. With ``--migratedfrom`` it needs the VM's file on the source, and without that
    option it tells HA to keep the VM stopped.

    :raises files.Failed: QEMU no longer reports that it waits, or is still running after the timeout.
    """
    if not is_waiting(guest) and qemu.is_running():
        raise files.Failed(f"the QEMU of VM {guest} was not ended: it no longer reports the state inmigrate")
    log.info("ending the QEMU of VM %s (pid %s), whose migration has ended", guest, qemu.pid)
    qemu.send_signal(signal.SIGTERM)
    poll_until(lambda: processes.describe_survivors([qemu]), END_TIMEOUT)
