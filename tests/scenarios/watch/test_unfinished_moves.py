"""The watch drops an unfinished move after somebody else's run, and only then, whatever the clocks say."""

import dataclasses

import pytest
from pve_corosync.watch.action import WatchAction
from pve_corosync.watch.store import WatchStore

from tests.support.incidents.world import Killed, Master
from tests.support.simulator.failed_over_site import set_down
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


def open_store(world):
    return WatchStore(Master(world, ""), "prod")


def shift_records(world, seconds):
    """Date the layout records as nodes do whose clocks are ahead of the master's."""
    for record in world.nodes.reached.values():
        record.update(time=record["time"] + seconds, since=record["since"] + seconds)


def read_goal_while_paused(world):
    """Return the goal after a check that can neither complete it nor find it needless."""
    open_store(world).pause(world.now + 600)
    assert world.run("corosync.watch_look")["result"] == "watch-paused"
    return open_store(world).load().goal


@pytest.fixture
def drilled(design_world):
    """A watched cluster whose record is that of an operator's failback."""
    world = design_world("guide/2/generated")
    for command in ("failover degraded", "failback"):
        assert world.type(f"salt-run corosync.{command}")[0]["retcode"] == 0
    world.pillar["watch"] = {"failover": "degraded"}
    return world


@pytest.mark.parametrize("has_version", [True, False], ids=["this release", "an earlier release"])
def test_a_run_before_the_last_try_ends_no_move(drilled, has_version):
    shift_records(drilled, 3600)
    set_down(drilled, "private")
    drilled.nodes.stage_says["pve1"] = "parse error in config"
    assert drilled.run("corosync.watch_look")["retcode"] == 1
    if not has_version:
        state = open_store(drilled).load()
        open_store(drilled).save(
            dataclasses.replace(state, goal=dataclasses.replace(state.goal, version=None))
        )
    assert read_goal_while_paused(drilled)


@pytest.mark.parametrize(
    ("design", "network"), [("guide/2", "private"), ("recommended/3", "lan")], ids=["links", "only names"]
)
def test_a_failback_after_the_last_try_ends_the_move(design_world, monkeypatch, design, network):
    world = design_world(f"{design}/generated")
    world.pillar["watch"] = {"failover": "auto"}
    set_down(world, network)
    with monkeypatch.context() as patch:
        patch.setattr(world.nodes, "pve_node_publish_address", lambda *_, **__: "ERROR: refused")
        assert world.run("corosync.watch_look")["retcode"] == 1
    assert read_goal_while_paused(world)
    set_down(world)
    world.nodes.sleep(120)
    assert world.type("salt-run corosync.failback")[0]["retcode"] == 0
    shift_records(world, -3600)
    assert not read_goal_while_paused(world)


def test_a_failover_of_only_the_names_ends_a_move_that_has_changed_nothing(design_world, monkeypatch):
    world = design_world("recommended/3/generated")
    world.pillar["watch"] = {"failover": "auto"}
    set_down(world, "lan")
    with monkeypatch.context() as patch:
        patch.setattr(WatchAction, "_move", lambda *_: {"retcode": 2, "result": "refused", "summary": ""})
        world.run("corosync.watch_look")
    goal = read_goal_while_paused(world)
    other = min({"avoid-lan-via-bulk", "avoid-lan-via-ring1"} - {goal.layout})
    assert world.run("corosync.failover", other)["retcode"] == 0
    assert world.nodes.reached["pve1"]["version"] == goal.version
    assert not read_goal_while_paused(world)


def test_the_rollback_of_a_try_ends_no_move_although_it_renews_the_record_of_an_operator(design_world):
    world = design_world("guide/2/generated")
    world.pillar["watch"] = {"failover": "degraded", "home": "auto", "healthy_for": 600}
    assert world.type("salt-run corosync.failover degraded until=5m")[0]["retcode"] == 0
    before, stage = dict(world.nodes.reached["pve1"]), world.nodes.corosync_stage

    def stage_and_break(name, **call):
        world.sim.drop_large("private")
        return stage(name, **call)

    world.nodes.corosync_stage = stage_and_break
    for result in ("watch-healing", "watch-home"):
        world.nodes.sleep(700)
        assert world.run("corosync.watch_look")["result"] == result
    after = world.nodes.reached["pve1"]
    assert after["by"] == before["by"] and after["version"] > before["version"]
    assert read_goal_while_paused(world)


@pytest.mark.parametrize("resumer", ["operator", "watch"])
def test_a_killed_failover_is_resumed_although_its_links_match_a_derived_layout(resumer):
    with open_watched_cluster("guide/2", home="auto", healthy_for=60) as line:
        world, changes = line.world, []

        def kill_after_the_second_change():
            changes.append(world.now)
            if len(changes) == 2:
                world.is_killed = True
                raise Killed

        world.on_change = kill_after_the_second_change
        line.cut_network("private")
        line.watch(100, lambda: len(changes) >= 2)
        if resumer == "operator":
            assert world.type(world.ask_status()["command"])[-1]["retcode"] == 0
        line.watch(200)
        assert world.run("corosync.status")["in_force"] == ["degraded"]

        line.bring_up("private")
        line.watch(400)

        assert world.run("corosync.status")["in_force"] == ["nominal"]


@pytest.mark.parametrize("is_killed", [False, True], ids=["by the run", "by the guards"])
def test_a_rollback_before_a_failback_has_moved_the_names_brings_the_next_one_no_earlier(is_killed):
    """The watch may drop the move and its count of tries, but healthy_for begins again."""
    with open_watched_cluster("guide/2", failover="degraded", home="auto", healthy_for=300) as line:
        world, repairs = line.world, []
        publish = world.publish

        def cut_for_20_s_and_publish(minions, function, *more):
            if function == "pve_node.names" and not repairs:
                set_down(world, "private")
                line.pending = [(line.now + 20, "private")]
                repairs.append(world.now + 20)
                if is_killed:
                    world.is_killed = True
                    raise Killed
            return publish(minions, function, *more)

        def find_name_network():
            return world.sim.nets[world.sim.daemons["pve2"].published]

        line.cut_network("private")
        line.watch(30)
        line.bring_up("private")
        world.publish = cut_for_20_s_and_publish
        line.watch(600, lambda: repairs)
        world.has_master = False
        line.watch(line.now + 90)
        world.has_master = True
        assert bool(world.fire_timers()) == is_killed
        assert not line.outsiders and find_name_network() == "public"
        line.watch(1500, lambda: find_name_network() == "private")
        assert find_name_network() == "private"
        assert line.reports[-1]["times"]["decided"] >= repairs[0] + 300
