"""Slow disks and a Corosync that pauses are no fault of a network. The simulated cluster is judged."""

import pytest

from tests.support.incidents.instability import StabilityJudge
from tests.support.simulator.simulated_stalls import CYCLE_S, PAUSE_S

pytestmark = pytest.mark.slow

WATCH = {"failover": "auto", "home": "auto", "healthy_for": 600}
FAULTS = {
    "a cut": lambda sim: sim.dead.add("private"),
    "loss": lambda sim: sim.lose("private", 30),
}


@pytest.fixture
def watched(design_world):
    def build(setup, **policy):
        world = design_world(setup)
        world.pillar["watch"] = WATCH | policy
        return world

    return build


def look(world, after=0):
    world.nodes.sleep(after)
    return world.run("corosync.watch_look")


def keep_pausing(world, node):
    world.sim.keep_pausing(node, lambda: world.nodes.clock)


def assert_untouched(world):
    assert (world.watch_runs, world.nodes.blocks) == ([], [])
    assert {daemon.version for daemon in world.sim.daemons.values()} == {5}


def assert_failed_over(world):
    world.sim.slow_disks = world.sim.pausing = {}
    judge = StabilityJudge(world)
    judge.check_quorum()
    judge.check_traffic()
    assert len(world.watch_runs) == 1


@pytest.mark.parametrize("setup", ["guide/2/generated", "guide/3/generated"])
@pytest.mark.parametrize("is_everywhere", [False, True], ids=["one disk", "all disks"])
def test_status_and_watch_name_slow_disks_and_move_nothing(watched, setup, is_everywhere):
    """Writes of 5 s hang for both, or for neither."""
    world = watched(setup)
    slow = world.running if is_everywhere else ["pve2"]
    world.sim.slow_down(*slow, seconds=5)
    status, decision = world.run("corosync.status"), look(world)["decision"]
    verdict = status["verdict"]
    assert (verdict["kind"], verdict["ok"], decision["code"]) == ("read-only", False, "watch-nothing-left")
    assert [row["node"] for row in status["state"] if row.get("stalls")] == slow
    assert "/proc/pressure/io" in verdict["command"] and decision["remedy"] == verdict["command"]
    assert "network-unstable" not in [item["code"] for item in status["findings"]]
    assert_untouched(world)


@pytest.mark.parametrize("has_firewall", [False, True])
def test_nightly_backups_leave_the_watch_ready_for_an_outage(watched, has_firewall):
    world = watched("guide/2/generated", at_most=1)
    world.sim.no_echo = frozenset(world.design.networks if has_firewall else ())
    for _night in range(3):
        world.sim.slow_down(*world.running)
        assert [look(world, 180)["result"] for _ in range(3)] == ["watch-nothing-left"] * 3
        world.sim.slow_down()
        assert look(world, 80000)["result"] == "watch-healthy"
    assert_untouched(world)
    world.sim.dead.add("private")
    look(world)
    assert_failed_over(world)


def test_if_no_test_packet_passes_the_filters_slow_disks_cost_one_failover(watched):
    world = watched("guide/2/generated")
    world.sim.no_echo = world.sim.no_test_ports = frozenset(world.design.networks)
    world.sim.slow_down(*world.running, seconds=5)
    results = [look(world, 400)["result"] for _ in range(5)]
    assert (len(world.watch_runs), results[-1]) == (1, "watch-nothing-left")
    world.sim.slow_down()
    assert [look(world, 700)["result"] for _ in range(5)][-1] == "watch-healthy"


@pytest.mark.parametrize("setup", ["guide/2/generated", "guide/3/generated", "recommended/3/generated"])
@pytest.mark.parametrize("has_firewall", [False, True])
def test_status_names_a_corosync_that_keeps_pausing_at_every_moment(design_world, setup, has_firewall):
    world = design_world(setup)
    world.sim.no_echo = frozenset(world.design.networks if has_firewall else ())
    keep_pausing(world, "pve2")
    for cycle, second in enumerate(range(0, CYCLE_S, 2), 2):
        world.nodes.clock = 3 * cycle * CYCLE_S + second
        status = world.run("corosync.status")
        verdict, codes = status["verdict"], {item["code"] for item in status["findings"]}
        assert verdict["kind"] in ("paused", "no-quorum") and "corosync-paused" in codes, verdict
        assert verdict["command"].startswith("salt pve2.site.example cmd.run")
        assert not {"network-unstable", "redundancy-lost"} & codes
        assert not {"DOWN", "UNSTABLE"} & {
            state for row in status["networks"].values() for state in row.values()
        }


@pytest.mark.parametrize("setup", ["guide/2/generated", "guide/3/generated"])
@pytest.mark.parametrize("failover", ["auto", "degraded"])
def test_the_watch_names_a_pausing_corosync_and_moves_nothing(watched, setup, failover):
    world = watched(setup, failover=failover, hold=1)
    keep_pausing(world, "pve2")
    decisions = [look(world, after)["decision"] for after in (PAUSE_S, 3, 50)]
    assert all("pve2.site.example cmd.run" in row["remedy"] for row in decisions[1:])
    assert_untouched(world)


def test_one_pause_that_is_over_is_only_a_warning(design_world):
    world = design_world("guide/3/generated")
    keep_pausing(world, "pve2")
    world.sim.end_pauses()
    world.nodes.sleep(CYCLE_S)
    status = world.run("corosync.status")
    assert (status["verdict"]["kind"], status["retcode"]) == ("healthy", 0)
    assert "corosync-paused" in [item["code"] for item in status["findings"]]


@pytest.mark.parametrize("failover", ["auto", "degraded"])
@pytest.mark.parametrize("fault", FAULTS)
def test_a_pause_hides_no_fault_of_the_network(watched, failover, fault):
    world = watched("guide/2/generated", failover=failover)
    keep_pausing(world, "pve2")
    world.nodes.sleep(4 * CYCLE_S + PAUSE_S)
    world.sim.end_pauses()
    FAULTS[fault](world.sim)
    assert world.ask_status()["command"] == "salt-run corosync.failover"
    assert look(world)["result"] == "watch-failover"
    assert_failed_over(world)


def test_a_network_that_flaps_more_often_than_a_node_pauses_is_unstable(design_world):
    world = design_world("guide/2/generated")
    keep_pausing(world, "pve2")
    world.sim.end_pauses()
    world.nodes.sleep(30)
    world.sim.flaps = {"private": 4}
    assert world.ask_status()["kind"] == "unstable"
