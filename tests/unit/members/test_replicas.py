"""Whether a replica is too old, from what ``pvesr status`` prints."""

import time

import pytest
from pve_corosync.cluster.response_schemas import checked
from pve_corosync.members import replicas
from pve_corosync.tools import pve

from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import layout, observed

NOW = 1_798_000_000
MINUTE, HOUR, DAY = 60, 3600, 86400
ROW = "%-10s %-10s %-20s %20s %20s %10s %10s %s\n"
HEADER = ROW % ("JobID", "Enabled", "Target", "LastSync", "NextSync", "Duration", "FailCount", "State")


def moment(seconds):
    return time.strftime("%Y-%m-%d_%H:%M:%S", time.localtime(NOW + seconds))


def job(age, next_sync, duration=5, name="100-0", enabled="Yes", failures=0, state="OK"):
    """A line of the table; ``next_sync`` is seconds from now, or the word that pvesr prints."""
    last = "-" if age is None else moment(-age)
    following = next_sync if isinstance(next_sync, str) else moment(next_sync)
    return ROW % (name, enabled, "local/pve2", last, following, duration, failures, state)


def objection(*lines):
    described = replicas.describe_jobs(pve.pvesr_status(HEADER + "".join(lines)), NOW)
    rows, wrong = checked(described, replicas.JOBS_SCHEMA)
    assert not wrong
    cluster = as_cluster(observed(3), layout(nodes=3))
    jobs = [replicas.Job(name, **row) for name, row in rows.items()]
    return replicas.ReplicaChecks(cluster, cluster.node("pve1"), {}, jobs).check_replication().finding


@pytest.mark.parametrize(
    "line",
    [
        pytest.param(job(22 * DAY, 9 * DAY), id="monthly"),
        pytest.param(job(356 * DAY, 9 * DAY), id="yearly"),
        pytest.param(job(MINUTE, DAY), id="a schedule with a date"),
        pytest.param(job(DAY + 30, DAY, state="SYNCING"), id="the nightly run is under way"),
        pytest.param(job(15 * MINUTE + 50, "pending"), id="the scheduler comes within a minute"),
        pytest.param(job(5 * DAY, "pending", enabled="No"), id="disabled"),
    ],
)
def test_a_job_that_keeps_its_schedule_is_no_objection(line):
    assert objection(line) is None


@pytest.mark.parametrize("count, duration", [(13, 5), (40, 45)])
def test_one_minute_jobs_that_wait_for_each_other_are_no_objection(count, duration):
    lines = [job((n + 1) * duration + MINUTE, "pending", duration, f"{100 + n}-0") for n in range(count)]
    assert objection(*lines) is None


@pytest.mark.parametrize(
    "line",
    [
        pytest.param(job(5 * DAY, "pending"), id="the scheduler is stopped"),
        pytest.param(job(HOUR, "pending", state="SYNCING"), id="a run hangs beyond the next one"),
        pytest.param(job(5 * DAY, "-"), id="the schedule has no more dates"),
        pytest.param(job(MINUTE, 5 * MINUTE, failures=1, state="no such volume"), id="it failed"),
        pytest.param(job(None, "pending", duration="-"), id="it never ran"),
    ],
)
def test_a_job_that_is_behind_is_named_with_the_command_that_runs_it(line):
    item = objection(job(30 * DAY, DAY, name="99999-0"), line)
    assert (item["code"], item["data"]["jobs"]) == ("reboot-replication", ["100-0"])
    assert item["remedy"] == "salt pve1 pvesr.run 100-0" and item["forceable"]
