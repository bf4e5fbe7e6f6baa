"""Finding this node's transfers that hang on a network, and ending the replications and imports among them.

A transfer is a replication, a migration, a backup, or an import: the ``pvesm import`` that receives a disk,
or the QEMU that receives a running VM. An import is an *orphan* if its sender is gone.

Proxmox VE sets no timeout on its ssh. After a network cut, a sender holds the lock of all replication jobs
for 15 minutes. A ``pvesm import`` waits for two hours, and then rolls back or destroys its volume, even if a
guest uses the volume by then. A QEMU keeps its VM from starting on this node. If no transfer is running,
nothing here starts a program or waits.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass, replace

from pve_corosync import addresses as ip
from pve_corosync.cluster.stalls import (
    STALL_S,
    Cause,
    Migration,
    Stall,
    has_sender,
    is_orphaned_import,
    is_unanswered,
)
from pve_corosync.node import (
    cluster_file,
    files,
    incoming_vms,
    replica_guard,
    replication_state,
    subprocesses,
    tasks,
    transfers,
)
from pve_corosync.node.processes import Process, ProcessTable, list_pids
from pve_corosync.node.transfer_peers import TransferPeer, find_address, find_member, find_owner
from pve_corosync.tools import connections, datacenter
from pve_corosync.tools.connections import Connection
from pve_corosync.tools.tasks import can_stop_migration
from pve_corosync.tools.transfers import (
    MIGRATION_PORTS,
    Transfer,
    find_snapshot,
    find_target,
    is_incoming_vm,
    is_migration_import,
)

log = logging.getLogger(__name__)

#: a replication without traffic for this many seconds may be stalling. It is observed until either data moves
#: again or the silence reaches ``STALL_S``, from which it can count as stalled.
SUSPECT_S = 1.0
#: ``{kind of transfer: remote ports}`` of the connections that QEMU or the kernel opens on behalf of a task:
#: for an insecure migration, and for a backup to SMB, NFS or a Backup Server.
_TASK_PORTS: dict[str, Collection[int]] = {"migration": MIGRATION_PORTS, "backup": (445, 2049, 8007)}

#: selects the transfers to check, such as ``transfers.find_imports``.
Finder = Callable[[ProcessTable], dict[Process, Transfer]]


@dataclass(frozen=True)
class _Sample:
    """A transfer with its processes and its connections, of which it has at least one."""

    transfer: Transfer
    family: list[Process]
    connections: list[Connection]

    @property
    def silent_s(self) -> float:
        return min(connection.silent_s for connection in self.connections)

    @property
    def address(self) -> str:
        return self.connections[0].peer

    def describe_stall(self, peer: str, cause: Cause) -> Stall:
        seconds = int(self.silent_s)
        return {**self.transfer, "peer": peer, "address": self.address, "seconds": seconds, "cause": cause}


class ImportScan:
    """The beacon's repeated search for an import that receives no data. A hit only prompts the watch.

    It remembers the processes that are not imports. On an idle node, each search therefore costs little more
    than a listing of ``/proc``.
    """

    def __init__(self) -> None:
        self._listed: set[int] = set()
        #: the pids that later searches skip, because two searches found them not to be imports. One search is
        #: not enough: a new process may still be the shell that is about to execute the import.
        self._others: set[int] = set()

    def has_silent_import(self) -> bool:
        """Return whether any import has received no data for ``STALL_S`` seconds. No node is asked."""
        pids = set(list_pids())
        imports = {process.pid for process in transfers.find_imports(ProcessTable(pids - self._others))}
        self._others = (pids & self._listed) - imports
        self._listed = pids
        # A QEMU with much memory takes long to start, so it may begin to listen after two searches.
        samples = _take_samples(transfers.find_imports) if imports or transfers.list_listeners() else {}
        return any(sample.silent_s >= STALL_S for sample in samples.values())


def list_stalls() -> list[Stall]:
    """Return this node's transfers that hang.

    The import of a migration is listed only if it is an orphan. Otherwise the source node lists the
    migration.
    """
    return [*filter(_is_listed, find_stalls(transfers.find_transfers).values())]


def list_migrations() -> list[Migration]:
    """Return the running migrations from this node, each with the addresses that it is connected to."""
    samples = _take_samples(transfers.find_transfers).values()
    peers = {row.transfer["task"]: sorted({end.peer for end in row.connections}) for row in samples}
    return [
        Migration(guest=row["guest"], task=row["task"], addresses=peers.get(row["task"], []))
        for row in transfers.list_transfers()
        if row["kind"] == "migration"
    ]


def find_stalls(find: Finder) -> dict[Process, Stall]:
    return _examine_samples(_take_samples(find), find)


def end_orphans(test: bool = False) -> tuple[list[Stall], list[Stall]]:
    """End the imports whose sender is proven to be gone.

    Return ``(ended, left)``. An orphaned QEMU is left while it keeps its VM from booting a half-written disk.

    A replication into a guest that now belongs to this node is ended too, even while its data still moves.
    """
    samples = _take_samples(transfers.find_imports)
    host = files.host()
    orphans = {
        process: sample.describe_stall(host, "orphaned")
        for process, sample in samples.items()
        if sample.transfer["job"] and find_owner(sample.transfer["guest"]) == host
    }
    others = {process: sample for process, sample in samples.items() if process not in orphans}
    stalls = _examine_samples(others, transfers.find_imports)
    orphans |= {process: stall for process, stall in stalls.items() if is_orphaned_import(stall)}
    return _end_transfers(orphans, test)


def guard_replicas() -> None:
    """Pause the replication of half-written disks, and hasten that of intact ones. Nothing is ended."""
    for process, stall in find_stalls(transfers.find_vms).items():
        if stall.get("half_written"):
            replica_guard.pause_jobs(process, stall["guest"])
    replica_guard.renew_spoiled_replicas()


def count_orphans() -> int | None:
    """Return how many imports :func:`end_orphans` finds; None if that is not known."""
    try:
        return sum(map(len, end_orphans(test=True)))
    except files.Failed:
        return None


def end_stranded(
    given_up: Collection[str] | None = (), test: bool = False, roll_back: Collection[str] = ()
) -> tuple[list[Stall], list[Stall]]:
    """End the replications and the imports that can never finish.

    Return ``(ended, still hanging)``.

    A replication is not ended if it hangs on the network that replication still uses. It continues after the
    repair, and a new attempt would hang too.

    :param given_up: Stalled replications to or from these peer nodes are ended on any network. None means all
        nodes.
    :param roll_back: The VMs whose half-written disks are rolled back, if each has a snapshot.
    """
    samples = _take_samples(transfers.find_transfers)
    deadline = time.monotonic() + STALL_S
    while time.monotonic() < deadline and any(
        row.transfer["job"] and SUSPECT_S <= row.silent_s < STALL_S for row in samples.values()
    ):
        time.sleep(SUSPECT_S / 2)
        samples = _take_samples(transfers.find_transfers)
    stalls = _examine_samples(samples, transfers.find_transfers)
    stranded = {process: stall for process, stall in stalls.items() if _is_stranded(stall, given_up)}
    for process, stall in stranded.items():
        snapshots = [*stall.get("half_written", {}).values()]
        if stall["guest"] in roll_back and snapshots and all(snapshots):
            for snapshot in () if test else snapshots:
                incoming_vms.roll_back(process, stall["guest"], snapshot, "-r")
            del stall["half_written"]
    ended, left = _end_transfers(stranded, test)
    return ended, left + [
        stall for process, stall in stalls.items() if process not in stranded and _is_listed(stall)
    ]


def _end_transfers(stalls: dict[Process, Stall], test: bool) -> tuple[list[Stall], list[Stall]]:
    """End transfers. The QEMUs come last, because they may take long, and endanger no disk meanwhile.

    :returns: ``(ended, left)``. A QEMU with half-written disks is left, and its VM's replication is paused.
    :raises files.Failed: That has failed for some. All others have been dealt with by then.
    """
    errors = []
    for process in () if test else sorted(stalls, key=lambda process: is_incoming_vm(stalls[process])):
        try:
            _end_transfer(process, stalls[process])
        except files.Failed as exc:
            errors.append(str(exc))
    if errors:
        raise files.Failed(f"{'; '.join(errors)} ({len(errors)} of {len(stalls)} have failed)")
    left = [stall for stall in stalls.values() if stall.get("half_written")]
    return [stall for stall in stalls.values() if stall not in left], left


def _end_transfer(process: Process, stall: Stall) -> None:
    if stall["kind"] == "send":
        transfers.end_send(process)
    elif stall.get("half_written"):
        replica_guard.pause_jobs(process, stall["guest"])
    elif is_incoming_vm(stall):
        incoming_vms.end_vm(process, stall["guest"], stall["peer"])
    else:
        transfers.end_receive(process, stall["volume"])


def _is_listed(stall: Stall) -> bool:
    return is_orphaned_import(stall) or not is_migration_import(stall)


def _is_stranded(stall: Stall, given_up: Collection[str] | None) -> bool:
    if not stall["job"]:
        return is_orphaned_import(stall)
    if stall["cause"] == "orphaned" or given_up is None or stall["peer"] in given_up:
        return True
    settings = datacenter.settings(cluster_file.read_etc_pve("datacenter.cfg") or "")
    if subnet := datacenter.find_subnets(settings).get("replication"):
        return not ip.is_in(stall["address"], subnet)
    return find_address(stall["peer"]) not in (None, stall["address"])


def _take_samples(find: Finder) -> dict[Process, _Sample]:
    processes = ProcessTable()
    running = find(processes)
    if not running:
        return {}
    table = connections.parse_connections(subprocesses.output(connections.COMMAND))
    samples = {}
    for process, transfer in running.items():
        if (family := processes.list_family(process)) and (
            own := _select_connections(family, transfer, table)
        ):
            samples[process] = _Sample(transfer, family, own)
    return samples


def _select_connections(
    family: list[Process], transfer: Transfer, table: list[Connection]
) -> list[Connection]:
    """Return the TCP connections that show whether a transfer hangs.

    These are normally all connections of the transfer's processes, and those that sshd, QEMU or the kernel
    holds for it. If a migration or a vzdump backup has unanswered connections, only those are returned: one
    is enough to stall the task. For a backup without any, the result is empty.
    """
    inodes = {inode for member in family for inode in member.list_sockets()}
    own = [row for row in table if row.inode in inodes]
    if transfer["task"]:
        targets = {row.peer for row in own} if transfer["kind"] == "migration" else set()
        ports = _TASK_PORTS[transfer["kind"]]
        own += [row for row in table if row.peer_port in ports and (row.peer in targets or not targets)]
    elif transfer["kind"] != "send":
        if not (login := transfers.read_login(family[0])):
            # This import was started without SSH or from a terminal, so by hand or for another cluster.
            # Return no connections, so that it never counts as hanging.
            return []
        if is_incoming_vm(transfer):
            return [incoming_vms.choose_connection(family[0], login, table)]
        of_sshd = (login["from"], login["from_port"], login["to_port"])
        own += [row for row in table if (row.peer, row.peer_port, row.port) == of_sshd]
    # Cap each connection's silence at the age of the transfer's youngest process, because starting a process
    # counts as progress too.
    age = min(member.age for member in family)
    own = [replace(row, silent_s=min(row.silent_s, age)) for row in own]
    unanswered = [*filter(is_unanswered, own)]
    if transfer["kind"] == "backup" or (transfer["task"] and unanswered):
        return unanswered
    return own


def _examine_samples(samples: dict[Process, _Sample], find: Finder) -> dict[Process, Stall]:
    silent = {process: sample for process, sample in samples.items() if sample.silent_s >= STALL_S}
    if not silent:
        return {}
    with ThreadPoolExecutor(len(silent)) as pool:
        results = {
            process: pool.submit(copy_context().run, _examine, sample) for process, sample in silent.items()
        }
    # Sample the transfers again, because one may have resumed or finished while its peer was queried.
    still_silent = {process for process, sample in _take_samples(find).items() if sample.silent_s >= STALL_S}
    return {
        process: stall
        for process, result in results.items()
        if process in still_silent and (stall := result.result())
    }


def _examine(sample: _Sample) -> Stall | None:
    """Return why and where a transfer without traffic hangs; None if it waits for a disk, or if unknown."""
    transfer = sample.transfer
    name = _find_peer(sample)
    if is_incoming_vm(transfer):
        return _examine_vm(sample, name)
    if transfer["kind"] == "receive":
        cause = _examine_import(sample, name)
    else:
        cause = _examine_connections(sample, TransferPeer(name, sample.address) if name else None)
    if not cause:
        return None
    stall = sample.describe_stall(name, cause)
    if transfer["kind"] == "migration" and transfer["task"]:
        is_here = find_owner(transfer["guest"]) == files.host()
        stall["can_stop"] = is_here and can_stop_migration(tasks.read_log(transfer["task"]))
    return stall


def _examine_vm(sample: _Sample, owner: str) -> Stall | None:
    """Return the stall of an incoming VM if it is an orphan; None if it is not, or if that is not known."""
    guest = sample.transfer["guest"]
    stall = sample.describe_stall(owner, "orphaned")
    try:
        if not incoming_vms.is_orphan(guest, owner):
            return None
        if owner == files.host() and (disks := incoming_vms.find_half_written(sample.family[0], guest)):
            stall["half_written"] = disks
    except files.Failed as exc:  # the other transfers must still be examined
        log.warning("the QEMU of VM %s is left alone: %s", guest, exc)
        return None
    return stall


def _examine_connections(sample: _Sample, peer: TransferPeer | None) -> Cause | None:
    if any(map(is_unanswered, sample.connections)):
        return "unanswered"
    return peer.compare_connections(sample.connections) if peer else None


def _examine_import(sample: _Sample, source: str) -> Cause | None:
    """Return why a ``pvesm import``, which receives a disk from the node ``source``, hangs; or None.

    The cause ``orphaned`` needs proof that the sender is gone. An unreachable source node alone is no proof.
    Other causes describe its connection, such as ``unanswered`` if the peer acknowledges no packets.
    """
    receive = sample.transfer
    # The replicated guest now belongs to this node, as after a recovery, so no other node may send its disks.
    if source == files.host():
        return "orphaned"
    if not source:
        return _examine_connections(sample, None) if receive["job"] else None
    peer = TransferPeer(source, sample.address)
    snapshot = find_snapshot(sample.family[0].read_argv())
    age = sample.family[0].age
    of_source = peer.list_processes()
    if of_source:
        is_abandoned = not has_sender(of_source, receive, snapshot, age)
    else:
        # A migration hands its guest over only after its last import. So if the source is unreachable and the
        # guest is here already, the import is a leftover.
        is_abandoned = peer.is_unreachable and find_owner(receive["guest"]) == files.host()
    if is_abandoned and snapshot:
        return "orphaned"
    cause = _examine_connections(sample, peer)
    if receive["job"] or not cause:
        return cause
    # A ``pvesm import`` without the option ``-snapshot`` may belong to somebody's slow script, and not to
    # Proxmox VE. So a missing sender makes it ``orphaned``, which gets it killed, only if its connection is
    # broken too.
    return "orphaned" if is_abandoned else "unanswered"


def _find_peer(sample: _Sample) -> str:
    """Return the name of the node at the other end of a transfer, or "".

    For an incoming replication that is the guest's node, because no other node replicates the guest's disks.
    It is the guest's node for an incoming VM too, because only that node can hand the guest over.
    """
    transfer, process = sample.transfer, sample.family[0]
    if transfer["kind"] == "send":
        return replication_state.read_running_jobs().get((process.pid, process.started), "")
    if transfer["job"] or is_incoming_vm(transfer):
        return find_owner(transfer["guest"])
    if transfer["task"]:
        return find_target(member.read_argv() for member in sample.family if member.name == "ssh")
    login = transfers.read_login(process)
    return find_member(login["from"]) if login else ""
