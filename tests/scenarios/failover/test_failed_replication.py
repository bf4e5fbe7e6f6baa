"""A failover whose replication jobs fail, or do not all fit into the time for them."""

import pytest
from pve_corosync import render

from tests.support.builders.checklist_facts import JOB
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def world(plain_world):
    world = plain_world()
    world.sim.dead = {"vrack"}
    world.settle()
    return world


def test_a_refused_login_shows_as_a_failed_step_a_failed_check_and_its_cause(world):
    world.sim.no_login = frozenset({"public"})
    world.nodes.ran["pve1"] = {"failed": {"100-0": "not run, ssh to pve2: Connection reset by peer"}}
    report = world.run("corosync.failover")
    assert (report["retcode"], report["failed"]) == (1, "replication")
    assert [row["ok"] for row in report["done"]] == [False]
    assert [row["item"] for row in report["checklist"] if not row["ok"]] == ["PVE's ssh"]
    screen = "\n".join(render.format_report(report, 100))
    assert "replication-failed" in screen and "ssh-refused" in screen


def test_jobs_that_are_left_to_the_scheduler_fail_no_failover(world):
    failure = "ssh: connect to host 10.66.0.2 port 22: No route to host"
    job = {"enabled": True, "target": "pve2", "fail_count": 1, "state": failure, "next_sync": "pending"}
    job |= {"last_sync": "2027-01-08_11:00:00", "duration_s": 1.0}
    world.nodes.jobs["pve1"] = {"100-0": job | {"state": "SYNCING"}, "101-0": job}
    world.nodes.ran["pve1"] = {"running": {"100-0": "still running", "101-0": "not begun within the 580 s"}}
    report = world.run("corosync.failover")
    assert report["retcode"] == 0 and "replication-running" in [item["code"] for item in report["findings"]]


def test_the_watchs_mail_says_that_replication_was_not_restarted():
    with open_watched_cluster("guide/2") as line:
        line.world.nodes.jobs["pve1"] = {"100-0": dict(JOB)}
        for daemon in line.sim.daemons.values():
            daemon.ha = {"armed": True, "configured": True}
        line.cut_network("private")
        line.watch(60)
        ((_node, mail),) = line.world.nodes.mails
        assert "pvesr.run_all" not in line.world.called
        assert "salt-run corosync.replicate degraded" in mail.get_content()
