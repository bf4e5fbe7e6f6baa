"""`watch: failover: auto`: the watch takes whichever failover fits. The simulated cluster is judged."""

import pytest
from pve_corosync.messages import format_message

from tests.support.incidents.rules import Judge, find_routes
from tests.support.incidents.sequence import DESIGNS
from tests.support.simulator.network_designs import Design

pytestmark = pytest.mark.slow

POLICY = {"failover": "auto", "hold": 2, "primary_hold": 5, "healthy_for": 10, "home": "auto"}


@pytest.fixture
def watched(design_world, monkeypatch):
    """Return a function that builds a cluster of a design, whose master watches it."""
    monkeypatch.setitem(DESIGNS, "one ring", Design(("ring0",), "lan", "bulk"))
    monkeypatch.setitem(DESIGNS, "two rings", Design(("ring0", "ring1"), "lan"))

    def build(design, count=2, pillar="bare", **policy):
        world = design_world(f"{design}/{count}/{pillar}")
        world.pillar["watch"] = POLICY | policy
        return world

    return build


def look(world):
    return world.run("corosync.watch_look", minion="pve1.site.example")


def has_quorum(world):
    return world.sim.partitions() == [world.running]


@pytest.mark.parametrize(
    ("design", "failed", "layout"),
    [
        ("guide", {"private"}, "avoid-private-via-public"),
        ("recommended", {"ring0", "ring1"}, "avoid-ring0+ring1-via-lan"),
        ("home lab, cable as link 1", {"cable"}, "avoid-cable"),
        ("recommended", {"bulk"}, "avoid-bulk"),
        ("recommended", {"lan"}, "avoid-lan-via-bulk"),
    ],
)
def test_the_watch_fails_over_and_fails_back(watched, design, failed, layout):
    world = watched(design)
    assert look(world)["result"] == "watch-healthy"
    world.sim.dead = set(failed)
    assert look(world)["retcode"] == 0
    assert has_quorum(world) and not failed & {*find_routes(world.sim, world.running).values()}
    assert look(world)["result"] == "watch-healing"
    assert world.watch_runs == [(layout, [])]
    world.sim.dead = set()
    assert look(world)["result"] == "watch-home"
    Judge(world).check_return()


def test_a_fitting_layout_of_the_pillar_comes_first(watched):
    world = watched("guide", pillar="generated")
    world.sim.dead = {"private"}
    look(world)
    assert world.watch_runs == [("degraded", [])]


def test_a_spare_link_moves_nothing(watched):
    world = watched("recommended")
    world.sim.dead = {"ring0"}
    assert look(world)["result"] == "watch-backup-dead"


def test_a_named_layout_is_the_only_one_and_migration_does_not_start_it(watched):
    world = watched("home lab, cable as link 1", pillar="old", failover="degraded")
    world.sim.dead = {"cable"}
    assert look(world)["result"] == "watch-backup-dead"
    assert world.watch_runs == []


def test_a_layout_named_auto_keeps_its_meaning(watched):
    world = watched("recommended", pillar="old")
    world.pillar["layouts"]["auto"] = world.pillar["layouts"].pop("degraded")
    world.sim.dead = {"ring0", "ring1"}
    assert look(world)["result"] == "watch-same-network"


def test_the_watch_does_not_act_if_no_network_is_left(watched):
    world = watched("minimum")
    world.sim.dead = {"ring0", "lan"}
    assert look(world)["summary"].endswith("no failover would help")
    assert world.watch_runs == []


@pytest.mark.parametrize("at_most", [1, 2])
def test_a_second_failure_is_a_second_failover(watched, at_most):
    world = watched("one ring", at_most=at_most)
    for failed in ({"ring0"}, {"ring0", "lan"}):
        world.sim.dead = failed
        report = look(world)
    assert report["result"] == "watch-failover" and has_quorum(world)
    assert world.run("corosync.watch")["watch"]["failovers"] == 2


@pytest.mark.parametrize(
    ("design", "result"), [("recommended", "watch-healthy"), ("home lab, cable as link 1", "watch-failover")]
)
def test_an_optional_link_may_be_down_if_nothing_else_uses_its_network(watched, design, result):
    world = watched(design)
    world.pillar["layouts"]["nominal"]["links"][1]["optional"] = True
    world.sim.dead = {DESIGNS[design].links[1]}
    assert look(world)["result"] == result


