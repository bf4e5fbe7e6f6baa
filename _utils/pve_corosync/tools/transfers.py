"""The command lines of Proxmox VE's processes that move a guest's data over a network.

Sources: ``storage_migrate`` in PVE/Storage.pm, and ``fork_worker`` in PVE/RESTEnvironment.pm.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Literal, TypedDict

Kind = Literal["send", "receive", "migration", "backup"]
#: the two ends of a replication job.
REPLICATION = ("send", "receive")

_TASK_KINDS: dict[str, Kind] = {"qmigrate": "migration", "vzmigrate": "migration", "vzdump": "backup"}
_TASK = re.compile(
    r"task (?P<task>UPID:[^:]+:(?P<pid>[0-9A-F]{8}):\w+:\w+:(?P<type>\w+):(?P<guest>[0-9]*):\S+:)"
)
_IMPORT = re.compile(
    r"(?:\S+ (?:-\S+ )*)?(?:\S*/)?pvesm import (?P<volume>\S+) .*"
    r" -snapshot __replicate_(?P<job>(?P<guest>[0-9]+)-[0-9]+)_[0-9]+__"
)


class Transfer(TypedDict):
    """A process that moves a guest's data. What does not apply to its kind is empty."""

    kind: Kind
    pid: int
    guest: str  #: the VMID; a backup of several guests has none
    job: str  #: the replication job, such as ``100-0``
    volume: str  #: the one that is received
    task: str  #: the UPID of a migration or a backup


def identify_transfer(pid: int, argv: Sequence[str]) -> Transfer | None:
    """Return the receive of a replication job, the migration or the backup that a command line shows."""
    line = " ".join(argv)
    if match := _IMPORT.match(line):
        return Transfer(
            kind="receive", pid=pid, guest=match["guest"], job=match["job"], volume=match["volume"], task=""
        )
    match = _TASK.match(line)
    if match and match["type"] in _TASK_KINDS and int(match["pid"], 16) == pid:  # its forks keep the title
        kind = _TASK_KINDS[match["type"]]
        return Transfer(kind=kind, pid=pid, guest=match["guest"], job="", volume="", task=match["task"])
    return None
