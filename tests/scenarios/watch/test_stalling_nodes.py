"""An armed watch stops the node whose last path stalls all writes, and no node for any other reason."""

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from tests.support.simulator.failback_site import run
from tests.support.simulator.second_fault import Fault, Stalls, list_writers

pytestmark = pytest.mark.slow

MAJORITY, ALL = ["pve1", "pve2"], ["pve1", "pve2", "pve3"]
STEP_BACK = "corosync.step_back"


@pytest.fixture
def open_last_network(design_world):
    """Return a function that opens a cluster under an armed watch, whose only spare network is down."""

    def open_world(setup="guide/3/generated", failover="auto"):
        world = design_world(setup)
        world.pillar["watch"] = {"failover": failover} if failover else {}
        world.sim.dead = {"public"}
        world.settle()
        world.nodes.sleep(600)
        return world

    return open_world


def check(world, pause_s=0):
    world.settle()
    world.nodes.sleep(pause_s)
    if run(world, "salt-run corosync.watch_look").get("steps") is not None:  # another check follows a run
        run(world, "salt-run corosync.watch_look")


def list_stopped(world):
    return [name for name in world.running if not world.sim.daemons[name].runs]


@pytest.mark.parametrize(("failover", "percent"), [("auto", 30), ("auto", 10), ("degraded", 30)])
def test_the_node_is_stopped_again_after_its_boot_and_rejoins_after_the_repair(
    open_last_network, failover, percent
):
    world = open_last_network(failover=failover)
    stalls = Stalls(world)
    world.sim.lose("private", percent, "pve3")
    check(world)
    check(world, 60)
    assert list_writers(world) == MAJORITY and list_stopped(world) == ["pve3"]
    assert len(world.nodes.mails) == 1 and "pve3" in world.nodes.mails[0][1]["Subject"]

    world.power_off("pve3")
    world.boot("pve3")
    check(world)
    world.highstate("pve3")
    check(world, 600)
    assert list_writers(world) == MAJORITY and stalls.longest_s <= SAFE_LOSS

    world.sim.repair("private")
    check(world, 60)
    assert list_writers(world) == ALL


def test_two_of_five_nodes_are_stopped(open_last_network):
    world = open_last_network("guide/5/generated")
    lose_on("pve4", "pve5")(world)
    check(world)
    assert list_writers(world) == ALL and list_stopped(world) == ["pve4", "pve5"]


@pytest.fixture
def open_broken_fallback(design_world):
    """Return a function that opens two links under an armed watch, with the second down at some nodes."""

    def open_world(nodes, count=3, peer=None):
        world = design_world(f"minimum/{count}/generated")
        world.pillar["watch"] = {"failover": "auto"}
        world.sim.dead = {("lan", one, two) for one in nodes for two in ([peer] if peer else world.running)}
        world.settle()
        world.nodes.sleep(600)
        return world

    return open_world


@pytest.mark.parametrize("count", [3, 5])
@pytest.mark.parametrize("peer", [None, "pve2"], ids=["node", "pair"])
def test_the_node_without_a_fallback_is_stopped_and_the_others_fail_over(open_broken_fallback, peer, count):
    world = open_broken_fallback(["pve3"], count, peer)
    stalls = Stalls(world)
    world.sim.lose("ring0", 30)
    check(world)
    assert list_stopped(world) == ["pve3"] and list_writers(world) == sorted({*world.running} - {"pve3"})
    assert stalls.longest_s <= SAFE_LOSS

    world.sim.repair("ring0")
    world.sim.repair("lan")
    check(world, 60)
    assert list_writers(world) == world.running


@pytest.mark.parametrize("busy", ALL)
def test_no_node_without_a_fallback_is_stopped_while_any_card_is_busy(open_broken_fallback, busy):
    world = open_broken_fallback(["pve3"])
    world.sim.lose("ring0", 30)
    world.nodes.busy_nodes.add(busy)
    check(world)
    assert STEP_BACK not in world.called


def test_no_node_is_stopped_if_the_fallback_connects_no_majority(open_broken_fallback):
    world = open_broken_fallback(["pve3", "pve4"], 4)
    world.sim.lose("ring0", 30)
    check(world)
    assert STEP_BACK not in world.called


def test_no_node_is_stopped_if_the_watch_may_not_take_the_failover_that_must_follow(open_broken_fallback):
    world = open_broken_fallback(["pve3"])
    world.pillar["watch"] = {"failover": "nominal"}
    world.sim.lose("ring0", 30)
    check(world)
    assert STEP_BACK not in world.called


def test_a_failover_for_all_nodes_goes_before_the_stop_of_one_with_a_poor_fallback(open_broken_fallback):
    world = open_broken_fallback([])
    world.sim.lose("ring0", 30)
    world.sim.lose("lan", 5, "pve3")
    assert "corosync.failover" in world.ask_status()["command"]


