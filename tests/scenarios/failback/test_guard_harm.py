"""Slow disks, pauses and nodes that die in a failback: no guard or run takes them for a failed network."""

import contextlib
import itertools

import pytest

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.failback_site import FAILBACK, fail_over_and_repair, list_codes, list_links, run
from tests.support.simulator.relapse import WAYS

pytestmark = pytest.mark.slow


@contextlib.contextmanager
def open_repaired_site(count):
    with build_world(Sequence("guide", count, "generated")) as world:
        world.steps = []
        fail_over_and_repair(world, "private")
        yield world


def wait(world, seconds):
    """Leave the nodes alone; return the seconds in which one had no quorum, and in which writes stalled."""
    without_quorum = stalled = 0
    for _ in range(seconds):
        world.nodes.sleep(1)
        world.fire_timers()
        without_quorum += not all(map(world.sim.has_quorum, world.running))
        stalled += any(map(world.sim.is_disturbed, world.running))
    return without_quorum, stalled


def list_members(world):
    return [name for name in world.sim.daemons if world.sim.has_quorum(name)]


def power_off(world, node):
    world.power_off(node)
    world.settle()


def boot(world, node):
    world.boot(node)
    world.settle()


def write_slowly(world, node):
    """Have a write take 7 s, in which Corosync resends one message."""
    world.sim.slow_down(node, seconds=7)
    world.nodes.sleep(3)
    if guard := world.nodes.guards.get(node):
        guard.sampler.retransmits += 1
    world.nodes.sleep(4)
    world.sim.slow_down()


def during_replication(world, node, act):
    replicate = world.nodes.pvesr_run_all

    def act_and_replicate(name, **call):
        if name == node:
            del world.nodes.pvesr_run_all
            act()
        return replicate(name, **call)

    world.nodes.pvesr_run_all = act_and_replicate


def fail_back_without_release(world, node):
    """Fail back, while the call that ends the guards does not reach one node."""
    call = world.nodes.corosync_guard_writes
    world.nodes.corosync_guard_writes = lambda name, request: (
        {"armed": True} if name == node and name in world.nodes.guards else call(name, request)
    )
    assert run(world, FAILBACK)["retcode"] == 0
    world.nodes.sleep(2)


@pytest.mark.parametrize("count", [2, 3])
def test_no_guard_outlives_a_failback_so_a_slow_write_costs_no_quorum(count):
    with open_repaired_site(count) as world:
        fail_back_without_release(world, "pve2")
        assert not world.nodes.guards and world.ask_status()["ok"]
        write_slowly(world, "pve2")
        assert (wait(world, 90)[0], list_links(world)) == (0, ["private"])


def test_a_reboot_right_after_a_failback_brings_the_node_back():
    with open_repaired_site(3) as world:
        fail_back_without_release(world, "pve2")
        assert run(world, "salt-run corosync.reboot pve1")["retcode"] == 0
        wait(world, 90)
        assert list_members(world) == ["pve1", "pve2", "pve3"]


@pytest.mark.parametrize("way", ["master", "highstate", "console"])
@pytest.mark.parametrize("count", [2, 3])
def test_a_node_that_dies_in_the_last_step_rejoins_at_its_boot(count, way):
    with open_repaired_site(count) as world:
        victim = "pve1" if way == "highstate" else "pve2"  # not the node that runs the step

        def die_in_last_step():
            if list_links(world) == ["private"]:
                power_off(world, victim)

        world.on_change = die_in_last_step
        WAYS[way](world)
        world.on_change = lambda: None
        assert victim not in world.running
        wait(world, 90)
        boot(world, victim)
        assert list_members(world) == [*world.sim.daemons] and list_links(world) == ["private"]


@pytest.mark.parametrize("closed", [{5407}, set()], ids=["no backup link", "a backup link"])
def test_a_node_that_dies_during_replication_rejoins_at_its_boot(closed):
    with open_repaired_site(2) as world:
        world.sim.blocked = closed
        during_replication(world, "pve1", lambda: (power_off(world, "pve2"), world.nodes.sleep(20)))
        report = run(world, FAILBACK)
        world.sim.blocked = set()
        wait(world, 90)
        boot(world, "pve2")
        assert list_members(world) == ["pve1", "pve2"] and "back" not in report


@pytest.mark.parametrize("line", [FAILBACK, "salt-call --local corosync.apply nominal names=True"])
@pytest.mark.parametrize("count", [2, 3])
def test_a_node_that_dies_in_any_step_is_named_and_no_network_is_blamed(count, line):
    for step in itertools.count(1):
        with open_repaired_site(count) as world:
            take, steps = world.sim.take, itertools.count(1)

            def take_and_die(*args, take=take, steps=steps, step=step, world=world):
                take(*args)
                if next(steps) == step:
                    power_off(world, "pve2")

            world.sim.take = take_and_die
            report = run(world, line)
            if "pve2" in world.running:
                assert step > 3
                return
            lost = [item["data"]["nodes"] for item in report["findings"] if item["code"] == "node-lost"]
            assert lost == [["pve2"]] and "back" not in report, step
            assert "network-relapsed" not in list_codes(report), step
            wait(world, 70)
            boot(world, "pve2")
            assert list_members(world) == [*world.sim.daemons], step


@pytest.mark.parametrize("echoes", [True, False], ids=["echoes pass", "they are filtered"])
def test_a_slow_disk_and_one_retransmit_roll_nothing_back(echoes):
    with open_repaired_site(3) as world:
        world.sim.no_echo = frozenset(() if echoes else {"private"})
        during_replication(world, "pve2", lambda: write_slowly(world, "pve2"))
        assert (run(world, FAILBACK)["retcode"], list_links(world)) == (0, ["private"])


def begin_failback_by_highstate(world):
    """The others' highstate is yet to come, so the guards and the backup link stay."""
    world.pillar["failback"] = "auto"
    world.highstate("pve1")
    wait(world, 20)
    assert world.nodes.guards.keys() == world.sim.daemons.keys()


@pytest.mark.parametrize("count", [2, 3])
def test_a_corosync_that_keeps_pausing_triggers_no_guard(count):
    with open_repaired_site(count) as world:
        begin_failback_by_highstate(world)
        world.sim.keep_pausing("pve2", lambda: world.nodes.clock)
        wait(world, 60)
        assert not any(guard.record.get("failed") for guard in world.nodes.guards.values())


@pytest.mark.parametrize("echoes", [True, False], ids=["echoes pass", "they are filtered"])
@pytest.mark.parametrize("when", ["before the loss", "after the block"])
def test_a_peer_that_is_off_does_not_switch_the_other_guards_off(when, echoes):
    with open_repaired_site(3) as world:
        begin_failback_by_highstate(world)
        world.sim.no_echo = frozenset(() if echoes else {"private"})
        if when == "before the loss":
            power_off(world, "pve3")
            wait(world, 15)
        world.sim.lose("private", 30)
        stalled = wait(world, 15)[1]
        if when == "after the block":
            power_off(world, "pve3")
        assert stalled + wait(world, 60)[1] <= 10
