"""Daemons that answer nothing while their membership changes."""

import pytest
from pve_corosync.cluster.busy_daemon import presume_busy_daemons
from pve_corosync.plan import planner

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulation

NODES = ["pve1", "pve2", "pve3"]


def observe_busy_daemons(sim, busy=NODES):
    observed = sim.observed()
    for name in busy:
        observed["nodes"][name] |= {"runtime": None, "quorum": None, "links": {}}
    return presume_busy_daemons(as_cluster(observed))


@pytest.mark.parametrize("busy", [NODES, ["pve2"]])
def test_a_failover_is_planned_as_if_they_had_answered(busy):
    sim = simulation.Sim({0: "vrack"}, NODES)
    sim.lose("vrack", 30)
    goal = simulation.layout({0: "public", 1: "vrack"}, NODES)
    expected = planner.plan(as_cluster(sim.observed(), goal))
    plan = planner.plan(observe_busy_daemons(sim, busy).toward(goal))
    assert [step.conf for step in plan.steps] == [step.conf for step in expected.steps]
    assert plan.steps[0].block["links"] == [0]


def test_nothing_is_presumed_if_only_a_network_without_a_link_loses_packets():
    sim = simulation.Sim({0: "vrack"}, NODES)
    sim.lose("public", 30)
    assert all(node.is_unresponsive for node in observe_busy_daemons(sim).answered.values())
