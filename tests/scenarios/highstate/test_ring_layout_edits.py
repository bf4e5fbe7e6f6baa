"""Highstate applies an edit of the pillar to a derived failover, unless it needs the failed network."""

import pytest
from pve_corosync.messages import format_message

from tests.support.incidents import pillar_edits
from tests.support.simulator.failed_over_site import describe, failed_over, run_highstate, set_down

pytestmark = pytest.mark.slow


def list_links(world):
    return [world.sim.nets[row["pve1"]] for _number, row in sorted(world.sim.daemons["pve1"].links.items())]


@pytest.mark.parametrize("network", ["lan", "ring0"])
def test_a_new_ring_is_added_and_the_failover_stays(network):
    with failed_over("recommended/3", network, "avoid-ring0" * (network == "ring0")) as (world, _before):
        active = world.run("corosync.status")["in_force"]
        pillar_edits.add_ring(world, "bulk")
        assert format_message("edit/pending") in world.ask_status()["also"]
        run_highstate(world)
        assert list_links(world) == ["ring0", "ring1", "bulk"]
        status = world.run("corosync.status")
        assert status["in_force"] == active
        assert format_message("edit/pending") not in status["verdict"]["also"]
        assert not any(row["changes"] for row in world.highstate("pve2").values())


@pytest.mark.parametrize(
    ("network", "edit", "subject"),
    [("lan", pillar_edits.add_ring, "lan"), ("ring0", pillar_edits.drop_ring, "ring1")],
)
def test_an_edit_that_needs_the_failed_network_waits_for_the_failback(network, edit, subject):
    with failed_over("recommended/3", network, "avoid-ring0" * (network == "ring0")) as (world, _before):
        failover = describe(world)
        edit(world, subject)
        note = format_message("edit/waits", networks=[network])
        state = world.highstate("pve1")["corosync.ring_layout"]
        assert state["result"] and note in " ".join(state["comment"].split())
        assert note in world.ask_status()["also"] and describe(world) == failover
        set_down(world)
        run_highstate(world)
        assert list_links(world) == pillar_edits.list_links(world.pillar["layouts"]["nominal"])


@pytest.mark.parametrize("is_sound", [True, False])
def test_a_refused_edit_hides_no_other_refusal(is_sound):
    with failed_over("recommended/3", "lan") as (world, _before):
        pillar_edits.add_ring(world, "bulk")
        set_down(world, "lan", "bulk")
        if not is_sound:
            world.sim.daemons["pve2"].key = None
        assert world.highstate("pve1")["corosync.ring_layout"]["result"] is is_sound
        assert list_links(world) == ["ring0", "ring1"]
