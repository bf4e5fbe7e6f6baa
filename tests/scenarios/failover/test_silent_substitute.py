"""One node is cut off, others keep quorum, and the only other network is routed and does not answer on SSH.

A firewall that drops SSH and pings there still passes a new link. But the network may also be down.
"""

import contextlib

import pytest
from pve_corosync.diagnosis import failover_choice
from pve_corosync.messages import format_message

from tests.support.incidents.rules import BrokenRule, list_quorate
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.watch_duty import WATCH
from tests.support.incidents.world import build_world
from tests.support.remedies.newcomer import open_newcomer
from tests.support.simulator.simulated_firewall import FIREWALL_ON

FAILOVER = "salt-run corosync.failover"
ALL = ["pve1", "pve2", "pve3"]
PILLARS = pytest.mark.parametrize("pillar", ["generated", "bare"])


def cut_off(world, name):
    world.sim.dead |= {("private", name, peer) for peer in world.sim.daemons if peer != name}
    world.settle()
    world.nodes.sleep(60)


def find_names(world):
    return {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()}


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def let_watch(world, minutes):
    world.pillar["watch"] = WATCH | {"at_most": 3}
    for _ in range(minutes):
        world.run("corosync.watch_look")
        world.nodes.sleep(60)


@pytest.fixture
def rent():
    """Return a function that builds three servers. SSH on their public network meets one of three causes."""
    with contextlib.ExitStack() as stack:

        def build(cause, pillar="generated"):
            world = stack.enter_context(build_world(Sequence("guide", 3, pillar, routed="public")))
            world.nodes.cluster_fw = FIREWALL_ON if cause == "Proxmox's firewall" else None
            if cause == "the hoster's firewall":
                world.sim.no_ssh = world.sim.no_echo = frozenset({"public"})
            if cause == "down":
                world.sim.dead.add("public")
            world.nodes.sleep(600)
            return world

        yield build


@pytest.mark.parametrize(
    ("count", "has_firewall", "is_forced"),
    [
        (3, True, False),
        (2, True, True),
        pytest.param(2, True, False, marks=pytest.mark.nightly),
        pytest.param(3, False, False, marks=pytest.mark.nightly),
    ],
)
def test_setup_and_status_name_the_failover_in_the_outage(count, has_firewall, is_forced):
    with open_newcomer(count, has_firewall=has_firewall) as newcomer:
        world = newcomer.premises.world
        cut_off(world, "pve2")
        if is_forced:
            world.sim.expect_votes("pve1", 1)

        command = newcomer.install()["verdicts"]["prod"]["command"]

        assert command.startswith(FAILOVER)
        assert world.ask_status()["command"] == command.replace(" cluster=prod", "")
        assert world.type(command)[0]["retcode"] == 0
        assert list_quorate(world.sim) == [*world.sim.daemons]
        assert find_names(world) == {"public"}


def test_a_failover_does_not_deny_that_degraded_would_work():
    """Until the first highstate, ``degraded`` is passed over because it would apply an edit of the pillar."""
    with open_newcomer(3, has_firewall=True) as newcomer:
        world = newcomer.premises.world
        cut_off(world, "pve2")
        newcomer.install()

        (report,) = world.type(FAILOVER)

        assert report["retcode"] == 0 and report["layout"] != "degraded"
        assert "degraded" not in report["choice"]


@PILLARS
def test_a_bare_failover_passes_proxmoxs_firewall(rent, pillar):
    world = rent("Proxmox's firewall", pillar)
    cut_off(world, "pve2")
    assert world.ask_status()["command"].startswith(FAILOVER)

    assert world.type(FAILOVER)[0]["retcode"] == 0

    assert list_quorate(world.sim) == ALL
    assert find_names(world) == {"public"}


@PILLARS
def test_the_watch_restores_quorum_behind_the_hosters_firewall_and_leaves_the_names(rent, pillar):
    world = rent("the hoster's firewall", pillar)
    cut_off(world, "pve2")

    let_watch(world, minutes=10)

    assert list_quorate(world.sim) == ALL
    assert find_names(world) == {"private"}
    assert world.nodes.mails

    runs = world.watch_runs
    let_watch(world, minutes=5)
    assert world.watch_runs == runs


@pytest.mark.parametrize("remedy", ["admit SSH", pytest.param("repair", marks=pytest.mark.nightly)])
def test_refusal_and_status_say_what_helps_behind_the_hosters_firewall(rent, remedy):
    world = rent("the hoster's firewall")
    cut_off(world, "pve2")
    note = format_message("dead-link/needs-ssh", network="public", down=["private"])
    users = format_message("move-refused/names")
    refusal = format_message("move-refused/ssh", users=users, node="pve1", new=["198.51.100.3"])

    (report,) = world.type(FAILOVER)

    assert any(refusal in item["text"] for item in report["findings"])
    assert note in world.ask_status()["also"]

    if remedy == "repair":
        world.sim.dead.clear()
        world.settle()
        world.nodes.sleep(600)
        command = "salt-run corosync.failback"
    else:
        world.sim.no_ssh = frozenset()
        command = world.ask_status()["command"]
    assert world.type(command)[0]["retcode"] == 0
    assert find_names(world) == {"private" if remedy == "repair" else "public"}
    assert note not in world.ask_status()["also"]


@PILLARS
@pytest.mark.parametrize("actor", ["operator", "watch"])
def test_nothing_changes_if_the_network_is_really_down(rent, pillar, actor):
    world = rent("down", pillar)
    cut_off(world, "pve2")
    files = [daemon.local for daemon in world.sim.daemons.values()]

    if actor == "watch":
        let_watch(world, minutes=10)
    else:
        (report,) = world.type(world.ask_status()["command"])
        assert (report["result"], list_errors(report)) == ("refused", ["port-filtered"])
        assert (report["verdict"]["kind"], report["verdict"]["command"]) == ("cut-off", "")

    assert "pve_probe.links" in world.called
    assert "corosync.step" not in world.called
    assert [daemon.local for daemon in world.sim.daemons.values()] == files
    assert list_quorate(world.sim) == ["pve1", "pve3"]


def test_the_rule_of_advice_finds_a_status_that_denies_a_working_failover(rent, monkeypatch):
    world = rent("Proxmox's firewall")
    cut_off(world, "pve2")
    world.screen_judge.judge_advice()

    monkeypatch.setattr(failover_choice._Choice, "_is_in_vain", lambda _choice, _layout: True)
    with pytest.raises(BrokenRule) as broken:
        world.screen_judge.judge_advice()

    assert broken.value.rule == "advice" and "gives pve2 quorum" in str(broken.value)
    assert list_quorate(world.sim) == ["pve1", "pve3"]


@pytest.mark.nightly
def test_status_has_no_hope_for_a_network_whose_new_link_stays_down(rent):
    world = rent("down")
    world.sim.harm("pve3", "corosync is stopped")
    cut_off(world, "pve2")
    assert world.type(world.ask_status()["command"])[0]["result"] == "failed"

    hope = format_message("failover/silent", networks=["public"], down=["private", "public"])
    assert hope not in world.ask_status()["also"]
