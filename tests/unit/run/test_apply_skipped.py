"""What a run does for the nodes that it skips: they get the new file, or the report names them."""

import pytest
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.apply import apply

from tests.support.simulator.simulated_cluster import SimulatedCluster, pillar
from tests.support.simulator.simulation import Sim, version_of

THREE = ["pve1", "pve2", "pve3"]


def run(sim, skip=("pve3",), away=()):
    """A failover without nodes that the operator skips, or the pillar."""
    request = build_request(load_config(pillar(THREE) | {"skip": [*away]}), "degraded", skip=skip)
    backend = SimulatedCluster(request, sim)
    return backend, apply(request, backend, by="root")


def cut(*faults):
    """The vRack is down, and pve3 has a fault of its own."""
    sim = Sim({0: "vrack"}, THREE, dead={"vrack"})
    sim.harm("pve3", *faults)
    return sim


def older(report):
    """The nodes that keep an older file, by the report."""
    return [
        node for item in report["findings"] if item["code"] == "file-older" for node in item["data"]["nodes"]
    ]


@pytest.mark.parametrize("fault", ["corosync is stopped", "corosync hangs", "the key is another one"])
def test_a_skipped_node_that_answers_gets_the_new_file_without_a_reload(fault):
    """A daemon that starts with an older file than its peers exits, and can hang /etc/pve everywhere."""
    sim = cut(fault)
    backend, report = run(sim)
    assert report["result"] == "reached", report
    assert sim.daemons["pve3"].local == sim.daemons["pve1"].local and sim.daemons["pve3"].version == 5
    assert older(report) == [] and not backend.locks
    assert report["done"][-1]["text"] == format_message("write-file")


@pytest.mark.parametrize("fault", ["the disk is full", "the key is missing"])
def test_a_node_that_does_not_take_the_file_is_named(fault):
    sim = cut(fault)
    backend, report = run(sim)
    assert report["result"] == "reached" and older(report) == ["pve3"] and not backend.locks
    assert version_of(sim.daemons["pve3"].local) == 5


def test_an_unreachable_node_is_named_with_the_command_for_its_return():
    sim = cut("the minion is silent")
    (item,) = [item for item in run(sim)[1]["findings"] if item["code"] == "file-older"]
    assert item["data"] == {"nodes": ["pve3"]}
    assert item["remedy"].endswith(" salt pve3.site.example corosync.apply rejoin=True")


def test_a_node_that_the_pillar_lacks_is_named_by_its_name():
    rows = pillar(THREE)
    del rows["nodes"]["pve3"]
    sim = cut("it is off")
    sim.unknown = frozenset({"pve3"})
    report = apply(
        request := build_request(load_config(rows), "degraded"), SimulatedCluster(request, sim), by="root"
    )
    assert report["result"] == "reached" and older(report) == ["pve3"]


def test_the_file_of_another_cluster_stays():
    sim = cut("corosync is stopped")
    theirs = sim.daemons["pve3"].local.replace("cluster_name: prod", "cluster_name: other")
    sim.daemons["pve3"].local = sim.daemons["pve3"].cluster = theirs
    report = run(sim)[1]
    assert sim.daemons["pve3"].local == theirs and older(report) == ["pve3"]


def test_a_node_that_the_pillar_skips_is_not_asked():
    """It is away for weeks, and nobody waits for it at the end of each run."""
    sim = cut("the minion is silent")
    backend, report = run(sim, skip=(), away=["pve3"])
    assert report["result"] == "reached" and older(report) == ["pve3"]
    assert all("pve3" not in call[1] for call in backend.calls)
