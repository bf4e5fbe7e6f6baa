"""The votes that Corosync expects of a QDevice, and those that it will get."""

import pytest
from pve_corosync.cluster import device_votes
from pve_corosync.tools import qdevice

from tests.support.builders.clusters import as_cluster
from tests.support.simulator.simulated_qdevice import LMS_SECTION, SECTION
from tests.support.simulator.simulation import Sim

NODES = ("pve1", "pve2", "pve3", "pve4")


@pytest.mark.parametrize(("section", "votes"), [(None, 0), (SECTION, 1), (LMS_SECTION, 3)])
def test_the_votes_of_a_stopped_device_are_expected_and_not_cast(section, votes):
    sim = Sim({0: "vrack"}, NODES)
    if section:
        sim.add_qdevice("stopped", section)
    cluster = as_cluster(sim.observed())
    assert (device_votes.count_expected(cluster), device_votes.predict(cluster, NODES)) == (votes, 0)


@pytest.mark.parametrize(
    ("state", "group", "votes"), [("votes", NODES[:2], 1), ("votes", NODES[:1], 0), ("mute", NODES[:2], 0)]
)
def test_a_connected_arbiter_votes_once_single_nodes_merge(state, group, votes):
    sim = Sim({0: "vrack"}, NODES, dead=["vrack"])
    sim.add_qdevice(state)
    assert device_votes.predict(as_cluster(sim.observed()), group) == votes


@pytest.mark.parametrize(
    ("section", "cut", "group", "votes"),
    [
        pytest.param(SECTION, NODES, NODES[:3], 1, id="a majority of single nodes"),
        pytest.param(SECTION, NODES, NODES[:2], 0, id="half of them"),
        pytest.param(SECTION, NODES[:1], NODES, 0, id="three have had no vote"),
        pytest.param(LMS_SECTION, NODES, NODES[:3], 0, id="lms votes for single nodes"),
    ],
)
def test_a_console_does_not_learn_the_connection_of_its_peers(section, cut, group, votes):
    sim = Sim({0: "vrack"}, NODES)
    sim.dead = {("vrack", name, peer) for name in cut for peer in NODES}
    sim.add_qdevice("mute", section)
    observed = sim.observed()
    for facts in observed["nodes"].values():
        del facts["reaches_arbiter"]
    assert device_votes.predict(as_cluster(observed), group) == votes


@pytest.mark.parametrize("state", ["Connected", "Connect failed", ""])
def test_only_a_connected_service_reaches_its_arbiter(state):
    text = f"Algorithm:\t\tFifty-Fifty split\nState:\t\t\t{state}\n"
    assert qdevice.is_connected(text) == (state == "Connected")
