"""A network that fails while a change moves to it: after every change, and by every way in."""

import contextlib
import io
import itertools
import re

import pytest

pytest.importorskip("salt")

from pve_corosync.cluster.ha import SAFE_LOSS
from pve_corosync.cluster.networks.write_guard import LIFETIME_S, RUN_FIRST_S
from pve_corosync.messages import format_message
from pve_corosync.run.run import Interrupted

from tests.support.incidents.rules import find_routes
from tests.support.incidents.world import Killed
from tests.support.simulator.failback_site import (
    FAILBACK,
    is_stable,
    leave_alone,
    list_codes,
    list_links,
    open_site,
    run,
)
from tests.support.simulator.relapse import FAULTS, WAYS, Relapse, prepare

pytestmark = pytest.mark.slow


def follow_status(world):
    command = world.ask_status()["command"]
    assert "corosync.failover" in command and run(world, command)["retcode"] == 0


def list_used_networks(world):
    return {list_links(world)[0], *find_routes(world.sim, world.running).values()}


@pytest.mark.parametrize(
    "way",
    [pytest.param(way, marks=() if way in ("master", "watch") else pytest.mark.nightly) for way in WAYS],
)
@pytest.mark.parametrize(
    "fault",
    [pytest.param(name, marks=() if name == "all cables" else pytest.mark.nightly) for name in FAULTS],
)
def test_a_failback_survives_a_fault_after_every_change(way, fault):
    for changes in itertools.count(1):
        with open_site() as world:
            prepare(world, way)
            relapse = Relapse(world, changes, fault)
            WAYS[way](world)
            if not relapse.has_begun:
                assert changes > 7 and list_links(world) == ["private"] and not world.nodes.guards
                return
            if way not in ("master", "watch") and list_links(world) == ["private"]:  # in the last step
                follow_status(world)
            leave_alone(world)
            assert relapse.stalled_s < SAFE_LOSS, changes
            assert is_stable(world) and list_used_networks(world) == {"public"}, changes


@pytest.mark.parametrize("end", [Interrupted, Killed])
@pytest.mark.parametrize("changes", [3, 5], ids=["links", "names"])
def test_the_nodes_roll_back_without_the_run(changes, end):
    with open_site() as world:
        prepare(world, "master")
        relapse = Relapse(world, changes, "one cable", end=end)
        assert run(world, FAILBACK)["result"] == "interrupted"
        leave_alone(world)
        assert relapse.stalled_s < SAFE_LOSS
        assert is_stable(world) and list_used_networks(world) == {"public"}


def test_the_timers_of_a_run_that_is_interrupted_in_its_last_step_restore_quorum():
    with open_site() as world:
        interrupt_after_last_step(world)
        FAULTS["cut"](world.sim, "private")
        leave_alone(world)
        assert all(map(world.sim.has_quorum, world.running))
        follow_status(world)  # the names had returned already
        assert is_stable(world) and list_used_networks(world) == {"public"}


@pytest.mark.parametrize("fault", ["cut", "all cables"])
def test_a_fault_after_the_last_step_is_an_ordinary_outage(fault):
    with open_site() as world:
        interrupt_after_last_step(world)
        world.nodes.ready.clear()  # a run that goes on has ended the nodes' timers by now
        before = world.sim.daemons["pve1"].local
        FAULTS[fault](world.sim, "private")
        leave_alone(world)
        assert not world.nodes.guards and not world.sim.shunned and world.sim.daemons["pve1"].local == before
        follow_status(world)
        assert is_stable(world) and list_used_networks(world) == {"public"}


def test_a_highstate_that_comes_late_removes_the_backup_link_without_guards():
    with open_site() as world:
        prepare(world, "highstate")
        world.pillar["failback"] = "auto"
        world.highstate("pve1")
        world.highstate("pve2")
        world.nodes.sleep(LIFETIME_S)
        assert not world.nodes.guards
        world.nodes.corosync_guard_writes = None
        world.highstate("pve3")
        assert list_links(world) == ["private"]


def test_an_interrupted_failback_to_a_sound_network_is_left_as_it_is():
    with open_site() as world:
        prepare(world, "master")
        Relapse(world, 5, "cut", network="unused", end=Interrupted)
        run(world, FAILBACK)
        leave_alone(world)
        assert list_links(world) == ["private", "public"]
        assert run(world, FAILBACK)["retcode"] == 0 and not world.nodes.guards


@pytest.mark.parametrize("changes", [3, 5, 7], ids=["links", "names", "last step"])
def test_a_master_takes_the_names_back_itself(changes):
    with open_site() as world:
        prepare(world, "master")
        Relapse(world, changes, "all cables")
        report = run(world, FAILBACK)
        assert report["result"] == "failed" and list_codes(report).count("went-back") == 1
        assert list_used_networks(world) == {"public"} and not world.nodes.guards


