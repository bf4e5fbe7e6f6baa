"""Without quorum, status names whatever would bring the missing votes."""

import pytest
from pve_corosync.diagnosis.diagnosis import diagnose_request
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.incidents.rules import find_routes
from tests.support.simulator.simulated_qdevice import LMS_SECTION, SECTION


def read_screen(world, console=None):
    verdict = world.ask_status(console)
    assert verdict["kind"] == "no-quorum"
    return "\n".join([verdict["text"], *verdict["also"]])


@pytest.mark.parametrize("console", [None, "pve1"])
def test_a_stopped_qdevice_is_started_while_the_other_node_is_off(design_world, console):
    world = design_world("guide/2/generated")
    world.sim.add_qdevice("stopped")
    world.power_off("pve2")
    assert world.ask_status(console)["command"].endswith("service.start corosync-qdevice")
    assert format_message("blocked/off", nodes=["pve2"]) in read_screen(world, console)


def test_an_arbiter_that_gives_no_vote_is_named(design_world):
    world = design_world("guide/2/generated")
    world.sim.add_qdevice("mute")
    world.power_off("pve2")
    assert "203.0.113.9" in read_screen(world)


def test_a_node_without_corosync_adds_no_count_of_votes(design_world):
    world = design_world("guide/2/generated")
    world.sim.add_qdevice("mute")
    world.nodes.service_stop("pve2", "corosync")
    world.settle()
    observed = world.nodes.gather()[0]
    request = build_request(load_config(world.pillar))
    assert diagnose_request(request, observed).describe_votes() == "1 of 3 votes"


@pytest.mark.parametrize(
    ("count", "off", "votes"), [(5, ["pve5"], "4 of 9"), (4, ["pve3", "pve4"], "2 of 5")]
)
def test_no_failover_locks_out_the_nodes_that_would_make_up_for_the_arbiter(design_world, count, off, votes):
    """The arbiter is a guest of the cluster, and cannot start without quorum."""
    world = design_world(f"guide/{count}/generated")
    world.pillar["watch"] = {"failover": "auto"}
    world.sim.add_qdevice("mute", LMS_SECTION if count % 2 else SECTION)
    for name in off:
        world.power_off(name)
    version = world.sim.daemons["pve1"].version

    verdict = world.ask_status()
    assert format_message("votes/qdevice", votes=f"{votes} votes") in verdict["text"]
    assert off[0] in verdict["text"] and not verdict["command"]
    for _ in range(3):
        world.type("salt-run corosync.watch_look")
        world.nodes.sleep(20)
    assert world.run("corosync.failover", "degraded", skip=",".join(off))["result"] == "refused"
    assert world.sim.daemons["pve1"].version == version

    world.boot(off[0])
    assert world.sim.has_quorum("pve1")


def test_nothing_reloads_a_cluster_whose_quorum_rests_on_a_vote_set_by_hand(design_world):
    world = design_world("guide/5/generated")
    world.pillar["watch"] = {"failover": "auto"}
    world.sim.add_qdevice("mute", LMS_SECTION)
    world.power_off("pve5")
    for daemon in world.sim.daemons.values():  # corosync-quorumtool -v 2; a reload undoes it
        daemon.votes = daemon.votes | {"pve4": 2}

    world.type("salt-run corosync.watch_look")
    for name in world.running:
        world.highstate(name)
    world.follow(world.ask_status()["command"])
    assert world.sim.has_quorum("pve1")


@pytest.mark.parametrize("state", ["votes", "mute"])
def test_a_failover_counts_on_an_arbiter_only_if_the_nodes_reach_it(design_world, state):
    """It votes for none of two single nodes out of four, but for both together."""
    world = design_world("guide/4/generated")
    world.sim.add_qdevice(state)
    world.power_off("pve3")
    world.power_off("pve4")
    world.sim.dead = {"private"}
    report = world.run("corosync.status")
    assert ("failover" in report["verdict"]["command"]) == (state == "votes")
    assert any(item["code"] == "qdevice-mute" for item in report["findings"]) == (state == "mute")


def test_a_node_that_is_off_does_not_hide_the_network_to_repair(design_world):
    world = design_world("guide/3/generated")
    world.power_off("pve3")
    world.sim.dead = {"private", "public"}
    screen = read_screen(world)
    assert format_message("blocked/off", nodes=["pve3"]) in screen
    assert format_message("repair", networks=["private"]) in screen


def test_a_skipped_node_is_named_if_its_vote_is_missing(design_world):
    world = design_world("guide/3/generated")
    world.pillar["skip"] = ["pve3"]
    world.power_off("pve2")
    world.power_off("pve3")
    screen = read_screen(world)
    assert format_message("blocked/off", nodes=["pve2"]) in screen
    assert format_message("blocked/skipped", nodes=["pve3"]) in screen


def test_half_of_the_nodes_and_a_qdevice_finish_a_failover(design_world):
    world = design_world("guide/4/generated")
    world.sim.add_qdevice()
    world.power_off("pve3")
    world.power_off("pve4")
    world.sim.dead = {"private"}
    assert world.follow(world.ask_status()["command"])["retcode"] == 0
    assert world.sim.has_quorum("pve1")
    assert set(find_routes(world.sim, world.running).values()) == {"public"}
