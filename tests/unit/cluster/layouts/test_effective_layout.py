"""cluster.goal: a layout is for the nodes of the nodelist, and keeps what a skipped node waits for."""

import pytest
from pve_corosync.cluster.layouts import effective_layout
from pve_corosync.cluster.layouts.position import locate

from tests.support.builders.clusters import as_cluster, layouts_of, plan_to
from tests.support.simulator import simulated_daemon, simulation
from tests.support.simulator.simulated_cluster import pillar
from tests.support.simulator.simulation import Sim

THREE = ["pve1", "pve2", "pve3"]


def layouts(nodes=THREE):
    return layouts_of(pillar(nodes))


def fitted(sim, nodes=THREE, name="degraded", skip=()):
    layout = layouts(nodes)[name]
    return effective_layout.adapt_layout(as_cluster(sim.observed(), layout, skip=skip), layout)


def networks(layout):
    return {number: link.network for number, link in layout.links.items()}


def test_a_healthy_cluster_gets_the_layout_as_it_is():
    sim = Sim({0: "vrack"}, THREE)
    assert fitted(sim) == layouts()["degraded"]


@pytest.mark.parametrize("facts", [None, simulation.fresh("pve4", 4)])
def test_a_node_that_has_not_joined_is_in_no_plan(facts):
    sim = Sim({0: "vrack"}, THREE, dead={"vrack"})
    sim.planned = {"pve4": facts}
    assert list(fitted(sim, [*THREE, "pve4"]).nodes) == THREE
    plan = plan_to(layouts([*THREE, "pve4"])["degraded"], sim)
    assert plan.complete and list(simulated_daemon.votes_of(plan.steps[-1].conf)[0]) == THREE


def test_no_node_is_removed_from_the_nodelist():
    """pve1 was cut down to itself, to have quorum in an emergency: that is no smaller cluster."""
    sim = Sim({0: "vrack"}, THREE, dead={"vrack"})
    alone = simulation.conf({0: "vrack"}, ["pve1"], 9)
    sim.daemons["pve1"].start(alone)
    assert effective_layout.find_not_joined(as_cluster(sim.observed()), layouts()["degraded"]) == []


def test_a_node_that_only_the_nodelist_has_keeps_its_vote_and_gets_an_address():
    """Corosync wants an address of every node on every link: if none is known, another one that it has."""
    sim = Sim({0: "vrack"}, THREE, dead={"vrack"}, silent={"pve3"})
    sim.unknown = frozenset({"pve3"})
    made = fitted(sim, THREE[:2])
    assert made.links[1].addresses["pve3"] == simulation.address("vrack", 3)
    assert as_cluster(sim.observed(), made).skip == ("pve3",), "no minion of it is known"
    plan = plan_to(layouts(THREE[:2])["degraded"], sim)
    assert plan.steps and simulated_daemon.votes_of(plan.steps[-1].conf) == (dict.fromkeys(THREE, 1), 2)


def test_with_quorum_the_pillar_is_corrected_first():
    sim = Sim({0: "vrack"}, THREE, silent={"pve3"})
    sim.unknown = frozenset({"pve3"})
    plan = plan_to(layouts(THREE[:2])["degraded"], sim)
    assert [item["code"] for item in plan.findings if item["severity"] == "error"] == ["node-not-in-pillar"]


def test_a_link_that_is_down_stays_while_a_skipped_node_may_wait_for_it():
    """With another number or address pve3 would not meet the others when the vRack is back."""
    sim = Sim({0: "vrack"}, THREE, dead={"vrack"}, silent={"pve3"})
    assert networks(fitted(sim, skip=["pve3"])) == {0: "vrack", 1: "public"}
    assert networks(fitted(sim, name="nominal", skip=["pve3"])) == {0: "vrack"}
    sim.silent.clear()
    sim.daemons["pve3"].runs = False  # a run may not have its answer yet, and means the same layout
    assert networks(fitted(sim, skip=["pve3"])) == {0: "vrack", 1: "public"}


@pytest.mark.parametrize(
    "change",
    [
        lambda sim: sim.silent.clear(),
        lambda sim: sim.dead.clear(),  # the others meet: pve3 is off, or has a fault of its own
    ],
)
def test_the_whole_layout_is_reached_if_no_node_waits_for_the_link(change):
    sim = Sim({0: "vrack"}, THREE, dead={"vrack"}, silent={"pve3"})
    change(sim)
    skip = ["pve3"] if sim.silent else []
    assert networks(fitted(sim, skip=skip)) == {0: "public", 1: "vrack"}


def test_the_node_that_waited_meets_the_others_and_the_next_run_does_the_rest():
    sim = Sim({0: "vrack"}, THREE, dead={"vrack"}, silent={"pve3"})
    wanted = layouts()["degraded"]
    for step in plan_to(wanted, sim, skip=["pve3"]).steps:
        assert not step.remove
        sim.take(step)
    assert sim.partitions() == [["pve1", "pve2"], ["pve3"]]
    assert locate(as_cluster(sim.observed()), layouts()).active == ["degraded"]
    again = plan_to(wanted, sim, skip=["pve3"])
    assert again.complete and not again.steps
    sim.dead.clear()
    sim.silent.clear()
    assert sim.partitions() == [THREE]
    for step in plan_to(wanted, sim).steps:
        sim.take(step)
    assert {n: sim.nets[a["pve3"]] for n, a in sim.daemons["pve3"].links.items()} == {0: "public", 1: "vrack"}


def test_an_isolated_node_with_most_votes_keeps_its_link_for_the_others():
    sim = Sim({0: "vrack"}, THREE, dead={"vrack"}, silent={"pve2", "pve3"})
    for daemon in sim.daemons.values():
        daemon.start(daemon.local.replace("nodeid: 7\n    quorum_votes: 1", "nodeid: 7\n    quorum_votes: 3"))
    assert networks(fitted(sim, skip=["pve2", "pve3"])) == {0: "vrack", 1: "public"}
