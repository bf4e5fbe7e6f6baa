"""A failback that has left no record ends the failover all the same."""

import copy

import pytest

pytestmark = pytest.mark.slow


def test_a_new_priority_does_not_revive_the_recorded_failover(design_world):
    world = design_world("recommended/2/old")
    assert world.run("corosync.failover", "degraded")["retcode"] == 0
    records = copy.deepcopy(world.nodes.reached)
    assert world.run("corosync.failback")["retcode"] == 0
    world.nodes.reached.update(records)
    world.pillar["layouts"]["nominal"]["links"][1]["priority"] = 2
    assert world.run("corosync.status")["in_force"] == ["nominal"]
