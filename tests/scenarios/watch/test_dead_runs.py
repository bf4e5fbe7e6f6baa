"""The locks that a dead run has left on the nodes keep the watch from nothing."""

import pytest
from pve_corosync.run.run import Interrupted

from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


def interrupt_planned_change(world):
    def press_ctrl_c():
        world.on_change = lambda: None
        raise Interrupted

    world.pillar["token"] = 5000
    world.on_change = press_ctrl_c
    assert world.run("corosync.apply")["retcode"]
    assert all(world.nodes.report_facts(name)["busy"] for name in world.running)


@pytest.mark.parametrize("failover", ["auto", pytest.param("degraded", marks=pytest.mark.nightly)])
def test_the_watch_fails_over_after_ctrl_c_in_a_planned_change(failover):
    with open_watched_cluster("guide/2", failover=failover) as line:
        interrupt_planned_change(line.world)
        line.cut_network("private")
        assert line.check()["retcode"] == 0 and not line.outsiders


def test_the_locks_of_a_dead_run_neither_block_the_watch_nor_hide_its_command():
    with open_watched_cluster("guide/2") as line:
        interrupt_planned_change(line.world)
        line.check()
        assert line.world.run("corosync.watch")["watch"]["armed"]
        line.world.pillar["watch"] = {}
        line.cut_network("private")
        assert line.check()["decision"]["remedy"].startswith("salt-run corosync.failover")
