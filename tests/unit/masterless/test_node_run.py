"""One node's share of the degraded path, on a simulated cluster of three of which one lost its vRack card."""

import itertools
from dataclasses import replace

import pytest
from pve_corosync.masterless import local_step, node_request, safe_start
from pve_corosync.masterless.apply import diff_files
from pve_corosync.masterless.node_planning import plan_on_node
from pve_corosync.messages import format_message
from pve_corosync.plan import planner

from tests.support.builders.clusters import as_cluster
from tests.support.builders.masterless_request import NODES, request
from tests.support.incidents.outages import boot
from tests.support.simulator.simulated_cluster import SimulatedCluster, pillar, run
from tests.support.simulator.simulated_daemon import read
from tests.support.simulator.simulation import Sim, address, conf


@pytest.fixture
def sim():
    """The vRack card of pve3 is gone."""
    sim = Sim({0: "vrack"}, NODES)
    sim.gone.add(("vrack", "pve3"))
    return sim


def majority(sim, own="pve1"):
    asked, seen = request(own), sim.observed()
    return local_step.plan_quorate_step(asked, as_cluster(seen), plan_on_node(asked, as_cluster(seen)))


def test_the_quorate_nodes_add_a_link_through_the_cluster_file_and_the_third_takes_it_over(sim):
    made = plan_on_node(request("pve1"), as_cluster(sim.observed()))
    assert made.steps == [] and "alone-needs-all" in [item["code"] for item in made.findings]
    part = majority(sim)
    step = part.step
    assert step.wait.writable and step.deadline_s >= 30
    assert (step.act, step.nodes, step.remove, part.cut_off) == (
        "cluster",
        ["pve1", "pve2"],
        [],
        ["pve3"],
    )
    assert all("pve3" not in pair for pairs in step.wait.connected.values() for pair in pairs)
    assert set(part.diffs) == {"pve1", "pve2", "cluster"}
    assert "alone-needs-all" not in [item["code"] for item in part.findings]

    sim.take(step)
    assert sim.lost == [] and sim.daemons["pve3"].version == 5 and sim.quorate(["pve1", "pve2"])
    assert majority(sim, "pve2").step is None, "done already: no version is used up by another run"

    own = local_step.plan_local_step(request("pve3"), as_cluster(sim.observed()))
    assert "part-adopted" in [item["code"] for item in own.findings]
    assert own.step.conf == step.conf
    assert sim.observed()["nodes"]["pve3"]["local"]["sha256"] in own.step.starts_from
    sim.take(replace(own.step, nodes=["pve3"]))
    assert sim.partitions() == [list(NODES)] and sim.lost == []

    asked = request("pve1")
    made = plan_on_node(asked, as_cluster(sim.observed()))
    assert made.steps and local_step.plan_quorate_step(asked, as_cluster(sim.observed()), made) is None
    for step in made.steps:
        sim.take(step)
        assert sim.missing(step) == [] and sim.lost == []
    assert {n: a["pve3"] for n, a in read(sim.daemons["pve3"].local)[1].items()} == {
        0: address("public", 3),
        1: address("vrack", 3),
    }


def test_a_daemon_that_is_started_again_replaces_only_the_file_that_was_seen(sim):
    seen = sim.observed()
    seen["nodes"]["pve3"] |= {"runtime": None, "quorum": None, "corosync": {"state": "failed"}}
    theirs = seen["nodes"]["pve1"]["local"]
    seen["nodes"]["pve3"]["local"] = dict(theirs, version=4, text="", sha256="f")
    step, why = safe_start.plan_safe_start(request("pve3"), as_cluster(seen))
    assert why == [] and set(step.starts_from) == {"f", theirs["sha256"]}


def test_neither_the_cut_off_node_nor_a_whole_cluster_has_a_share_of_the_quorate_ones(sim):
    assert majority(sim, "pve3") is None
    sim.gone.clear()
    assert majority(sim) is None


