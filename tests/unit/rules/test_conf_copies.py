"""A copy of corosync.conf that the plan replaces stops no plan: what the daemons run counts."""

import pytest
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.diagnosis import status
from pve_corosync.findings import errors
from pve_corosync.masterless import safe_start
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.rules import all_rules

from tests.support.builders import masterless_request, reported
from tests.support.builders.clusters import as_cluster, layouts_of, plan_to
from tests.support.builders.rules_cases import every_case
from tests.support.builders.rules_world import PUBLIC, conf, layout, observed, rewrite
from tests.support.simulator import simulated_cluster, simulation

BLANK = {"empty": "", "blank lines": "\n\n", "NUL bytes": "\0" * 900, "a comment": "# nothing\n"}
BROKEN = {"half of it": conf()[: len(conf()) // 2], "one section": "totem {\n  version: 2\n}\n"}
#: nothing can be above it, so no plan replaces it.
FOR_EVER = "version_at_the_end"


def faulty():
    """``{name: text}`` of every file that some case of the rules breaks."""
    found = BLANK | BROKEN | {"another cluster's": conf(cluster_name="lab")}
    for name, (breaker, _, _, goal, nodes, _) in every_case().items():
        wanted, world = layout(goal, nodes), observed(nodes)
        breaker(wanted, world)
        text = (world["nodes"]["pve1"].get("local") or {}).get("text")
        if nodes == 2 and text not in (None, conf()) and name != FOR_EVER:
            found[name] = text
    return found


@pytest.mark.parametrize(
    "cut", [pytest.param(False, id="quorate", marks=pytest.mark.slow), pytest.param(True, id="cut")]
)
@pytest.mark.parametrize(("name", "text"), faulty().items(), ids=faulty())
def test_no_fault_of_a_copy_that_is_replaced_stops_the_plan(name, text, cut):
    """The local file of one node, while all daemons run the good one."""
    world = rewrite(observed(), text, "pve1", ["local"])
    if cut:
        reported.cut(world)
    made = plan_to(layout("degraded"), world)
    assert reported.says(errors(made.findings)) == []
    assert made.steps


@pytest.mark.parametrize("text", BLANK.values(), ids=BLANK)
def test_a_blank_file_counts_like_a_missing_one(text):
    for kinds in (["local"], ["cluster_file"]):
        world = rewrite(observed(), text, which=kinds)
        found = {item["code"]: item for item in all_rules.check(as_cluster(world, layout()))}
        code = "local-file-missing" if kinds == ["local"] else "cluster-file-missing"
        assert found[code]["severity"] == "warning"
        assert plan_to(layout(), world).steps
    world = rewrite(observed(), text)
    assert [item["code"] for item in errors(all_rules.check(as_cluster(world, layout())))] == ["conf-none"]


def test_a_deleted_cluster_file_is_written_anew():
    """pmxcfs knows the cluster, so it does not run in local mode."""
    world = observed()
    for row in world["nodes"].values():
        row["cluster_file"] = None
    made = plan_to(layout(), world)
    assert errors(made.findings) == [] and made.steps


def test_the_name_of_another_cluster_counts_where_nothing_runs():
    """That file is all that tells whose node it is."""
    world = rewrite(observed(), conf(cluster_name="lab"), "pve2")
    world["nodes"]["pve2"] |= {"runtime": None, "quorum": None, "links": {}}
    found = all_rules.check(as_cluster(world, layout(), strategy="restart"))
    assert "cluster-other" in [item["code"] for item in errors(found)]


def test_an_empty_file_does_not_hide_the_failover():
    seen = simulation.Sim({0: "vrack"}, simulated_cluster.NODES, dead={"vrack"}).observed()
    seen["nodes"]["pve1"]["local"] = {"version": None, "sha256": "e3b0", "text": ""}
    verdict = status.build_status("prod", parse_pillar(simulated_cluster.pillar()), as_cluster(seen), [])[
        "verdict"
    ]
    assert verdict["command"] == "salt-run corosync.failover"


def test_an_empty_file_of_a_running_node_keeps_no_other_from_starting():
    """Its daemon runs what the third one has a copy of."""
    seen = simulation.Sim({0: "vrack"}, masterless_request.NODES).observed()
    seen["nodes"]["pve3"] |= {"runtime": None, "quorum": None, "corosync": {"state": "failed"}}
    seen["nodes"]["pve2"]["local"] = {"version": None, "sha256": "e3b0", "text": ""}
    step, why = safe_start.plan_safe_start(masterless_request.request("pve3"), as_cluster(seen))
    assert why == [] and step.conf == seen["nodes"]["pve1"]["local"]["text"]


def removed(dead=()):
    """pve3 has left, and one daemon has missed that reload."""
    seen = simulation.Sim({0: "vrack"}, simulated_cluster.NODES, dead=dead, version=6).observed()
    before = simulation.Sim({0: "vrack"}, (*simulated_cluster.NODES, "pve3"), dead=dead, version=5)
    seen["nodes"]["pve2"]["runtime"] = before.observed()["nodes"]["pve2"]["runtime"]
    return seen


@pytest.mark.parametrize(("name", "dead"), [("nominal", ()), ("degraded", {"vrack"})])
def test_a_node_that_only_an_old_runtime_knows_stops_no_plan(name, dead):
    known = layouts_of(simulated_cluster.pillar())
    seen = removed(dead)
    assert locate(as_cluster(seen), known).active == ["nominal"]
    made = plan_to(known[name], seen)
    assert errors(made.findings) == [] and made.complete
    (left,) = [item["data"] for item in made.findings if "left" in item["data"]]
    assert (left["node"], left["left"]) == ("pve2", ["pve3"])
    assert "10.66.0.3" not in "".join(step.text + step.conf for step in made.steps)
    assert made.steps[0].remove == []


def test_a_key_that_only_a_replaced_copy_needs_may_be_missing():
    world = observed(text=conf(totem={"secauth": "off"}))
    for row in world["nodes"].values():
        row["authkey"] = None
    assert errors(all_rules.check(as_cluster(world, layout()))) == []
    rewrite(world, conf(version=4), "pve2", ["local"])
    assert errors(all_rules.check(as_cluster(world, layout()))) == []
    rewrite(world, conf())
    assert {item["code"] for item in errors(all_rules.check(as_cluster(world, layout())))} == {
        "authkey-missing"
    }


def test_an_address_that_a_replaced_copy_gives_to_another_node_is_free():
    """Which interfaces the two have is not known: pve2 could not read its addresses, pve1 lost the card."""
    world = observed()
    rewrite(world, conf(version=4).replace("10.66.0.2", PUBLIC["pve1"]), "pve1", ["local"])
    world["nodes"]["pve2"]["addresses"] = None
    del world["nodes"]["pve1"]["addresses"]["eno1"]
    found = all_rules.check(as_cluster(world, layout("degraded")), force=["address-absent"])
    assert "address-in-use" not in [item["code"] for item in found]
