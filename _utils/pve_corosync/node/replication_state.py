"""What ``pvesr status`` does not print of this node's replication jobs, read from Proxmox VE's files.

What cannot be read is not known.
"""

from __future__ import annotations

import os
import re

from pve_corosync.node import files

#: ``{VMID: {"local/NODE": {"last_try": seconds, ...}}}`` (pve-guest-common, ``ReplicationState.pm``).
JOB_STATES = "/var/lib/pve-manager/pve-replication-state.json"
#: has the log of each job's latest attempt, named like the job.
LOG_FOLDER = "/var/log/pve/replicate"
#: only a join saves the node's database here (pve-cluster, ``finish_join`` in ``Cluster/Setup.pm``).
JOIN_BACKUPS = "/var/lib/pve-cluster/backup"
_BACKUP_NAME = re.compile(r"config-([0-9]{1,12})\.sql\.gz")


def read_join_time() -> int | None:
    """Return when this node last joined a cluster, in seconds since the epoch."""
    try:
        names = os.listdir(files.path(JOIN_BACKUPS))
    except OSError:
        return None
    return max((int(match[1]) for match in map(_BACKUP_NAME.fullmatch, names) if match), default=None)


def read_last_tries() -> dict[str, dict[str, int]] | None:
    """Return ``{VMID: {target: when the last attempt began}}`` of this node's jobs that have had one."""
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
            if state.get("pid") and state.get("ptime")
        }
    except (OSError, AttributeError, TypeError, ValueError):
        return {}
