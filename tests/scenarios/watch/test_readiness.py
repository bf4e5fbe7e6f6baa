"""The watch says when it could not act, and status says when it is at work."""

import contextlib
from unittest import mock

import pytest
from pve_corosync.node import runs
from pve_corosync.watch import decisions

from tests.support.incidents.player import Player
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world, open_plain_world
from tests.support.simulator.timeline import begins_like, open_watched_cluster

pytestmark = pytest.mark.slow


def join_in_web_interface(world):
    """Make pve4 a member without a minion or an entry in the pillar; return that entry."""
    entry = world.pillar["nodes"].pop("pve4")
    del world.node_of[entry["minion"]]
    world.sim.unknown = frozenset({"pve4"})
    return entry


def list_blocked(world):
    """Return the nodes whose metrics say that the watch could not act."""
    return [name for name in world.running if world.nodes.run_on_node(name, runs.is_watch_blocked)]


def list_with_timers(world):
    return [name for name, daemon in world.sim.daemons.items() if "knet_pong_count" in daemon.text]


def test_a_member_that_the_pillar_lacks_is_reported_by_event_and_metric_until_it_is_added():
    with open_watched_cluster("recommended/4", protect=True) as line:
        world = line.world
        entry = join_in_web_interface(world)
        decision = world.run("corosync.watch_look")["decision"]
        assert (decision["code"], decision["severity"]) == ("watch-blocked", "warning")
        assert "pve4" in decision["text"] and decision["remedy"]
        assert world.events[-1][0].endswith("/watch/watch-blocked")
        assert list_blocked(world) == ["pve1", "pve2", "pve3"]
        assert world.next_check <= world.now + 300, "no beacon reports an edit of the pillar"

        world.run("corosync.watch_look")
        assert world.called.count("corosync.note_watch") == 1

        world.pillar["nodes"]["pve4"], world.node_of[entry["minion"]] = entry, "pve4"
        world.sim.unknown = frozenset()
        assert world.run("corosync.watch_look")["result"] == "watch-healthy" and not list_blocked(world)


def test_a_name_on_a_network_that_the_pillar_lacks_hides_no_wrong_pillar():
    sequence = Sequence.parse(
        """guide/3/generated: add_ring public; operator; renumber private; the minion of pve3 stops;
        highstate on pve1; highstate on pve2; the minion of pve3 starts"""
    )
    with build_world(sequence) as world:
        player = Player(world, sequence, lambda text, reports=(): None)
        for event in sequence.events:
            player.happen(event)
        world.pillar["watch"] = {"failover": "auto"}
        assert world.run("corosync.watch_look")["decision"]["code"] == "watch-between"
        world.pillar["nodes"]["pve1"]["addresses"]["public"] += "9"
        assert world.run("corosync.watch_look")["decision"]["code"] == "watch-pillar"


def test_the_timers_are_lifted_and_restored_on_a_member_that_the_pillar_lacks():
    with open_watched_cluster("recommended/4", protect=True, healthy_for=60) as line:
        join_in_web_interface(line.world)
        line.cut_network("ring1")
        line.watch(60)
        assert not list_with_timers(line.world) and not line.outsiders
        line.bring_up("ring1")
        line.watch(200)
        assert len(list_with_timers(line.world)) == 4 and not line.outsiders and not line.sim.lost


def test_the_timers_stay_while_such_a_member_is_off():
    """It would be locked out by its old file, and the watch could not bring it back."""
    with open_watched_cluster("recommended/4", protect=True) as line:
        join_in_web_interface(line.world)
        line.world.power_off("pve4")
        line.cut_network("ring1")
        line.watch(60)
        assert line.is_unchanged


@pytest.mark.parametrize("failover", ["degraded", "auto", None])
def test_an_armed_watch_warns_if_no_failover_would_end_the_next_outage(failover):
    with open_plain_world() as world:
        world.pillar["watch"] = {"failover": failover}
        assert world.run("corosync.watch_look")["result"] == "watch-healthy"
        world.sim.harm("pve2", "no address on the second network")
        assert world.run("corosync.watch_look")["result"] == (
            "watch-blocked" if failover else "watch-healthy"
        )


def list_states(world):
    """Return the state of the watch by ``corosync.watch``, and by status."""
    return [world.run(function)["watch"]["state"] for function in ("corosync.watch", "corosync.status")]


@pytest.mark.parametrize("is_named", [True, False])
def test_the_watch_is_blocked_while_its_only_spare_network_is_down(is_named):
    with open_watched_cluster("guide/3") as line:
        world = line.world
        if not is_named:
            del world.pillar["layouts"]["degraded"]
        line.cut_network("public")
        assert list_states(world) == ["armed", "blocked"], "status sees it before the next check"
        assert not world.ask_status()["next"]["ok"]
        assert world.run("corosync.watch_look")["result"] == "watch-blocked"
        assert list_states(world) == ["blocked", "blocked"]
        line.bring_up("public")
        assert world.run("corosync.watch_look")["result"] == "watch-healthy"
        assert list_states(world) == ["armed", "armed"]


