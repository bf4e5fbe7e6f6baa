"""Finding the replications, migrations and backups that run on this node, and ending a send or an import."""

from __future__ import annotations

import logging
import os
import signal
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.node import files, partial_volumes, processes, qemu, replication_state
from pve_corosync.node.processes import Process, ProcessTable
from pve_corosync.node.wait import poll_until
from pve_corosync.tools import ssh, system
from pve_corosync.tools.transfers import Transfer, find_migration_listeners, identify_transfer

log = logging.getLogger(__name__)

#: seconds to wait for a killed transfer to end: ZFS has to discard the incomplete stream, or the replication
#: job has to delete its snapshots.
END_TIMEOUT = 30.0


def list_transfers() -> list[Transfer]:
    """Return the replications, migrations, backups and imports that run on this node.

    It starts no program, and needs no quorum.
    """
    return [*find_transfers(ProcessTable()).values()]


def find_transfers(table: ProcessTable) -> dict[Process, Transfer]:
    """Return ``{process: transfer}`` for this node.

    A replication job that a migration runs counts as part of that migration.
    """
    transfers = _identify_processes(table, system.TASK_PREFIX) | find_imports(table)
    for pid, started in replication_state.read_running_jobs():
        process = processes.find_process(pid)
        if not process or process.started != started or process in transfers or not process.is_trusted():
            continue
        if job := _find_job(process):
            guest = job.partition("-")[0]
            transfers[process] = Transfer(kind="send", pid=pid, guest=guest, job=job, volume="", task="")
    return transfers


def find_imports(table: ProcessTable) -> dict[Process, Transfer]:
    """Return the processes that receive a disk (``pvesm import``) or a running VM (QEMU).

    A migration's ``pvesm import`` must also have been started over SSH without a terminal, because its
    command line alone proves little.
    """
    return find_vms(table) | {
        process: transfer
        for process, transfer in _identify_processes(table, "pvesm", "perl").items()
        if transfer["kind"] == "receive" and (transfer["job"] or read_login(process))
    }


def list_listeners() -> set[int]:
    """Return the inodes of the sockets that listen where a live migration would arrive."""
    return find_migration_listeners("".join(map(files.read_sockets, ("unix", "tcp", "tcp6"))))


def find_vms(table: ProcessTable) -> dict[Process, Transfer]:
    """Return the QEMU processes that still listen for a migration, each as a ``receive`` without a volume.

    QEMU closes that socket when the VM has arrived (``socket_incoming_migration_end`` in its
    migration/socket.c), whereas ``-incoming`` stays on its command line. Nothing here can block, so the facts
    may use it in an outage: it reads neither a command line nor ``/etc/pve``, and does not ask QEMU.
    """
    listeners = list_listeners()
    if not listeners:
        return {}
    return {
        process: Transfer(kind="receive", pid=process.pid, guest=vmid, job="", volume="", task="")
        for process, vmid in qemu.find_vms(table).items()
        if listeners.intersection(process.list_sockets())
    }


def read_login(process: Process) -> dict[str, Any] | None:
    """Return the SSH connection that started a process; None without one, or for a terminal login."""
    login = ssh.connection(process.read_variable("SSH_CONNECTION"))
    if not login or process.read_variable("SSH_TTY"):
        return None
    return login | {"from": ip.canonical(login["from"])}


def end_receive(receiver: Process, volume: str) -> None:
    """Kill a ``pvesm import`` without letting it change its volume, and wait until the volume is free.

    If ``pvesm`` sees ``zfs recv`` fail, it rolls the volume back or destroys it, even under a running guest
    (``volume_import`` in PVE/Storage/ZFSPoolPlugin.pm). So ``pvesm`` is killed before its children, with a
    signal that it cannot catch.

    :param volume: The volume ID on the import's command line.
    :raises files.Failed: a process is still running after the timeout.
    """
    log.info("ending %s", " ".join(receiver.read_argv()))
    # Stop ``pvesm`` first, so that it starts no further child process after its children are listed.
    receiver.send_signal(signal.SIGSTOP)
    family = ProcessTable().list_family(receiver)
    output = partial_volumes.find_output(family)
    for process in family:
        process.send_signal(signal.SIGKILL)
    poll_until(lambda: processes.describe_survivors(family), END_TIMEOUT)
    if output:
        partial_volumes.record_volume(volume, output)


def end_send(job: Process) -> None:
    """Kill the child processes that send a replication job's data; wait until the job records its failure.

    These are the job's ssh, and the senders of an insecure stream. The job itself continues as it would after
    a TCP timeout: it deletes its new snapshots, and releases its locks.

    :raises files.Failed: the job is still running after the timeout.
    """
    table = ProcessTable()
    attempt = find_transfers(table).get(job)
    senders = [process for process in table.list_family(job)[1:] if process.list_sockets()]
    for process in senders:
        log.info("ending %s", " ".join(process.read_argv()))
        process.send_signal(signal.SIGKILL)

    def find_obstacle() -> str:
        if attempt and find_transfers(ProcessTable([job.pid])).get(job) == attempt:
            return f"job {attempt['job']} (pid {job.pid}) has lost its ssh, but still runs; see zpool status"
        return ""

    poll_until(find_obstacle, END_TIMEOUT)


def _identify_processes(table: ProcessTable, *names: str) -> dict[Process, Transfer]:
    commands = table.read_commands(*names).items()
    return {process: found for process, argv in commands if (found := identify_transfer(process.pid, argv))}


def _find_job(process: Process) -> str:
    """Return the replication job whose log a process has open; the state file does not name it."""
    logs = os.path.realpath(files.path(replication_state.LOG_FOLDER))
    return next(
        (name for folder, name in map(os.path.split, process.list_open_files()) if folder == logs), ""
    )