@pytest.mark.parametrize("end", [None, Killed], ids=["goes on", "killed"])
@pytest.mark.parametrize("network", ["public", "lan"], ids=["passed over", "final"])
def test_each_network_that_carries_the_traffic_of_a_change_is_guarded(network, end):
    for changes in itertools.count(1):
        with open_site("one link, two spares") as world:
            links = world.pillar["layouts"]["nominal"]["links"]
            links[1] = {"network": "public"}
            assert run(world, "salt-run corosync.apply")["retcode"] == 0
            links[0] = {"network": "lan"}
            relapse = Relapse(world, changes, "all cables", network, end)
            with contextlib.suppress(Killed):
                run(world, "salt-run corosync.apply")
            world.is_killed = False
            if not relapse.has_begun:
                assert sum(bool(step.get("trial")) for step in world.steps) == 2 * len(world.running)
                return
            if end or changes < 5:  # after the last step of a run that ends, it is an ordinary outage
                leave_alone(world)
                assert relapse.stalled_s < SAFE_LOSS and is_stable(world), changes


@pytest.mark.parametrize("line", ["salt-run corosync.apply", "salt-call --local corosync.apply"])
def test_the_move_of_a_ring_is_undone_after_every_step(line):
    for changes in itertools.count(1):
        with open_site() as world:
            world.pillar["layouts"]["nominal"]["links"][0] = {"network": "public"}
            relapse = Relapse(world, changes, "cut", "public")
            run(world, line)
            if not relapse.has_begun:
                assert changes > 2 and not world.nodes.guards
                return
            if list_links(world) == ["public"]:  # a node's own run leaves a fault in the last step to status
                assert "--local" in line
                follow_status(world)
                assert is_stable(world) and list_links(world)[0] == "private"
                continue
            leave_alone(world)
            assert is_stable(world) and list_links(world) == ["private"], changes


@pytest.mark.parametrize("way", ["master", "console"])
def test_a_layout_with_two_rings_is_guarded_too(way):
    with open_site("minimum") as world:
        prepare(world, way, "ring0")
        relapse = Relapse(world, 1, "black hole", "ring0")
        WAYS[way](world)
        leave_alone(world)
        assert relapse.stalled_s < SAFE_LOSS and is_stable(world) and list_links(world)[0] != "ring0"


@pytest.mark.parametrize("way", ["master", "salt-ssh"])
def test_a_node_without_the_guard_is_named(way):
    with open_site() as world:
        prepare(world, way)
        world.nodes.returns["corosync.guard_writes", "pve2"] = "'corosync.guard_writes' is not available."
        report = WAYS[way](world)
        (finding,) = (item for item in report["findings"] if item["code"] == "writes-unguarded")
        assert report["retcode"] == 0 and finding["data"]["nodes"] == ["pve2"]


@pytest.mark.parametrize("option", ["back=False", "force=writes-stalled"])
def test_the_guard_can_be_turned_off(option):
    with open_site() as world:
        prepare(world, "master")
        assert run(world, f"salt-run corosync.apply nominal {option}")["retcode"] == 0
        assert "corosync.guard_writes" not in world.called


def interrupt_after_last_step(world):
    prepare(world, "master")
    Relapse(world, 7, "cut", network="unused", end=Interrupted)
    run(world, FAILBACK)
    world.nodes.sleep(8)


@pytest.mark.parametrize("obstacle", ["dead backup network", "node without a guard"])
def test_a_peer_that_dies_after_the_last_step_costs_no_quorum(obstacle):
    with open_site() as world:
        if obstacle == "node without a guard":
            world.nodes.returns["corosync.guard_writes", "pve2"] = "'corosync.guard_writes' is not available."
        interrupt_after_last_step(world)
        if obstacle == "dead backup network":
            world.sim.dead.add("public")
        world.power_off("pve3")
        for second in range(int(RUN_FIRST_S)):
            world.nodes.sleep(1)
            world.fire_timers()
            assert all(map(world.sim.has_quorum, world.running)), second
            assert world.sim.daemons["pve1"].local == world.sim.daemons["pve2"].local, second


def refuse_second_call(world, node):
    """Have a node arm its guard, and fail any call about it afterwards."""
    call = world.nodes.corosync_guard_writes
    world.nodes.corosync_guard_writes = lambda name, request: (
        "no bus" if name == node and name in world.nodes.guards else call(name, request)
    )


