"""A setting or a code to force that this release does not know stops no failover."""

import pytest
from pve_corosync import render

from tests.support.incidents.world import open_plain_world
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def world():
    with open_plain_world() as world:
        world.sim.dead = {"vrack"}
        world.settle()
        yield world


def leave_setting(world):
    opts = {"cachedir": world.cache, "pve_corosync": {"task_timeout": 600}, "conf_file": "/etc/salt/master"}
    world.master_fields["opts"] = opts


def assert_warned(report, code, value):
    (item,) = [item for item in report["findings"] if item["code"] == code]
    assert item["severity"] == "warning" and value in "".join(render.format_report(report, 500))


def test_an_unknown_setting_is_a_warning_of_the_failover_and_of_status(world):
    leave_setting(world)
    report = world.follow(world.ask_status()["command"])
    assert report["retcode"] == 0 and world.sim.has_quorum("pve1")
    assert_warned(report, "setting-bad", "task_timeout")
    assert_warned(world.run("corosync.status"), "setting-bad", "task_timeout")


def test_the_watch_fails_over_and_back_in_spite_of_it():
    with open_watched_cluster("guide/2", home="auto", healthy_for=60) as line:
        leave_setting(line.world)
        line.cut_network("private")
        line.watch(40)
        assert line.sim.has_quorum("pve1")
        line.bring_up("private")
        line.watch(400)
        assert line.reports[-1]["result"] == "watch-healthy"


@pytest.mark.parametrize("code", ["tasks-running", "nonsense"])
@pytest.mark.parametrize(
    "command", ["salt-run corosync.failover", "salt-call --local corosync.apply degraded degraded=True"]
)
def test_an_unknown_code_to_force_is_a_warning(world, command, code):
    report = world.type(f"{command} force={code}", world.running)[-1]
    assert report["retcode"] == 0 and world.sim.has_quorum("pve1")
    assert_warned(report, "force-unknown", code)


def test_a_misspelt_code_overrides_nothing(world):
    assert world.run("corosync.failover")["retcode"] == 0
    assert world.run("corosync.failback", force="goal-cannot-cary")["result"] == "refused"
