"""A backup fills a queue on the only link, and single lost pings take that link down again and again."""

import pytest

from tests.support.incidents.flap_counts import report_flapping

pytestmark = pytest.mark.slow


@pytest.fixture
def world(design_world):
    built = design_world("guide/2/generated")
    built.pillar["watch"] = {"failover": "auto"}
    return built


def look(world):
    return world.run("corosync.watch_look")["result"]


@pytest.mark.parametrize(
    ("lost", "percent", "result"),
    [
        pytest.param(4, 0, "watch-backup-dead", id="single pings"),
        pytest.param(7, 1, "watch-backup-dead", id="single pings and test packets"),
        pytest.param(9, 0, "watch-failover", id="short cuts"),
        pytest.param(7, 5, "watch-failover", id="real loss"),
    ],
)
def test_the_only_link_is_not_left_for_the_single_packets_that_a_backup_costs(world, lost, percent, result):
    world.sim.lose("private", percent)
    counts = {"0": {"failures": 3, "sent": 120, "lost": lost}}
    report_flapping(world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
    assert look(world) == result
    if result != "watch-failover":
        assert not world.watch_runs
        world.sim.dead.add("private")
        world.settle()
        assert look(world) == "watch-failover"


def test_a_link_that_loses_single_packets_is_left_once_a_write_hangs(world):
    counts = {"0": {"failures": 3, "sent": 120, "lost": 4}}
    report_flapping(world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
    time_write = world.nodes.corosync_time_write
    world.nodes.corosync_time_write = lambda name: time_write(name) | {"write_hangs": name == "pve1"}
    assert look(world) == "watch-failover"