def test_a_watch_whose_checks_have_stopped_is_not_armed_although_events_arrive():
    with open_watched_cluster("guide/3") as line:
        assert line.world.next_check <= line.world.now + 3600 - 60, "it waits for the next event"
        line.world.nodes.sleep(2 * 3600)
        line._note_beacons()
        assert list_states(line.world) == ["silent", "silent"]
        status = line.world.run("corosync.status")
        assert (status["retcode"], status["watch"]["armed"]) == (0, False)
        (item,) = [item for item in status["findings"] if item["code"] == "watch-unchecked"]
        line.world.type(item["remedy"].partition(": ")[2])
        assert list_states(line.world) == ["armed", "armed"]


def test_a_watch_whose_checks_fail_is_blocked():
    with open_watched_cluster("guide/3") as line:
        with mock.patch.object(decisions, "decide", side_effect=KeyError("a bug")):
            with contextlib.suppress(KeyError):
                line.world.run("corosync.watch_look", minion="pve1.site.example")
        assert list_states(line.world) == ["blocked", "blocked"]
        assert "a bug" in line.world.run("corosync.watch")["watch"]["text"]
        line.world.run("corosync.watch_look")
        assert list_states(line.world) == ["armed", "armed"]


@pytest.mark.parametrize("setup", ["guide/2", "guide/3"])
def test_a_dead_minion_blocks_the_watch_until_it_is_back(setup):
    with open_watched_cluster(setup) as line:
        world = line.world
        world.stopped_minions.add("pve2")
        assert list_states(world) == ["armed", "blocked"], "status sees it before the next check"
        assert world.run("corosync.watch_look")["result"] == "watch-silent"
        assert list_states(world) == ["blocked", "blocked"]
        line.watch(line.now + 400)
        assert "pve1" in list_blocked(world)
        assert "pve2" in world.run("corosync.watch")["watch"]["text"]
        world.stopped_minions.clear()
        assert list_states(world) == ["blocked", "armed"]
        world.run("corosync.watch_look")
        assert list_states(world) == ["armed", "armed"] and not list_blocked(world)


@pytest.mark.parametrize(("setup", "state"), [("guide/2", "blocked"), ("guide/3", "armed")])
def test_a_node_that_is_off_blocks_the_watch_only_if_the_others_need_it(setup, state):
    with open_watched_cluster(setup) as line:
        line.world.power_off("pve2")
        line.settle()
        line.watch(70)
        assert list_states(line.world) == [state, state]
        line.cut_network("private")
        line.watch(70)
        assert bool(line.outsiders) == (state == "blocked")


def test_status_says_that_the_watch_holds_and_keeps_the_command():
    with open_watched_cluster("recommended/3", primary_hold=600) as line:
        line.cut_network("lan")
        before = line.world.ask_status()
        line.world.run("corosync.watch_look")
        during = line.world.ask_status()
        assert begins_like(during["text"], "watch/holds") and not begins_like(before["text"], "watch/holds")
        assert before["text"].removesuffix(":") in during["text"]
        assert during | {"text": ""} == before | {"text": ""}

        line.world.nodes.sleep(600)  # no check has followed
        assert line.world.ask_status()["text"] == before["text"]


def test_status_does_not_rely_on_a_watch_that_is_paused():
    with open_watched_cluster("recommended/3", primary_hold=600) as line:
        line.cut_network("lan")
        before = line.world.ask_status()
        line.world.run("corosync.watch_look")
        line.world.run("corosync.watch", pause=600)
        assert line.world.ask_status()["text"] == before["text"]


def test_status_says_that_the_run_under_way_is_that_of_the_watch():
    with open_watched_cluster("guide/3") as line:
        world, reports = line.world, []

        def ask_status_once():
            world.on_change = lambda: None
            reports.append(world.run("corosync.status"))

        world.on_change = ask_status_once
        line.cut_network("private")
        with mock.patch.object(world.nodes, "corosync_stage", wraps=world.nodes.corosync_stage) as stage:
            line.watch(30)
        verdict = reports[0]["verdict"]
        (running,) = [text for text, (key, *_) in world.messages.items() if key == "watch/running"]
        assert verdict["kind"] == "busy" and running in verdict["text"]
        assert "watch" in stage.call_args_list[0].kwargs["by"], "the finding run-busy names it"


def test_a_blocker_ends_during_a_backup():
    with open_watched_cluster("guide/3", home="auto", healthy_for=60) as line:
        line.cut_network("private")
        line.watch(40)
        line.world.nodes.start_task("pve2", seconds=20_000)
        line.bring_up("private")
        line.watch(200)
        line.world.stopped_minions.add("pve3")
        line.watch(700)
        assert list_blocked(line.world)
        line.world.stopped_minions.clear()
        line.watch(900)
        assert not list_blocked(line.world)