def test_the_key_in_a_changed_file_is_not_shown(sim):
    before, after = sim.observed(), sim.observed()
    for seen, version in ((before, 5), (after, 6)):
        text = f"totem {{\n  config_version: {version}\n  key: abcdef\n}}\n"
        seen["nodes"]["pve1"]["local"] = {"version": version, "text": text, "sha256": str(version)}
    assert "key: secret" in diff_files(as_cluster(before), as_cluster(after))["pve1"]


def test_a_file_that_changed_between_two_checks_is_reported_as_it_is(sim):
    before = sim.observed()
    sim.take(majority(sim).step)
    found = diff_files(as_cluster(before), as_cluster(sim.observed()))
    assert set(found) == {"pve1", "pve2", "cluster"}
    assert found["pve1"] == majority_diff(before, sim.observed())
    del before["nodes"]["pve1"]
    assert set(diff_files(as_cluster(before), as_cluster(sim.observed()))) == {"pve2", "cluster"}
    assert diff_files(as_cluster(sim.observed()), as_cluster(sim.observed())) == {}


def majority_diff(before, after):
    return planner.diffs(after["nodes"]["pve1"]["local"]["text"], as_cluster(before))["pve1"]


def test_a_filtered_port_refuses_a_change_from_one_node_before_anything_is_written(sim):
    """As highstate goes to a layout that the pillar names from now on."""
    sim.gone.clear()
    backend = SimulatedCluster(request("pve1"), sim)
    backend.shut = {("0 public", "pve1", "pve2")}
    result = run(backend)
    assert (result["result"], result["findings"][0]["code"]) == ("refused", "port-filtered")
    assert {call[0] for call in backend.calls} == {"corosync.time_write", "pve_probe.links"}
    backend = SimulatedCluster(request("pve1"), sim)
    assert run(backend)["result"] == "reached"


def go(sim, patience, meanwhile=lambda: None):
    """A run from pve1; ``meanwhile`` happens while it waits."""
    backend, looks = SimulatedCluster(request("pve1"), sim), itertools.count(1)
    gather = backend.gather
    backend.gather = lambda: (next(looks) == 4 and meanwhile(), gather())[1]
    return backend, run(backend, degraded=True, patience=patience)


def test_the_quorate_nodes_go_on_to_the_layout_when_the_third_has_joined(sim):
    def third():
        own = local_step.plan_local_step(request("pve3"), as_cluster(sim.observed()))
        sim.take(replace(own.step, nodes=["pve3"]))

    backend, result = go(sim, 60, third)
    assert result["result"] == "reached", result
    names = [kwarg["txn"] for function, _nodes, kwarg in backend.calls if function == "corosync.stage"]
    assert names == [f"{backend.jid}-part0", backend.jid], "outcomes are kept by run and number"
    assert sorted(read(sim.daemons["pve3"].local)[1]) == [0, 1] and sim.lost == []


def test_the_quorate_nodes_name_who_must_do_its_part(sim):
    result = go(sim, 0)[1]
    assert result["result"] == "waiting" and sim.daemons["pve1"].version == 6
    (item,) = [item for item in result["findings"] if item["code"] == "part-done"]
    command = "salt-call --local corosync.failover degraded"
    assert item["remedy"] == format_message("type-on", nodes=["pve3"], command=command)
    again = go(sim, 0)[1]
    assert again["result"] == "waiting" and sim.daemons["pve1"].version == 6
    assert format_message("quorate-part/done") in again["summary"]


# ---- one node comes back to those that have quorum


def late(links, version=5, **fault):
    """The others have failed over without pve3, which is back with its old file."""
    sim = Sim({0: "public", 1: "vrack"}, NODES, version=9)
    daemon = sim.daemons["pve3"]
    daemon.start(conf(links, NODES, version))
    vars(daemon).update(fault)
    return sim


