"""The door for what other machines say: nothing that a node answers is a traceback on the master."""

import copy
import json

import pytest
from pve_corosync.cluster import facts as node_facts
from pve_corosync.cluster import response_schemas, state_rows
from pve_corosync.cluster.facts import Row
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.plan import planner
from pve_corosync.plan.writer import choose_writer
from pve_corosync.rules import all_rules
from pve_corosync.verification import quorum_history
from pve_corosync.verification.ha_release import check_ha_released, find_pending_undo

from tests.support.builders.clusters import as_cluster, as_observed
from tests.support.builders.node_answers import ENTRY, TWO, VALUES, changed, places, world
from tests.support.simulator import simulation

MINIONS = {name: name for name in TWO}
LAYOUTS = {
    "nominal": simulation.layout({0: "vrack"}, TWO, "nominal"),
    "degraded": simulation.layout({0: "public", 1: "vrack"}, TWO, "degraded"),
}
#: every so many of the mutations is tried: a prime, so that each place and each value comes up.
STEP = 7


def look(nodes):
    """Do what runner and status do with answers; return what was observed."""
    cluster, found = decode_cluster(MINIONS, {name: {"return": facts} for name, facts in nodes.items()})
    all_rules.check(cluster.toward(LAYOUTS["degraded"]))
    planner.plan(cluster.toward(LAYOUTS["degraded"]))
    planner.plan(cluster.toward(LAYOUTS["nominal"], strategy="restart"))
    locate(cluster, Layouts(LAYOUTS, "nominal"))
    state_rows.has_unhealthy_node(state_rows.list_node_states(cluster))
    quorum_history.list_ring_ids(cluster, [], cluster)
    choose_writer(MINIONS, cluster)
    drop_dead_locks(cluster, ())
    check_ha_released(LAYOUTS["degraded"], cluster)
    observed = as_observed(cluster)
    apart = copy.deepcopy(observed)
    for number, facts in enumerate(apart["nodes"].values(), 1):  # each of them is quorate alone
        facts["quorum"] = facts.get("quorum") and facts["quorum"] | {"quorate": True, "members": [number]}
    all_rules.check(as_cluster(apart, LAYOUTS["degraded"]))
    json.dumps([state_rows.build_link_matrix(cluster), observed, found])
    return observed, found


@pytest.mark.slow
@pytest.mark.parametrize("dead", [(), pytest.param(("vrack",), marks=pytest.mark.slow)])
@pytest.mark.parametrize("part", sorted(world()["pve2"]))
def test_no_changed_value_is_a_traceback_and_none_costs_another_node(part, dead):
    nodes = world(dead)
    tries = [
        (path, value)
        for path in places(nodes["pve2"])
        for value in VALUES
        if (path[0] if path else "busy") == part
    ]
    for path, value in tries[:: 1 if len(tries) < 60 else STEP]:
        observed, found = look(nodes | {"pve2": changed(nodes["pve2"], path, value)})
        assert "pve1" in observed["nodes"], (path, value)
        if "pve2" in observed["silent"]:
            assert [item["data"].get("node") for item in found if item["code"] == "node-error"] in (
                ["pve2"],
                [],
            )


def test_good_facts_pass_unchanged():
    for facts in world().values():
        assert response_schemas.shaped(response_schemas.FACTS, facts) == facts
    over_json = json.loads(json.dumps(world()["pve2"]))
    assert response_schemas.shaped(response_schemas.FACTS, over_json) == world()["pve2"], (
        "link numbers and node ids are numbers again"
    )


@pytest.mark.parametrize(
    "change",
    [
        {"function": "cmd.run", "kwargs": {"cmd": "reboot"}},
        {"function": ["ha_manager.arm"]},
        {"kwargs": {"timeout": "x", "mode": "ignore"}},
        {"nodes": "pve1"},
    ],
)
def test_a_node_has_no_other_function_called_than_those_that_put_ha_in_service(change):
    """What is to be undone is noted on the nodes, and called on all of them: no node may choose what."""
    nodes = world()
    nodes["pve2"]["undo"]["undo"] = [ENTRY | change]
    observed, found = look(nodes)
    assert observed["silent"] == ["pve2"], change
    assert any(item["code"] == "node-error" and "undo" in item["text"] for item in found)
    assert find_pending_undo(as_cluster(observed))[0] == []