def test_a_lost_stop_before_a_failover_is_not_mailed_as_done_and_is_repeated(open_broken_fallback):
    world = open_broken_fallback(["pve3"])
    world.sim.lose("ring0", 30)
    world.nodes.returns[STEP_BACK, "pve3"] = ...
    check(world)
    assert STEP_BACK in world.called and not world.nodes.mails
    world.nodes.returns.clear()
    check(world)
    assert list_writers(world) == MAJORITY


def lose_on(*nodes):
    return lambda world: [world.sim.lose("private", 30, node) for node in nodes]


def pause_watch(world):
    run(world, "salt-run corosync.watch pause=600")


FAULTS = {
    "a slow disk": [lambda world: world.sim.slow_down(*ALL, seconds=60)],
    "a paused Corosync": [lambda world: world.sim.keep_pausing("pve3", lambda: world.nodes.clock)],
    "a full network": [lose_on("pve3"), lambda world: world.nodes.busy_nodes.add("pve3")],
    "loss on all paths": [lose_on(None)],
    "loss on two of three nodes": [lose_on("pve2", "pve3")],
    "a silent minion": [lose_on("pve3"), lambda world: world.stopped_minions.add("pve3")],
    "a needed vote": [lose_on("pve3"), lambda world: world.power_off("pve2")],
    "a paused watch": [pause_watch, lose_on("pve3")],
    "a spare network": [lambda world: world.sim.repair("public"), lose_on("pve3")],
}


@pytest.mark.parametrize("fault", FAULTS)
def test_no_node_is_stopped_for(open_last_network, fault):
    world = open_last_network()
    for strike in FAULTS[fault]:
        strike(world)
    for _ in range(2):
        check(world, 10)
    assert STEP_BACK not in world.called


@pytest.mark.parametrize(("setup", "failover"), [("guide/2/generated", "auto"), ("guide/3/generated", None)])
def test_no_node_is_stopped_of_two_or_by_an_unarmed_watch(open_last_network, setup, failover):
    world = open_last_network(setup, failover)
    world.sim.lose("private", 30, "pve2")
    check(world)
    assert STEP_BACK not in world.called


def test_a_stop_that_does_not_help_is_undone_and_not_repeated(open_last_network):
    world = open_last_network()
    world.sim.lose("private", 30, "pve3")
    world.sim.slow_down(*ALL, seconds=60)
    for _ in range(2):
        check(world, 10)
    assert world.called.count(STEP_BACK) == 2 and not list_stopped(world) and not world.nodes.mails


def test_a_stop_that_is_lost_is_not_reported_as_done_and_is_repeated(open_last_network):
    world = open_last_network()
    world.sim.lose("private", 10, "pve3")
    world.nodes.returns[STEP_BACK, "pve3"] = ...
    check(world)
    assert STEP_BACK in world.called and not world.nodes.mails
    world.nodes.returns.clear()
    check(world)
    assert list_writers(world) == MAJORITY


def test_the_stopped_node_is_started_when_the_others_lose_quorum(open_last_network):
    world = open_last_network()
    world.sim.lose("private", 30, "pve3")
    check(world)
    world.power_off("pve2")
    world.sim.repair("private")
    for _ in range(2):
        check(world, 10)
    assert list_writers(world) == ["pve1", "pve3"]


def test_a_pause_during_the_last_test_write_prevents_the_stop(open_last_network):
    world = open_last_network()
    world.sim.lose("private", 30, "pve3")
    fault = Fault(world, "corosync.try_write", pause_watch)
    check(world)
    assert fault.has_struck and STEP_BACK not in world.called


@pytest.mark.parametrize(("busy", "stopped"), [("pve1", []), ("pve2", ["pve3"])])
def test_loss_on_a_single_path_stops_no_node_while_either_end_is_busy(open_last_network, busy, stopped):
    world = open_last_network()
    world.sim.lose("private", 30, "pve3")
    loss = world.sim.loss
    world.sim.loss = lambda net, *ends: 0 if "pve2" in ends else loss(net, *ends)
    world.nodes.busy_nodes.add(busy)
    check(world)
    assert list_stopped(world) == stopped


@pytest.mark.parametrize(("lossy", "is_offered"), [("pve3", True), (None, False)])
def test_status_offers_the_stop_on_the_console_of_a_silent_node(open_last_network, lossy, is_offered):
    world = open_last_network()
    world.sim.lose("private", 30, lossy)
    world.stopped_minions.add("pve3")
    world.settle()
    assert ("  systemctl stop corosync" in world.ask_status().get("also", ())) == is_offered


def test_status_does_not_offer_to_stop_a_silent_node_for_the_cable_of_another(open_last_network):
    world = open_last_network("guide/5/generated")
    world.sim.lose("private", 30, "pve1")
    world.stopped_minions.add("pve5")
    world.settle()
    (stop,) = [line for line in world.ask_status()["also"] if "stop corosync" in line]
    assert "service.stop" in stop and "pve1" in stop and "pve5" not in stop