@pytest.mark.parametrize("layout", [None, "nominal"])
@pytest.mark.parametrize("links", [{0: "public"}, {0: "vrack"}], ids=["ended", "cut off"])
def test_a_node_takes_the_file_of_the_others_and_moves_nobody(links, layout):
    """Its Corosync has ended, as its file is older, or runs with links that nobody has."""
    sim = late(links)
    assert sim.partitions()[0] == ["pve1", "pve2"]
    assert sim.daemons["pve3"].runs == (links == {0: "vrack"})
    others = {name: sim.daemons[name].local for name in ("pve1", "pve2")}
    asked = node_request.build_node_request(pillar(NODES), "pve3.site.example", "pve3", layout)
    report = run(SimulatedCluster(asked, sim))
    if layout and links == {0: "vrack"}:
        assert report["result"] == "refused", "without quorum nothing is touched"
        return
    assert report["result"] == "reached" and sim.partitions() == [list(NODES)], report
    moved = {name: sim.daemons[name].local for name in others} != others
    assert moved == bool(layout)


def test_a_file_of_the_same_version_is_replaced_too():
    """pve3 was edited by hand: it encrypts nothing, and understands nobody."""
    sim = late({0: "public", 1: "vrack"}, 9, crypt="none")
    sim.daemons["pve3"].local = sim.daemons["pve3"].local.replace("secauth: on", "secauth: off")
    asked = node_request.build_node_request(pillar(NODES), "pve3.site.example", "pve3")
    assert run(SimulatedCluster(asked, sim))["result"] == "reached" and sim.partitions() == [list(NODES)]


def test_a_node_that_is_off_keeps_no_other_from_its_start():
    """Two of four are back after a power cut, and Corosync failed to start on one."""
    nodes = (*NODES, "pve4")
    sim = Sim({0: "vrack"}, nodes)
    for name in ("pve3", "pve4"):
        sim.harm(name, "it is off")
    sim.harm("pve2", "corosync has failed")
    asked = node_request.build_node_request(pillar(nodes), "pve2.site.example", "pve2")
    assert run(SimulatedCluster(asked, sim))["result"] == "waiting"
    assert sim.partitions() == [["pve1", "pve2"]] and sim.daemons["pve1"].version == 5


@pytest.mark.parametrize("typed", [1, 2], ids=["it came back by itself", "typed twice"])
def test_the_command_for_one_node_moves_no_cluster_that_has_it_already(typed):
    """The vRack is repaired, so the pillar's layout could be reached."""
    sim = late({0: "public"}) if typed == 2 else Sim({0: "public", 1: "vrack"}, NODES, version=9)
    before = sim.daemons["pve1"].local
    asked = node_request.build_node_request(pillar(NODES), "pve3.site.example", "pve3")
    for _ in range(typed):
        report = run(SimulatedCluster(asked, sim), rejoin=True)
    assert (report["result"], report["retcode"], report["layout"]) == ("already", 0, "degraded"), report
    assert {daemon.local for daemon in sim.daemons.values()} == {before}


@pytest.mark.parametrize("how", [{"degraded": True}, {"rejoin": True}], ids=str)
def test_a_node_that_boots_after_another_has_done_its_share_gets_in(how):
    """A power cut: the share was done on the first node, against the advice. Its file is newer now."""
    sim = Sim({0: "vrack"}, NODES)
    for name in ("pve2", "pve3"):
        sim.harm(name, "it is off")
    assert run(SimulatedCluster(request("pve1"), sim), degraded=True)["result"] == "waiting"
    boot(sim, "pve2")
    sim.silent.discard("pve2")
    sim.settle()
    assert not sim.daemons["pve2"].runs
    asked = node_request.build_node_request(
        pillar(NODES), "pve2.site.example", "pve2", "degraded" if "degraded" in how else None
    )
    run(SimulatedCluster(asked, sim), **how)
    assert sim.partitions() == [["pve1", "pve2"]] and sim.quorate(["pve1", "pve2"])


def test_the_node_that_brings_quorum_back_names_the_command_for_one_that_is_off():
    sim = Sim({0: "vrack"}, NODES, dead={"vrack"})
    sim.harm("pve3", "it is off")
    for name in ("pve1", "pve2"):
        report = run(SimulatedCluster(request(name), sim), degraded=True)
    assert report["summary"] == format_message("own-part/quorum") and sim.quorate(["pve1", "pve2"])
    (item,) = [item for item in report["findings"] if item["code"] == "file-older"]
    assert item["data"]["nodes"] == ["pve3"] and item["remedy"].endswith("corosync.apply rejoin=True")