def test_a_bad_value_is_named_with_its_place():
    nodes = world()
    nodes["pve2"]["links"]["pve1"][0]["connected"] = "yes"
    observed, found = look(nodes)
    assert observed["silent"] == ["pve2"]
    (item,) = [item for item in found if item["code"] == "node-error"]
    assert "links.pve1.0.connected: 'yes'; allowed: true or false" in item["text"]


def test_control_characters_stay_outside_and_files_keep_their_bytes():
    facts = world()["pve2"]
    facts["problems"] = ["\x1b[31mred\x1b]0;title\x07 \x9b2J\u202etxt\tand\nmore\r\x00"]
    facts["new"] = {"\x1b[1mkey": ["\x07v"]}
    facts["local"]["text"] += "# \x1b[31m caf\xe9\n"
    told = response_schemas.shaped(response_schemas.FACTS, facts)
    assert told["problems"] == ["red 2Jtxt\tand\nmore"] and told["new"] == {"key": ["v"]}
    assert told["local"]["text"] == facts["local"]["text"]
    error = {"return": "\x1b[2Jboom", "success": False}
    _, found = decode_cluster(MINIONS, {"pve1": error, "pve2": {"return": facts}})
    assert [item["text"] for item in found if item["code"] == "node-error"] == ["pve1: boom"]


def test_what_is_nested_without_end_is_refused():
    deep = []
    for _ in range(50):
        deep = [deep]
    with pytest.raises(response_schemas.BadAnswer, match="extra.*plain data"):
        response_schemas.shaped(response_schemas.FACTS, world()["pve2"] | {"extra": deep})


# ---- what the answers of a node's tools are worth ----------------------------------------------------------


CMAP = "totem.config_version (u64) = 5\nnodelist.node.0.nodeid (u32) = 1\n"
PUT_OFF = "Failed to initialize iteration. Error CS_ERR_TRY_AGAIN"


def test_a_listing_that_corosync_broke_off_is_not_what_it_runs():
    """corosync-cmapctl prints one part after the other, and a change of membership may begin in between."""
    assert node_facts.build({"cmap": Row(0, CMAP)})["runtime"]["version"] == 5
    told = node_facts.build({"cmap": Row(1, CMAP, PUT_OFF)})
    assert told["runtime"] is None and f"corosync-cmapctl: {PUT_OFF}" in told["problems"]


def test_what_the_daemon_runs_is_told_where_a_reload_did_not_change_it():
    """Corosync accepts a reload with another name or transport, and keeps its own until its next start."""
    (facts,) = simulation.Sim({0: "vrack"}, ["pve1"]).observed()["nodes"].values()
    text = facts["local"]["text"]
    rows = [
        f"totem.{key} = {value}"
        for key, value in (("config_version (u64)", 5), ("cluster_name (str)", "prod"))
    ]
    cmap = "\n".join(
        [*rows, "runtime.votequorum.this_node_id (u32) = 1", "nodelist.node.0.nodeid (u32) = 1\n"]
    )

    def runs(local):
        return node_facts.build({"cmap": Row(0, cmap), "local": Row(0, local)})["runtime"]["text"]

    assert runs(text) is None
    for wrong in (
        text.replace("cluster_name: prod", "cluster_name: paris"),
        text.replace("totem {\n", "totem {\n  transport: udpu\n"),
    ):
        assert "cluster_name: prod" in runs(wrong) and "transport" not in runs(wrong)


def test_the_tool_that_ends_with_an_error_without_quorum_is_read():
    text = "Quorum information\n------------------\nQuorate:          No\n"
    told = node_facts.build({"cmap": Row(0, CMAP), "quorum": Row(2, text)})
    assert told["quorum"]["quorate"] is False
