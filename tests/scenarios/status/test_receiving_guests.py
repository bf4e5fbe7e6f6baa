"""Status after HA has started a guest on a replica that still receives."""

import pytest

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

pytestmark = pytest.mark.slow

CALL = "pvesr.end_receives 100,101"


@pytest.fixture
def world():
    with build_world(Sequence.parse("guide/3/generated")) as world:
        facts = world.sim.facts
        more = {"pve1": {"receiving_guests": ["100", "101"]}}
        world.sim.facts = lambda name, group: facts(name, group) | more.get(name, {})
        yield world


@pytest.mark.parametrize("off", [[], ["pve3"], ["pve2", "pve3"]])
def test_status_fails_and_names_the_safe_command_first(world, off):
    for name in off:
        world.power_off(name)
    world.settle()
    (report,) = world.type("salt-run corosync.status")
    program, minion, call = report["verdict"]["command"].split(" ", 2)
    assert (program, world.node_of[minion], call, report["retcode"]) == ("salt", "pve1", CALL, 1)
    assert report["verdict"]["kind"] != "healthy"
    assert all(name in " ".join(report["verdict"]["also"]) for name in off)


def test_a_console_names_the_safe_command_in_its_own_form(world):
    verdict = world.ask_status("pve1")
    assert (verdict["command"], verdict["on"]) == (f"salt-call --local {CALL}", ["pve1"])


@pytest.mark.parametrize("console", [None, "pve1"])
def test_only_a_loss_of_quorum_outranks_a_receiving_guest(world, console):
    world.sim.dead = {"private"}
    world.settle()
    verdict = world.ask_status(console)
    assert CALL not in verdict["command"] and verdict["also"][1].endswith(CALL)
    assert not world.follow(verdict["command"])["retcode"]
    assert world.ask_status(console)["command"].endswith(CALL)


def test_verify_fails_for_a_guest_on_a_receiving_replica(world):
    (report,) = world.type("salt-run corosync.verify")
    assert report["retcode"] == 1 and report["findings"][0]["command"].endswith(CALL)
