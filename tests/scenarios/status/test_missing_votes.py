"""Without quorum, status names whatever would bring the missing votes."""

import pytest
from pve_corosync.diagnosis.diagnosis import diagnose_request
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from tests.support.incidents.rules import find_routes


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