@pytest.mark.parametrize(
    ("failover", "failed", "result"),
    [
        (None, {"bulk"}, "watch-backup-dead"),
        ("degraded", {"bulk"}, "watch-backup-dead"),
        (None, {"ring0", "ring1"}, "watch-only-tells"),
        ("degraded", {"ring0", "ring1"}, "watch-same-network"),
    ],
)
def test_a_watch_that_does_not_act_names_the_command_of_status(watched, failover, failed, result):
    world = watched("recommended", 3, "old", failover=failover)
    world.sim.dead = failed
    report = look(world)
    assert (report["result"], world.watch_runs) == (result, [])
    assert report["decision"]["remedy"] == world.run("corosync.status")["verdict"]["command"]


def test_the_cause_names_each_network_once(watched):
    world = watched("recommended", 3, failover=None)
    world.sim.dead = {"ring0", "ring1"}
    cause = format_message(
        "cause/quorum",
        cause=format_message("down", networks=["ring0", "ring1"], nodes=[format_message("all-nodes")]),
    )
    assert look(world)["summary"].startswith(cause)


@pytest.mark.parametrize(("design", "within"), [("recommended", 60), ("minimum", 3600)])
def test_only_a_network_in_use_without_a_link_is_polled(watched, design, within):
    world = watched(design)
    look(world)
    assert within / 2 < world.next_check - world.now <= within


def test_one_answered_ping_during_the_hold_stops_the_failover(watched):
    world = watched("recommended", primary_hold=30)
    world.sim.dead = {"bulk"}

    def sleep(seconds):
        world.nodes.clock += seconds
        world.sim.dead = set() if 15 <= world.nodes.clock < 25 else {"bulk"}

    world.nodes.sleep = sleep
    assert (look(world)["result"], world.watch_runs) == ("watch-healthy", [])


def test_a_long_hold_outlasts_the_process_of_one_check(watched):
    world = watched("recommended", primary_hold=200)
    world.sim.dead = {"bulk"}
    assert look(world)["result"] == "watch-second-look"
    world.nodes.sleep(60)  # until the next sign of life
    assert look(world)["result"] == "watch-failover"


def test_the_repair_of_a_link_that_the_failover_dropped_is_seen(watched):
    world = watched("two rings")
    world.pillar["layouts"]["degraded"] = {"links": {0: {"network": "lan"}}, "primary": "lan"}
    for failed in ({"ring0"}, {"ring0", "ring1"}):
        world.sim.dead = failed
        look(world)
    assert world.watch_runs == [("degraded", [])]
    world.sim.dead = {"ring1"}
    assert look(world)["result"] == "watch-healing"
    world.sim.dead = set()
    assert look(world)["result"] == "watch-home"
    Judge(world).check_return()


def test_a_network_that_fails_during_a_manual_failover_is_reported(watched):
    world = watched("recommended", failover="degraded", pillar="old")
    world.type("salt-run corosync.failover degraded")
    assert look(world)["result"] == "watch-by-hand"
    world.sim.dead = {"bulk"}
    assert look(world)["result"] == "watch-backup-dead"


def test_the_others_fail_over_without_a_node_that_is_off(watched):
    world = watched("guide", count=3)
    world.sim.harm("pve3", "it is off")
    world.sim.dead = {"private"}
    assert look(world)["retcode"] == 0
    assert world.watch_runs == [("avoid-private-via-public", ["pve3"])]
    assert ["pve1", "pve2"] in world.sim.partitions()


def test_an_unfinished_failover_is_finished(watched):
    world = watched("guide")
    world.sim.dead = {"private"}
    world.nodes.returns["corosync.refresh_services", "pve1"] = "disk full"
    assert look(world)["retcode"] == 1
    world.nodes.returns.clear()
    report = look(world)
    assert (report["result"], report["retcode"]) == ("watch-go-on", 0)


def test_no_link_changes_without_a_node_that_is_off_while_the_others_have_quorum(watched):
    """It would come back with an older file, and stay outside."""
    world = watched("home lab, cable as link 0", count=3)
    world.power_off("pve3")
    world.sim.dead = {"cable"}
    assert "skip=pve3" in world.run("corosync.status")["verdict"]["command"]
    before = world.sim.daemons["pve3"].local
    assert look(world)["retcode"] == 0
    assert {daemon.local for daemon in world.sim.daemons.values()} == {before}
    Judge(world).check_traffic()
