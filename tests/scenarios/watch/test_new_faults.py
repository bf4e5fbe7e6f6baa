"""No pause or wait of the watch delays its answer to a new fault, and it reports what it has seen last."""

import os
import pathlib

import pytest
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.watch import check, store, summary

from tests.support.incidents.world import Master
from tests.support.simulator.failback_site import list_links
from tests.support.simulator.failed_over_site import set_down

pytestmark = pytest.mark.slow

AUTO = {"failover": "auto", "home": "auto", "healthy_for": 600, "at_most": 9}


@pytest.fixture
def world(design_world):
    world = design_world("guide/2/generated")
    world.pillar["watch"] = AUTO
    return world


def look(world, after=0):
    world.nodes.sleep(after)
    return world.run("corosync.watch_look")


def touch(world, name):
    path = pathlib.Path(store.WatchStore(Master(world, ""), "prod").folder, name)
    path.touch()
    os.utime(path, (world.now, world.now))


def report_change(world):
    """Do what the reactor does with a beacon's event while a check is under way."""
    touch(world, store.LOCK)


def fail_to_fail_back(world, times):
    """Fail over, repair the network, and let some failbacks fail; return the pause after the last."""
    world.pillar["watch"] = AUTO | {"failover": "degraded"}
    set_down(world, "private")
    assert look(world)["retcode"] == 0
    set_down(world)
    look(world)
    world.nodes.stage_says["pve1"] = "parse error in config"
    for _ in range(times):
        assert look(world, 600)["retcode"] == 1
    del world.nodes.stage_says["pve1"]
    return world.next_check - world.now


def test_the_pause_after_a_failed_failback_does_not_hold_for_a_new_fault(world):
    assert fail_to_fail_back(world, 5) > 150
    assert look(world)["result"] == "watch-back-off"
    world.sim.lose("public", 30)
    begun = world.now
    report = look(world)
    assert (report["retcode"], report["decision"]["layout"]) == (0, "nominal")
    assert report["times"]["decided"] - begun < 10
    assert not any(map(world.sim.is_disturbed, world.running))


def test_the_pause_holds_for_the_fault_that_the_run_did_not_end(world):
    fail_to_fail_back(world, 5)
    world.sim.lose("public", 30)
    world.nodes.stage_says["pve1"] = "parse error in config"
    assert [look(world)["result"] for _ in range(2)] == ["watch-go-on", "watch-back-off"]


@pytest.mark.parametrize("fault", ["cut", "loss"])
def test_the_check_that_has_stopped_a_run_counts_as_the_first(design_world, fault):
    world = design_world("guide, migration network/3/generated")
    world.pillar["watch"] = AUTO
    set_down(world, "private")
    publish = world.nodes.pve_node_publish_address

    def break_substitute(name, **options):
        world.nodes.pve_node_publish_address = publish
        if fault == "cut":
            set_down(world, "private", list_links(world)[0])
        else:
            world.sim.lose(list_links(world)[0], 30)
        world.nodes.sleep(3)
        return publish(name, **options)

    world.nodes.pve_node_publish_address = break_substitute
    assert look(world)["retcode"] == 1
    report = look(world)
    assert (report["result"], report["retcode"]) == ("watch-failover", 0)
    assert report["times"]["last_look"] == report["times"]["first_look"]


def test_a_change_ends_the_sleep_of_a_check(world, monkeypatch):
    set_down(world, "private")
    look(world)
    set_down(world)
    look(world)
    world.nodes.sleep(600 - check.WAIT_S + 3)
    sleep, faults = world.nodes.sleep, []

    def lose_packets_and_sleep(seconds):
        if not faults and seconds == pytest.approx(check.NEWS_S, abs=0.02):
            faults.append(world.now)
            world.sim.lose("public", 30)
            report_change(world)
        sleep(seconds)

    monkeypatch.setattr(world.nodes, "sleep", lose_packets_and_sleep)
    report = look(world)
    assert report["result"] == "watch-failover" and report["times"]["decided"] - faults[0] < 10


def test_a_change_during_a_check_is_followed_by_another(world):
    publish = world.publish

    def publish_and_cut(*args):
        world.publish = publish
        returns = publish(*args)
        set_down(world, "private")
        report_change(world)
        return returns

    look(world)
    world.publish = publish_and_cut
    assert look(world)["result"] == "watch-failover"


def test_the_last_check_is_not_the_last_event(world):
    look(world)
    look(world, 200)
    state = store.WatchStore(Master(world, ""), "prod").load()
    result = summary.build_watch_status(load_config(world.pillar).watch, state, world.now)
    assert world.now - result["said"]["time"] > 200
    assert int(result["last_check"].split()[0]) < 10 and " s " in result["last_check"]


def test_the_watch_names_no_failover_if_none_would_help(world, monkeypatch):
    """The search for a command may come to another result than the watch, by its later measurements."""
    monkeypatch.setattr(check.auto_layout, "format_advised_command", lambda *_: "salt-run corosync.failover")
    set_down(world, "private", "public")
    decision = look(world)["decision"]
    assert (decision["code"], decision["remedy"]) == ("watch-nothing-left", "salt-run corosync.status")


@pytest.mark.parametrize("failback", ["ask", "auto"])
def test_status_has_the_wait_of_the_watch_for_a_network_that_keeps_failing(world, failback):
    world.pillar["failback"] = failback
    for is_last in (False, False, True):
        world.sim.lose("private", 30)
        assert look(world)["result"] == "watch-failover"
        world.sim.repair("private")
        if not is_last:
            assert world.run("corosync.failback")["retcode"] == 0
    look(world, 500)
    world.highstate("pve1")
    assert round((world.next_check - world.now) / 60) == 40
    world.nodes.sleep(630)
    for name in world.node_of:
        touch(world, f"../{store.NOTES}/{name}.seen")
    report = world.run("corosync.status")
    key, words, _skip = world.messages[report["verdict"]["text"]]
    assert (key, words["time"], words["rule"]) == (
        "away/unproven",
        "29 min",
        format_message("auto-failback/relapse"),
    )
    assert report["watch"]["last_check"] == format_message("watch/last-waits", ago="10 min")
    assert report["verdict"]["command"] == "salt-run corosync.failback"