def test_a_console_ends_the_guards_that_a_change_to_two_rings_has_left():
    with open_site("minimum") as world:
        prepare(world, "master", "ring0")
        refuse_second_call(world, "pve3")
        run(world, FAILBACK)
        del world.nodes.corosync_guard_writes
        run(world, "salt-call --local corosync.apply nominal test=True")
        world.highstate("pve1")
        assert world.nodes.guards
        assert WAYS["console"](world)["result"] == "already" and not world.nodes.guards


def test_a_guard_that_is_not_released_is_named():
    with open_site("minimum") as world, contextlib.redirect_stderr(io.StringIO()) as screen:
        prepare(world, "master", "ring0")
        refuse_second_call(world, "pve3")
        assert world.run("corosync.failback")["retcode"] == 0
    warning = format_message("guards-kept", nodes=["pve3"], error="no bus")
    assert warning in " ".join(screen.getvalue().split())


def fire_guards_and_repair(world):
    prepare(world, "master")
    Relapse(world, 5, "cut", end=Interrupted)
    run(world, FAILBACK)
    world.nodes.sleep(15)
    world.sim.repair("private")
    world.settle()


def test_status_says_that_the_nodes_roll_back_until_they_have():
    with open_site() as world:
        fire_guards_and_repair(world)
        verdicts = [world.ask_status(), world.ask_status("pve2")]
        world.nodes.on_step = lambda: verdicts.append(world.ask_status())
        leave_alone(world)
        keys = [world.messages[verdict["text"]][0] for verdict in verdicts]
        assert keys[:2] == ["rollback/due"] * 2 and {*keys[2:]} == {"rollback"}
        assert not any(row["ok"] or re.search("corosync.failover|disarm_back", str(row)) for row in verdicts)
        assert world.ask_status()["kind"] == "away" and list_used_networks(world) == {"public"}


def test_status_names_a_block_that_no_rollback_has_ended_and_the_command_that_lifts_it():
    with open_site() as world:
        fire_guards_and_repair(world)
        world.nodes.sleep(2 * RUN_FIRST_S)
        note = format_message("run/guard-blocks", nodes=world.running, network="private")
        for verdict in (world.ask_status(), world.ask_status("pve2")):
            notes = verdict["also"]
            assert not verdict["ok"] and notes[notes.index(note) + 1].endswith("corosync.disarm_back")


def test_force_does_not_overrule_a_guard_that_has_fired():
    with open_site() as world:
        fire_guards_and_repair(world)
        assert run(world, f"{FAILBACK} force=writes-stalled")["retcode"]
        leave_alone(world)
        assert is_stable(world) and list_used_networks(world) == {"public"}


def test_a_change_to_a_third_network_keeps_the_block_of_the_guards_that_have_fired():
    with open_site("recommended") as world:
        world.pillar["layouts"]["third"] = {"primary": "lan", "links": {0: {"network": "bulk"}}}
        prepare(world, "master", "ring0")
        Relapse(world, 1, "all cables", "ring0", end=Interrupted)
        run(world, FAILBACK)
        world.nodes.sleep(15)
        assert world.sim.shunned
        assert run(world, "salt-run corosync.apply third")["retcode"] == 0
        assert is_stable(world) and list_links(world) == ["bulk"]


def test_no_highstate_tries_the_last_step_after_the_guards_have_fired():
    """Without nft the link stays up, so only the guards' record speaks against that step."""
    with open_site() as world:
        world.nodes._apply_blocks = lambda: None
        prepare(world, "highstate")
        world.pillar["failback"] = "auto"
        world.highstate("pve1")
        world.highstate("pve2")

        def fail_for_a_moment():
            world.sim.lose("private", 30)
            world.nodes.sleep(8)
            world.sim.repair("private")

        world.nodes.on_publish = fail_for_a_moment
        world.steps.clear()
        results = [row for node in ("pve3", "pve1") for row in world.highstate(node).values()]
        assert not world.steps and not all(row["result"] for row in results)
        assert "network-relapsed" in list_codes(run(world, "salt-run corosync.plan"))


@pytest.mark.parametrize("changes", [1, 7], ids=["links", "last step"])
def test_the_steps_of_a_rollback_are_shown_as_such(changes):
    with open_site() as world, contextlib.redirect_stderr(io.StringIO()) as screen:
        prepare(world, "master")
        screen.truncate(0)
        Relapse(world, changes, "all cables")
        back = run(world, FAILBACK)["back"]
    plans = re.findall(r"s  (.*): \d+ steps?", screen.getvalue())
    rollback = format_message("going-back/plan", layout=back["layout"], plan="").removesuffix(": ")
    assert plans[-1] == rollback and len(plans) == len(set(plans))
