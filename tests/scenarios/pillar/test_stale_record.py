"""Which layout is active once the cluster or the pillar has changed since the record."""

import copy

import pytest

from tests.support.incidents.reinstallation import reinstall

pytestmark = pytest.mark.slow


def test_a_new_priority_does_not_revive_the_recorded_failover(design_world):
    world = design_world("recommended/2/old")
    assert world.run("corosync.failover", "degraded")["retcode"] == 0
    records = copy.deepcopy(world.nodes.reached)
    assert world.run("corosync.failback")["retcode"] == 0
    world.nodes.reached.update(records)
    world.pillar["layouts"]["nominal"]["links"][1]["priority"] = 2
    assert world.run("corosync.status")["in_force"] == ["nominal"]


@pytest.fixture
def ranked(design_world):
    """A cluster whose failover layout differs only by a priority and the primary network."""
    world = design_world("recommended/2/generated")
    links = {0: {"network": "ring0"}, 1: {"network": "ring1", "priority": 2}}
    world.pillar["layouts"]["degraded"] = {"links": links, "primary": "ring1"}
    assert world.run("corosync.failover", "degraded")["retcode"] == 0
    return world


def test_an_edit_of_the_failover_layout_after_a_join_does_not_end_the_failover(ranked):
    reinstall(ranked, "pve2")
    assert ranked.run("corosync.rebuild", "pve2")["retcode"] == 0
    ranked.pillar["layouts"]["degraded"]["links"][2] = {"network": "bulk"}
    assert ranked.run("corosync.status")["in_force"] == []


def test_a_restart_does_not_revive_a_failover_that_was_undone_by_hand(ranked):
    records = copy.deepcopy(ranked.nodes.reached)
    assert ranked.run("corosync.failback")["retcode"] == 0
    ranked.nodes.reached.update(records)
    assert ranked.run("corosync.restart", test=True)["layout"] == "nominal"
    assert ranked.run("corosync.status")["in_force"] == ["nominal"]


def test_a_restart_takes_a_new_layout_of_the_pillar_that_has_the_same_links(ranked):
    assert ranked.run("corosync.failback")["retcode"] == 0
    ranked.pillar["layouts"]["new"] = copy.deepcopy(ranked.pillar["layouts"]["nominal"])
    ranked.pillar["layout"] = "new"
    assert ranked.run("corosync.restart", test=True)["layout"] == "new"


def test_a_failover_leaves_the_network_of_the_link_with_the_highest_priority(design_world):
    world = design_world("recommended/2/generated")
    layouts = world.pillar["layouts"]
    layouts["degraded"] = copy.deepcopy(layouts["nominal"])
    layouts["nominal"]["links"][1]["priority"] = 20
    assert world.run("corosync.apply")["retcode"] == 0
    assert world.run("corosync.failover", "degraded")["retcode"] == 0
    assert [*world.nodes.reached["pve1"]["left"]] == ["ring1"]


def test_a_failover_does_not_leave_a_network_that_its_own_priorities_prefer(design_world):
    world = design_world("recommended/2/generated")
    layouts = world.pillar["layouts"]
    layouts["nominal"]["links"][1]["priority"] = 20
    layouts["degraded"] = copy.deepcopy(layouts["nominal"]) | {"primary": "bulk"}
    assert world.run("corosync.apply")["retcode"] == 0
    assert world.run("corosync.failover", "degraded")["retcode"] == 0
    assert [*world.nodes.reached["pve1"]["left"]] == ["lan"]
