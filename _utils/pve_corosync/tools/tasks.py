"""The tasks of Proxmox VE: their ids, their logs, and the index of those that have ended.

Sources: PVE/UPID.pm, and ``fork_worker`` and ``active_workers`` in PVE/RESTEnvironment.pm.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

FOLDER = "/var/log/pve/tasks"
INDEX = f"{FOLDER}/index"
#: the task that starts the guests with ``onboot``, as soon as a node that has booted gets quorum.
START_ALL = "startall"
#: the task that copies a volume to another node. It uses the same ``pvesm import`` as a migration (``copy``
#: in PVE/API2/Storage/Content.pm).
COPY_VOLUME = "imgcopy"
#: the task that moves the disk of a VM to another storage (``move_vm_disk`` in PVE/API2/Qemu.pm).
MOVE_DISK = "qmmove"
#: the tasks that last as long as a console is open, and write nothing. Any other task counts as "work".
CONSOLES = ("vncproxy", "vncshell", "spiceproxy", "spiceshell", "termproxy")

_UPID = r"UPID:[^:\s/]+:([0-9A-F]{8}):\w+:([0-9A-F]+):([^:\s/]+):([^:\s/]*):[^:\s/]+:"
_TITLE = re.compile(f"task ({_UPID})")
_INDEX_ROW = re.compile(rf"^({_UPID}) ([0-9A-F]{{8}}) (.*)", re.MULTILINE)
#: the lines of a migration's log after which the target node has the guest (``phase2`` in PVE/QemuMigrate.pm;
#: PVE/LXC/Migrate.pm).
_HANDOVER = re.compile(r"migration (?:status: )?completed|average migration speed|start final cleanup")
#: the errors of Proxmox VE's programs while pve-cluster restarts (PVE/Cluster.pm, PVE/AbstractConfig.pm).
_NO_ETC_PVE = re.compile(r"no quorum|ipcc_send_rec|Configuration file '\S+' does not exist")


@dataclass(frozen=True)
class Task:
    """A task. Its times are in seconds since the epoch."""

    upid: str
    type: str
    id: str  #: what the task works on: the VMID if that is one guest, else another name or ""
    started: int
    ended: int | None = None
    has_failed: bool = False


def identify_worker(pid: int, title: str) -> Task | None:
    """Return the task of a worker process, from its title; None for any other process.

    The worker's forks keep its title, so the PID in the title must be the process's own.
    """
    match = _TITLE.match(title)
    if not match or int(match[2], 16) != pid:
        return None
    return Task(match[1], type=match[4], id=match[5], started=int(match[3], 16))


def read_node_and_type(upid: str) -> tuple[str, str]:
    """Return the node and the task type in a UPID; both are "" if the text is not a UPID."""
    fields = upid.split(":")
    return (fields[1], fields[5]) if len(fields) > 5 else ("", "")


def is_work(upid: str) -> bool:
    """Return whether a reboot or a restart of pve-cluster may harm a task."""
    return read_node_and_type(upid)[1] not in CONSOLES


def parse_index(text: str) -> list[Task]:
    return [
        Task(upid, kind, name, int(started, 16), int(ended, 16), not status.startswith(("OK", "WARNINGS:")))
        for upid, _pid, started, kind, name, ended, status in _INDEX_ROW.findall(text)
    ]


def locate_log(upid: str) -> str:
    """Return the path of a task's log. Its folder is the last digit of the start time."""
    return f"{FOLDER}/{upid.split(':')[4][-1]}/{upid}"


def can_stop_migration(log: str) -> bool:
    """Return whether a migration's log shows that the source still has the guest."""
    return bool(log) and not _HANDOVER.search(log)


def has_missed_etc_pve(log: str) -> bool:
    return bool(_NO_ETC_PVE.search(log))
