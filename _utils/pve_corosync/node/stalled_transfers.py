"""Finding this node's transfers that hang on a network, and ending the replications among them.

Proxmox VE sets no timeout on its ssh. After a cut, a sender holds the lock of all jobs for 15 minutes, and a
receiver keeps its volume busy for two hours. Without a transfer, nothing here starts a program or waits.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass, replace

from pve_corosync import addresses as ip
from pve_corosync.cluster.stalls import STALL_S, Cause, Stall, compare_ends, is_unanswered
from pve_corosync.node import (
    cluster_file,
    etc_pve_client,
    files,
    peers,
    primary_network,
    replication_state,
    subprocesses,
    transfers,
)
from pve_corosync.node.processes import Process, ProcessTable
from pve_corosync.tools import connections, datacenter, ssh
from pve_corosync.tools.connections import Connection
from pve_corosync.tools.transfers import REPLICATION, Transfer

log = logging.getLogger(__name__)

#: a replication that has been silent for so many seconds is watched until it moves or counts as stalled.
SUSPECT_S = 1.0
CONNECT_TIMEOUT = 4
ASK_TIMEOUT = 8.0
#: where QEMU or the kernel sends for a task: an insecure migration; a backup to SMB, NFS or a Backup Server.
_TASK_PORTS: dict[str, Collection[int]] = {"migration": range(60000, 60051), "backup": (445, 2049, 8007)}


@dataclass(frozen=True)
class _Sample:
    """A transfer with its connections, of which it has at least one."""

    transfer: Transfer
    connections: list[Connection]

    @property
    def silent_s(self) -> float:
        return min(connection.silent_s for connection in self.connections)


def list_stalls() -> list[Stall]:
    """Return this node's transfers that hang."""
    return [*_find_stalls(_take_samples()).values()]


def end_stranded(
    given_up: Collection[str] | None = (), test: bool = False
) -> tuple[list[Stall], list[Stall]]:
    """End the replications that hang for good; return them, and the stalls that are left.

    One that hangs on the network which replication still uses is left: it goes on after the repair, and a new
    one could not do better.

    :param given_up: nodes whose stalled replications end on any network; None for all nodes.
    """
    samples = _take_samples()
    deadline = time.monotonic() + STALL_S
    while time.monotonic() < deadline and any(
        SUSPECT_S <= row.silent_s < STALL_S for row in samples.values()
    ):
        time.sleep(SUSPECT_S / 2)
        samples = _take_samples()
    ended = []
    left = []
    for process, stall in _find_stalls(samples).items():
        if not _is_stranded(stall, given_up):
            left.append(stall)
            continue
        if not test:
            end = transfers.end_send if stall["kind"] == "send" else transfers.end_receive
            end(process)
        ended.append(stall)
    return ended, left


def _is_stranded(stall: Stall, given_up: Collection[str] | None) -> bool:
    if stall["kind"] not in REPLICATION:
        return False
    if stall["cause"] == "orphaned" or given_up is None or stall["peer"] in given_up:
        return True
    settings = datacenter.settings(_read_etc_pve("datacenter.cfg") or "")
    if subnet := datacenter.find_subnets(settings).get("replication"):
        return not ip.is_in(stall["address"], subnet)
    return _find_address(stall["peer"]) not in (None, stall["address"])


def _take_samples() -> dict[Process, _Sample]:
    processes = ProcessTable()
    running = transfers.find_transfers(processes)
    if not running:
        return {}
    table = connections.parse_connections(subprocesses.output(connections.COMMAND))
    return {
        process: _Sample(transfer, own)
        for process, transfer in running.items()
        if (family := processes.list_family(process))
        and (own := _select_connections(family, transfer, table))
    }


def _select_connections(
    family: list[Process], transfer: Transfer, table: list[Connection]
) -> list[Connection]:
    """Return a transfer's connections; of a task, which may have several peers, the unanswered ones."""
    inodes = {inode for member in family for inode in member.list_sockets()}
    own = [
        row for row in table if row.inode in inodes or row.peer_port in _TASK_PORTS.get(transfer["kind"], ())
    ]
    if transfer["kind"] == "receive" and (login := ssh.connection(family[0].read_variable("SSH_CONNECTION"))):
        of_sshd = (ip.canonical(login["from"]), login["from_port"], login["to_port"])
        own += [row for row in table if (row.peer, row.peer_port, row.port) == of_sshd]
    age = min(member.age for member in family)  # to start a process is progress, too
    own = [replace(row, silent_s=min(row.silent_s, age)) for row in own]
    return own if transfer["kind"] in REPLICATION else [*filter(is_unanswered, own)]


def _find_stalls(samples: dict[Process, _Sample]) -> dict[Process, Stall]:
    silent = {process: sample for process, sample in samples.items() if sample.silent_s >= STALL_S}
    if not silent:
        return {}
    with ThreadPoolExecutor(len(silent)) as pool:
        results = {
            process: pool.submit(copy_context().run, _examine, process, sample)
            for process, sample in silent.items()
        }
    # it may have moved or finished while its peer was asked
    still_silent = [process for process, sample in _take_samples().items() if sample.silent_s >= STALL_S]
    return {
        process: stall
        for process, result in results.items()
        if process in still_silent and (stall := result.result())
    }


def _examine(process: Process, sample: _Sample) -> Stall | None:
    """Return the stall of a silent transfer; None if it waits for a disk, or if that is not known."""
    peer = _find_peer(process, sample.transfer)
    cause: Cause | None = None
    if peer == files.host():  # its guest was recovered onto this node
        cause = "orphaned"
    elif any(map(is_unanswered, sample.connections)):
        cause = "unanswered"
    elif peer:
        cause = _ask_peer(peer, sample.connections)
    if not cause:
        return None
    address = sample.connections[0].peer
    return {
        **sample.transfer,
        "peer": peer,
        "address": address,
        "seconds": int(sample.silent_s),
        "cause": cause,
    }


def _find_peer(process: Process, transfer: Transfer) -> str:
    """Return the node at the other end of a replication, or ""; only a guest's own node sends its disks."""
    if transfer["kind"] == "send":
        return replication_state.read_running_jobs().get((process.pid, process.started), "")
    if transfer["kind"] != "receive":
        return ""
    try:
        return json.loads(_read_etc_pve(".vmlist") or "{}")["ids"][transfer["guest"]]["node"]
    except (KeyError, ValueError):
        return ""


def _ask_peer(peer: str, own: list[Connection]) -> Cause | None:
    """Compare connections with their other ends. The peer is asked at its name's address, then at theirs."""
    has_key = _read_etc_pve(f"nodes/{peer}/ssh_known_hosts") is not None
    for address in dict.fromkeys(filter(None, (_find_address(peer), own[0].peer))):
        command = ssh.ssh_command(
            peer, address, connections.COMMAND, known_hosts=has_key, connect_timeout=CONNECT_TIMEOUT
        )
        result = peers.patiently(command, ASK_TIMEOUT)
        # a true answer has at least this login's own connection
        if result.rc == 0 and (of_peer := connections.parse_connections(result.out)):
            return compare_ends(own, of_peer)
        if not ssh.is_unreachable(result.err, result.rc):
            log.warning("%s did not list its connections: %s", peer, result.complaint)
            return None
    return "unanswered"


def _find_address(node: str) -> str | None:
    """Return the address of a node's name. During a move, the hosts file has it before ``.members``."""
    known = primary_network.build_guard((), ())
    return known.names.get(node) or known.published.get(node)


def _read_etc_pve(name: str) -> str | None:
    return etc_pve_client.read([name], cluster_file.READ_TIMEOUT)[name]
