"""Details of this node's replication jobs that ``pvesr status`` does not print, from Proxmox VE's files.

A file that cannot be read gives None or an empty result, and no error.
"""

from __future__ import annotations

import re

from pve_corosync.node import files
from pve_corosync.tools import ssh

#: the JSON file with the state of each replication job: ``{VMID: {"local/NODE": {"last_try": seconds,
#: ...}}}`` (pve-guest-common, ``ReplicationState.pm``).
JOB_STATES = "/var/lib/pve-manager/pve-replication-state.json"
#: the folder with the log of each job's latest attempt. Each file is named after its job.
LOG_FOLDER = "/var/log/pve/replicate"
#: the folder to which a node's database is backed up when it joins a cluster, and at no other time
#: (pve-cluster, ``finish_join`` in ``Cluster/Setup.pm``).
JOIN_BACKUPS = "/var/lib/pve-cluster/backup"
#: how many bytes are read from the end of a log. A running transfer adds a line each second.
_LOG_TAIL = 65536
_BACKUP_NAME = re.compile(r"config-([0-9]{1,12})\.sql\.gz")


def read_join_time() -> int | None:
    """Return when this node last joined a cluster, in seconds since the epoch."""
    names = files.list_folder(JOIN_BACKUPS)
    return max((int(match[1]) for match in map(_BACKUP_NAME.fullmatch, names) if match), default=None)


def read_last_tries() -> dict[str, dict[str, int]] | None:
    """Return ``{VMID: {target: when the last attempt began}}`` of the jobs that have ever run."""
    try:
        return {
            vmid: {
                target.removeprefix("local/"): int(state["last_try"])
                for target, state in states.items()
                if state.get("last_try")
            }
            for vmid, states in files.read_json(files.path(JOB_STATES)).items()
        }
    except (OSError, AttributeError, TypeError, ValueError):
        return None


def read_running_jobs() -> dict[tuple[int, int], str]:
    """Return ``{(pid, start time): target}`` of the jobs that have begun and recorded no end."""
    try:
        return {
            (int(state["pid"]), int(state["ptime"])): target.removeprefix("local/")
            for states in files.read_json(files.path(JOB_STATES)).values()
            for target, state in states.items()
            if all(str(state.get(key)).isdecimal() for key in ("pid", "ptime"))
        }
    except (OSError, AttributeError, TypeError):
        return {}


def read_cause(job: str) -> str:
    """Return why a job's latest attempt has failed, from its log, or "".

    The job's state file names only the command that failed.
    """
    return ssh.find_logged_cause(files.read_tail(files.path(f"{LOG_FOLDER}/{job}"), _LOG_TAIL))
