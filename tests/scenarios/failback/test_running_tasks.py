"""A failback beside a backup or another task, by each way in, on simulated nodes."""

import pytest

from tests.support.incidents.world import open_plain_world
from tests.support.simulator.timeline import Timeline, open_watched_cluster

pytestmark = pytest.mark.slow

WATCH = {"failover": "auto", "home": "auto", "healthy_for": 60}


@pytest.fixture
def world():
    """Two nodes an hour after a failover, whose vRack is repaired."""
    with open_plain_world() as world:
        set_faults(world, "vrack")
        assert world.run("corosync.failover")["retcode"] == 0
        set_faults(world)
        world.nodes.sleep(3600)
        yield world


@pytest.fixture
def line():
    """A protected cluster whose watch has moved the names off lan, which is repaired."""
    with open_watched_cluster("recommended/3", protect=True, **WATCH) as line:
        line.cut_network("lan")
        line.watch(120, lambda: line.world.watch_runs)
        set_faults(line.world)
        assert "lan" not in list_name_networks(line.world)
        line.begin()
        yield line


def set_faults(world, *networks):
    world.sim.dead = {*networks}
    world.settle()


def list_name_networks(world):
    return {world.sim.nets[address] for address in world.nodes.published().values()}


def fail_back(world, way):
    if way == "master":
        return world.run("corosync.failback")
    return world.type("salt-call --local corosync.apply nominal names=True", ["pve1"])[0]


@pytest.mark.parametrize("way", ["master", "console"])
@pytest.mark.parametrize("task_type", ["vzdump", "qmmove", "qmigrate", "startall"])
def test_a_typed_failback_waits_for_no_task(world, way, task_type):
    world.nodes.start_task("pve2", task_type)
    line = Timeline(world)
    assert fail_back(world, way)["retcode"] == 0
    assert list_name_networks(world) == {"vrack"} and line.now < 120


def test_the_watch_fails_back_during_a_backup(line):
    line.world.nodes.start_task("pve2")
    line.watch(300)
    assert list_name_networks(line.world) == {"lan"} and line.reports[-1]["result"] == "watch-healthy"


def test_the_watch_calls_no_cluster_healthy_whose_names_are_not_at_home(world):
    world.pillar["watch"] = WATCH
    world.run("corosync.apply", "nominal")
    assert world.run("corosync.watch_look")["result"] == "watch-between"
    world.type(world.ask_status()["command"])
    assert world.run("corosync.watch_look")["result"] == "watch-healthy"


def test_failback_auto_fails_back_during_a_backup(world):
    world.pillar["failback"] = "auto"
    world.nodes.start_task("pve2")
    for name in world.running:
        assert all(row["result"] for row in world.highstate(name).values())
    assert list_name_networks(world) == {"vrack"}
