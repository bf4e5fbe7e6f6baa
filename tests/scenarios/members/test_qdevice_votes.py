"""``corosync.device`` on a whole simulated cluster, judged by the votes that its daemons count."""

import pytest


@pytest.fixture
def world(design_world):
    world = design_world("guide/2/generated")
    world.pillar["device"] = world.sim.add_arbiter("203.0.113.7", "arbiter")
    assert world.run("corosync.device")["result"] == "done"
    return world


def test_the_survivor_has_quorum_for_as_long_as_the_arbiter_votes(world):
    world.power_off("pve2")
    assert world.sim.has_quorum("pve1")

    world.sim.arbiters["203.0.113.7"].is_up = False
    assert not world.sim.has_quorum("pve1")


def test_a_cut_leaves_quorum_to_the_preferred_node(world):
    world.pillar["device"]["prefer"] = "pve1"
    assert world.run("corosync.device")["result"] == "done"

    world.sim.dead = {"private"}
    assert (world.sim.has_quorum("pve1"), world.sim.has_quorum("pve2")) == (True, False)


def test_the_removal_keeps_quorum_after_each_change(world):
    quorate = []
    world.on_change = lambda: quorate.append(world.sim.has_quorum("pve1"))
    world.pillar["device"] = False

    assert world.run("corosync.device")["result"] == "done"
    assert set(quorate) == {True}
    assert not any(daemon.qdevice["store"] for daemon in world.sim.daemons.values())
