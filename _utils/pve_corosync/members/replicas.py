"""The check that a node's guests have current replicas before its reboot. Pure.

If the node does not come back, the replicas are all that is left of its guests.

Proxmox VE evaluates the schedules itself. ``pvesr status`` prints the time of a job's next run, or
``pending`` once that time has passed (pve-manager PVE/CLI/pvesr.pm, pve-guest-common ReplicationState.pm).
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pve_corosync.cluster import response_schemas
from pve_corosync.members.ready_check import Check, NodeChecks
from pve_corosync.messages import format_message
from pve_corosync.texts import lasting

#: the schema of the result of :func:`describe_jobs`.
JOBS_SCHEMA = {
    response_schemas.text: {
        "target!": response_schemas.text,
        "failed!": response_schemas.flag,
        "age_s!": response_schemas.maybe(response_schemas.number),
        "due!": response_schemas.COUNT,
    }
}
#: a replication job's ``due`` if its next run is in the future.
ON_SCHEDULE = 0
#: a replication job's ``due`` if a run is pending, and the replica is recent enough.
DUE = 1
#: a replication job's ``due`` if a run is pending, and the replica is too old or missing.
OVERDUE = 2
#: the interval of Proxmox VE's default schedule, in seconds. A younger replica is never too old.
DEFAULT_INTERVAL_S = 15 * 60
#: the shortest interval, in seconds, at which pvescheduler starts a pass over the jobs that are due.
SCHEDULER_S = 60


@dataclass(frozen=True)
class Job:
    """A replication job of a guest of the node."""

    name: str
    target: str
    failed: bool
    age_s: float | None  #: seconds since the last successful run began; None if there was none
    #: ON_SCHEDULE; DUE if a run is pending; OVERDUE if the replica is also too old or missing.
    due: int


def describe_jobs(status: Mapping[str, Mapping[str, Any]], now: float) -> dict[str, dict[str, Any]]:
    """Return the enabled replication jobs in the form of :data:`JOBS_SCHEMA`.

    This function must run on the node, because ``pvesr`` prints times in the node's time zone.

    :param status: The result of ``pvesr.status``.
    :param now: The current time, in seconds since the epoch.
    """
    enabled = {name: row for name, row in status.items() if row["enabled"]}
    # The scheduler runs one job at a time. A job that is due may have to wait for the rest of the current
    # pass, and then for the other jobs of the next pass.
    pass_s = SCHEDULER_S + sum(row["duration_s"] or 0 for row in enabled.values())
    max_age_s = DEFAULT_INTERVAL_S + 2 * pass_s
    jobs = {}
    for name, row in enabled.items():
        last_sync = row["last_sync"]
        age = now - time.mktime(time.strptime(last_sync, "%Y-%m-%d_%H:%M:%S")) if last_sync else None
        if row["next_sync"] not in (None, "pending"):
            due = ON_SCHEDULE
        elif age is not None and age <= max_age_s:
            due = DUE
        else:
            due = OVERDUE
        jobs[name] = {"target": row["target"], "failed": row["fail_count"] > 0, "age_s": age, "due": due}
    return jobs


@dataclass(frozen=True)
class ReplicaChecks(NodeChecks):
    """The check of one node's replication jobs."""

    jobs: Sequence[Job] | None  #: the node's enabled replication jobs; None if they could not be read

    def list_due(self) -> list[str]:
        """Return the jobs that are overdue and have not failed.

        Such a job may be about to start. ``pvesr`` does not print since when a job is due, so a daily job
        counts as overdue from its scheduled time until the scheduler's next pass.
        """
        return [job.name for job in self.jobs or () if job.due == OVERDUE and not job.failed]

    def check_replication(self) -> Check:
        """Check that every job has succeeded, and that none is overdue."""
        subject = "replication"
        if self.jobs is None:
            return self._fail_unread(subject, "jobs")
        if not self.jobs:
            return Check(subject, format_message("ready-replication-none"))
        if failed := [job.name for job in self.jobs if job.failed or job.age_s is None]:
            return self._fail(subject, "reboot-replication", jobs=failed)
        late = [job for job in self.jobs if job.due == OVERDUE]
        oldest = max(late or self.jobs, key=lambda job: job.age_s or 0)
        age = lasting(oldest.age_s or 0)
        if late:
            return self._fail(subject, "reboot-replication", "old", {"age": age}, jobs=[oldest.name])
        return Check(subject, format_message("ready-replication", job=oldest.name, age=age))
