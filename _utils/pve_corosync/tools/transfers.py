"""The command lines and sockets of Proxmox VE's processes that move a guest's data over a network.

Sources: ``storage_migrate`` in PVE/Storage.pm, ``start_remote_tunnel`` in PVE/QemuMigrate.pm, and
``statefile_cmdline_option`` in PVE/QemuServer/StateFile.pm.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Literal, TypedDict

from pve_corosync.tools import tasks

#: the kinds of transfer. ``receive`` is a ``pvesm import``: for a replication job, or else for a migration.
#: Without a volume, it is the QEMU that receives a live migration.
Kind = Literal["send", "receive", "migration", "backup"]
#: the ports at which an ``insecure`` migration arrives.
MIGRATION_PORTS = range(60000, 60051)

_TASK_KINDS: dict[str, Kind] = {"qmigrate": "migration", "vzmigrate": "migration", "vzdump": "backup"}
#: matches a ``pvesm import`` from standard input or TCP. That excludes a remote migration, which reads from
#: ``unix://``, and a restore, which reads from a file.
_IMPORT = r"(?:\S+ (?:-\S+ )*)?(?:\S*/)?pvesm import (?P<volume>\S+) \S+ (?:-|tcp://\S+) -with-snapshots [01]"
_OF_JOB = re.compile(_IMPORT + r" -snapshot __replicate_(?P<job>(?P<guest>[0-9]+)-[0-9]+)_[0-9]+__")
_OF_MIGRATION = re.compile(
    _IMPORT + r"(?: -snapshot __migration__(?: -delete-snapshot \S+)?)? -allow-rename [01]"
)
#: captures the VMID in ``tank:vm-100-disk-0``, ``local:100/vm-100-disk-0.raw`` or ``local:100/data.raw``.
_OWNER = re.compile(r"[:/](?:vm|subvol|base|basevol)-([0-9]+)-[^/]+$|[:/]([0-9]+)/[^/]+$")
#: capture the inode of a listening socket in ``/proc/net/unix``, and its port and inode in ``/proc/net/tcp``
#: (proc_net(5)).
_UNIX_LISTENER = re.compile(r" 00010000 \S+ \S+ +([0-9]+) /run/qemu-server/[0-9]+\.migrate$", re.MULTILINE)
_TCP_LISTENER = re.compile(r":([0-9A-F]{4}) 0+:0000 0A(?: +\S+){5} +([0-9]+) ")


class Transfer(TypedDict):
    """A process that moves a guest's data. Fields that do not apply to its kind are empty."""

    kind: Kind
    pid: int
    guest: str  #: the VMID; "" for a backup of several guests, and for a migration's tunnel
    job: str  #: the replication job, such as ``100-0``; "" for a transfer that belongs to no such job
    volume: str  #: the volume that is being received; "" unless the process is a ``pvesm import``
    task: str  #: the UPID of a migration or a backup; "" for other kinds, and for a migration's tunnel


def identify_transfer(pid: int, argv: Sequence[str]) -> Transfer | None:
    """Return the import, the migration or the backup that a command line shows."""
    line = " ".join(argv)
    if match := _OF_JOB.match(line):
        return Transfer(
            kind="receive", pid=pid, guest=match["guest"], job=match["job"], volume=match["volume"], task=""
        )
    if (match := _OF_MIGRATION.fullmatch(line)) and (owner := _OWNER.search(match["volume"])):
        guest = owner[1] or owner[2]
        return Transfer(kind="receive", pid=pid, guest=guest, job="", volume=match["volume"], task="")
    task = tasks.identify_worker(pid, line)
    if task and task.type in _TASK_KINDS:
        return Transfer(
            kind=_TASK_KINDS[task.type], pid=pid, guest=task.id, job="", volume="", task=task.upid
        )
    return None


def is_migration_import(transfer: Transfer) -> bool:
    return transfer["kind"] == "receive" and not transfer["job"]


def is_incoming_vm(transfer: Transfer) -> bool:
    """Return whether a transfer is the QEMU on the target of a live migration."""
    return transfer["kind"] == "receive" and not transfer["volume"]


def find_migration_listeners(tables: str) -> set[int]:
    """Return the inodes of the sockets that listen at the path or a port of a live migration.

    :param tables: The files ``unix``, ``tcp`` and ``tcp6`` of ``/proc/net``.
    """
    insecure = [inode for port, inode in _TCP_LISTENER.findall(tables) if int(port, 16) in MIGRATION_PORTS]
    return {*map(int, _UNIX_LISTENER.findall(tables) + insecure)}


def is_tunnel(argv: Sequence[str]) -> bool:
    """Return whether a command line is the target's end of a live migration, which has no task there."""
    return list(argv[-2:]) == ["/usr/sbin/qm", "mtunnel"]


def find_snapshot(argv: Sequence[str]) -> str:
    """Return the snapshot that an import receives; "" on a storage without snapshots."""
    return next((value for option, value in zip(argv, argv[1:]) if option == "-snapshot"), "")


def find_target(commands: Iterable[Sequence[str]]) -> str:
    """Return the node to which a task's ssh commands lead, or "" (PVE/SSHInfo.pm)."""
    options = (word.partition("=") for argv in commands for word in argv)
    return next((node for key, _, node in options if key == "HostKeyAlias"), "")
