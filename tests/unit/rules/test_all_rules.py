"""The rules: a healthy cluster has no finding; each rule broken once gives its own."""

import pytest
from pve_corosync.cluster.cluster import STRATEGIES
from pve_corosync.findings import TABLE, errors
from pve_corosync.rules import all_rules

from tests.support.builders.clusters import as_cluster, check
from tests.support.builders.rules_cases import every_case
from tests.support.builders.rules_world import codes, conf, layout, observed, rewrite

CASES = every_case()


def judged(found):
    return sorted({f"{item['severity']} {item['code']}" for item in found})


def plain(obj):
    if isinstance(obj, dict):
        return all(isinstance(key, (str, int)) and plain(value) for key, value in obj.items())
    if isinstance(obj, list):
        return all(plain(item) for item in obj)
    return obj is None or type(obj) in (str, int, float, bool)


def has(item, data):
    return all(str(item["data"].get(key)) == str(value) for key, value in data.items())


@pytest.mark.parametrize("case", CASES)
def test_each_rule_broken_once(case):
    breaker, expected, arguments, name, nodes, data = CASES[case]
    goal, world = layout(name, nodes), observed(nodes)
    breaker(goal, world)
    found = check(world, goal, **arguments)
    assert plain(found), "what crosses Salt"
    if name == "degraded":  # it moves the primary network, which this finding tells
        found = [item for item in found if item["code"] != "name-not-primary"]
    assert judged(found) == expected
    assert not data or any(has(item, data) for item in found)
    assert all(item["remedy"] and item["text"] for item in found)


@pytest.mark.parametrize("nodes", [1, 2, 3])
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_healthy_cluster_has_no_finding(nodes, strategy):
    assert all_rules.check(as_cluster(observed(nodes), layout("nominal", nodes), strategy=strategy)) == []


def test_the_way_to_degraded_is_free():
    found = all_rules.check(as_cluster(observed(3), layout("degraded", 3)))
    assert codes(found) == ["name-not-primary"]


def test_every_code_of_the_table_is_broken_by_a_case():
    broken = {row.split()[1] for case in CASES.values() for row in case[1]}
    subjects = ("Nodes", "Links of the layout", "Copies of corosync.conf", "Quorum and HA")
    wanted = {row[0] for subject in subjects for row in TABLE[subject]}
    assert wanted - broken == set()


def test_many_faults_are_told_at_once():
    goal, world = layout("nominal", 3), observed(3)
    for breaker in ("pvecm_expected", "corosync_stopped", "another_run", "authkey_differs", "copies_clash"):
        CASES[breaker][0](goal, world)
    assert {"run-busy", "corosync-stopped", "authkey-differs", "copies-clash"} <= set(
        codes(all_rules.check(as_cluster(world, goal)))
    )


def test_nobody_answers():
    found = all_rules.check(as_cluster({"nodes": {}, "silent": ["pve1", "pve2"]}, layout()))
    assert codes(found) == ["node-silent"]


def test_unknown_strategy():
    with pytest.raises(ValueError, match="'roll'.*live, restart"):
        all_rules.check(as_cluster(observed(), layout(), strategy="roll"))


def test_link_numbers_may_be_text_as_json_has_them():
    goal, world = layout("degraded"), observed()
    goal["links"] = {str(number): link for number, link in goal["links"].items()}
    for row in world["nodes"].values():
        for node in row["runtime"]["nodes"].values():
            node["addresses"] = {str(number): a for number, a in node["addresses"].items()}
    assert codes(all_rules.check(as_cluster(world, goal))) == ["name-not-primary"]


def test_the_cut_of_the_story_is_not_refused():
    """vRack down on both nodes, no quorum, the card of one lost: the way to degraded stays open."""
    goal, world = layout("degraded"), observed()
    CASES["split"][0](goal, world)
    CASES["lost_card"][0](goal, world)
    assert [item for item in all_rules.check(as_cluster(world, goal)) if item["severity"] == "error"] == []


def test_the_base_is_what_runs_and_the_cluster_file_at_equal_versions():
    world = observed()
    rewrite(world, conf() + "# local\n", which=["local"])
    assert as_cluster(world, layout()).base.text == conf()
    rewrite(world, conf(version=6), "pve2", ["local"])
    context = as_cluster(world, layout())
    assert (context.base.version, context.base.where()) == (5, "cluster file of pve1, pve2")
    assert context.highest == 6


def test_without_a_daemon_the_base_is_what_ran_last():
    """A file that was edited and keeps corosync from starting has the highest version."""
    world = rewrite(observed(), conf(version=6), "pve2", ["local"])
    for row in world["nodes"].values():
        row["runtime"] = None
    assert as_cluster(world, layout()).base.version == 5, "as pmxcfs has it"
    for row in world["nodes"].values():
        row["pmxcfs"]["members"] = None
    assert as_cluster(world, layout()).base.where() == "local file of pve2"
    world["nodes"]["pve2"]["refused"] = "No valid name found for local host"
    assert as_cluster(world, layout()).base.version == 5


@pytest.mark.parametrize(
    "old, new", [("linknumber: 0", "linknumber: 0  # VLAN 30"), ("name: prod", "name: production")]
)
def test_if_no_file_can_be_used_the_base_is_what_the_daemons_run(old, new):
    world = rewrite(observed(), conf(version=6).replace(old, new), version=6)
    assert errors(all_rules.check(as_cluster(world, layout("degraded")))), (
        "an older node does not report it: no guess"
    )
    for row in world["nodes"].values():
        row["runtime"]["text"] = conf()
    context = as_cluster(world, layout())
    assert context.base.text == conf() and context.highest == 6
    assert errors(all_rules.check(as_cluster(world, layout("degraded")))) == []


def test_a_skipped_node_that_answers_counts_for_the_version():
    world = observed(3)
    rewrite(world, conf(nodes=3, version=9), "pve3", ["local"])
    assert as_cluster(world, layout("nominal", 3), skip=["pve3"]).highest == 9
