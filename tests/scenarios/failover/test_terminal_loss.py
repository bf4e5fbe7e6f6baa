"""Ctrl-C is as safe as a kill, and a closed terminal stops no failover."""

import os
import signal
import sys
import time

import pytest
from pve_corosync.fleet import parallel_runs
from pve_corosync.run.run import Interrupted

from tests.support.incidents.world import Killed
from tests.support.simulator.failback_site import list_links, open_site, run
from tests.support.simulator.relapse import Relapse
from tests.support.simulator.simulated_minion import load_folder

pytestmark = pytest.mark.slow

APPLY = "salt-run corosync.apply confirm=120"
#: stands for the failover of one cluster, during which the terminal of ``corosync.many`` closes.
CHILD = "import os, signal, time; os.kill(os.getppid(), signal.SIGHUP); time.sleep(0.3)"


@pytest.fixture
def world():
    with open_site() as world:
        yield world


def interrupt_new_link(world, end=Interrupted, command=APPLY):
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    Relapse(world, 1, "cut", network="unused", end=end)
    assert run(world, command)["result"] == "interrupted" and len(list_links(world)) == 2


def leave_to_timers(world):
    world.nodes.sleep(200)
    world.fire_timers()


@pytest.mark.parametrize("end", [Killed, Interrupted])
def test_a_change_that_gets_no_confirmation_is_rolled_back(world, end):
    interrupt_new_link(world, end)
    leave_to_timers(world)
    assert list_links(world) == ["private"]


@pytest.mark.parametrize("command", ["salt-run corosync.confirm", "salt-run corosync.apply"])
def test_the_operator_can_keep_an_interrupted_change(world, command):
    interrupt_new_link(world)
    assert run(world, command)["retcode"] == 0
    leave_to_timers(world)
    assert len(list_links(world)) == 2


def test_an_interrupted_change_that_costs_no_quorum_stays(world):
    interrupt_new_link(world, command="salt-run corosync.apply")
    assert all(world.nodes.ready[name] for name in world.running)
    leave_to_timers(world)
    assert len(list_links(world)) == 2


def test_the_nodes_note_the_steps_before_an_interrupt(world):
    Relapse(world, 2, "cut", network="unused", end=Interrupted)
    assert run(world, "salt-run corosync.apply degraded")["result"] == "interrupted"
    for name in world.running:
        facts = world.nodes.report_facts(name)
        assert facts["reached"]["layout"] == "degraded" and facts["busy"] and world.nodes.ready[name]


def test_an_interrupt_before_the_first_step_leaves_nothing(world):
    publish = world.publish

    def publish_and_interrupt(minions, function, *args):
        answers = publish(minions, function, *args)
        if function == "corosync.stage":
            raise Interrupted
        return answers

    world.publish = publish_and_interrupt
    assert run(world, "salt-run corosync.apply degraded confirm=120")["result"] == "interrupted"
    assert not world.nodes.busy and not any(world.nodes.ready.values())


def test_an_interrupted_restart_arms_ha_again(world):
    for daemon in world.sim.daemons.values():
        daemon.ha = {"armed": True, "configured": True}
    Relapse(world, 1, "cut", network="unused", end=Interrupted)
    assert run(world, "salt-run corosync.apply degraded strategy=restart")["result"] == "interrupted"
    assert [row for row in world.called if row in ("ha_manager.disarm", "ha_manager.arm")][-1].endswith(
        ".arm"
    )
    assert all(world.nodes.ready[name] for name in world.running)


def type_in_terminal(monkeypatch, function):
    for module in load_folder("_runners")[0]:
        monkeypatch.setitem(module.__opts__, "fun", function)


def test_a_failover_outlasts_its_terminal(world, monkeypatch):
    type_in_terminal(monkeypatch, "corosync.failover")
    world.sim.dead.add("private")
    world.settle()
    world.on_change = lambda: os.kill(os.getpid(), signal.SIGHUP)
    assert world.run("corosync.failover")["retcode"] == 0


def test_the_failovers_of_many_outlast_its_terminal(world):
    with pytest.MonkeyPatch.context() as patch:
        type_in_terminal(patch, "corosync.many")
        patch.setattr(parallel_runs, "command", lambda *_: [sys.executable, "-S", "-c", CHILD])
        patch.setattr(parallel_runs, "time", time)
        report = world.run("corosync.many", "prod", "failover")
    assert [row["retcode"] for row in report["clusters"]] == [0]
