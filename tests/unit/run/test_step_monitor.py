"""Which hanging steps the master gives up, if the network that they rely on is down."""

from dataclasses import replace

import pytest
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.planning import plan_request
from pve_corosync.run.step_monitor import StepMonitor

from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import SimulatedCluster, pillar

NODES = ("pve1", "pve2", "pve3")


@pytest.fixture
def backend():
    """The vRack is down, a failover to the public network is due, and a third network is up."""
    given = pillar(NODES)
    for number, name in enumerate(NODES, 1):
        given["nodes"][name]["addresses"]["third"] = simulation.address("third", number)
    sim = simulation.Sim({0: "vrack"}, NODES, dead=["vrack"])
    return SimulatedCluster(build_request(load_config(given), "degraded"), sim)


def cut_first_step(backend):
    """Cut the network of the first step's link; return a monitor, and a step that relies on that link."""
    before = backend.gather()[0]
    plan = plan_request(backend.request, before)
    backend.sim.take(plan.steps[0])
    backend.sim.dead.add("public")
    backend.sleep(10)
    return StepMonitor(backend.request, backend, "run1", plan, before), replace(plan.steps[0], add=[])


@pytest.mark.parametrize(
    ("change", "is_given_up"),
    [
        pytest.param({}, True, id="a link that ran before"),
        pytest.param({"add": [2]}, False, id="a new link that has lost no pings may still connect"),
        pytest.param({"carrier": {"pve1": "198.51.100.1"}}, True, id="through /etc/pve in an outage"),
        pytest.param({"act": "restart"}, False, id="a restart takes all links down"),
        pytest.param({"trial": {"links": [2]}}, False, id="the nodes judge their test writes"),
        pytest.param({"version": 99}, False, id="the nodes have not written the file yet"),
    ],
)
def test_only_a_step_that_the_master_can_judge_is_given_up(backend, change, is_given_up):
    monitor, step = cut_first_step(backend)
    assert bool(monitor.check_step(replace(step, **change))) == is_given_up


@pytest.mark.parametrize(("carrier", "is_given_up"), [({}, True), ({"pve1": "10.66.0.1"}, False)])
def test_a_planned_step_is_left_to_the_nodes_only_if_they_check_its_carrier(backend, carrier, is_given_up):
    monitor, step = cut_first_step(backend)
    monitor.plan = replace(monitor.plan, path="planned")
    assert bool(monitor.check_step(replace(step, carrier=carrier))) == is_given_up


def test_a_step_for_some_nodes_is_given_up_whatever_file_the_others_have(backend):
    old = backend.sim.daemons["pve3"].local
    monitor, step = cut_first_step(backend)
    backend.sim.daemons["pve3"].local = old
    assert monitor.check_step(replace(step, nodes=["pve1", "pve2"]))
