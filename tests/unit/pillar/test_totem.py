"""token and token_coefficient of the pillar, for the cluster or one layout; and links that may be down."""

import copy

import pytest
from pve_corosync import conf
from pve_corosync.corosync_timers import find_slowest_setting
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.rules import all_rules
from pve_corosync.verification import checklist

from tests.support.builders import reported
from tests.support.builders.clusters import as_cluster, plan_to, with_link
from tests.support.builders.rules_world import facts, observed, pillar
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import SimulatedCluster, cluster, run
from tests.support.simulator.simulated_cluster import pillar as run_pillar


def wanted(name="nominal", nodes=2, layout=None, **cluster):
    given = pillar(nodes) | cluster
    given["layouts"] = copy.deepcopy(given["layouts"])
    given["layouts"]["degraded"].update(layout or {})
    return load_config(given).get_layout(name)


@pytest.mark.parametrize("value", [999, 300001, "x", None, True, -1, "²"])
@pytest.mark.parametrize("place", ["cluster", "layout"])
def test_a_token_out_of_range_is_refused(place, value):
    with pytest.raises(reader.LayoutError) as error:
        wanted(**{"layout": {"token": value}} if place == "layout" else {"token": value})
    assert [item["code"] for item in error.value.findings] == ["option-range"]
    assert "1000 to 300000" in str(error.value)


def test_the_layout_wins_and_a_key_that_only_another_sets_goes():
    assert wanted("degraded", token=5000, layout={"token": "10000"}).totem == {"token": "10000"}
    assert wanted("nominal", token=5000, layout={"token": 10000}).totem == {"token": "5000"}
    assert wanted("nominal", layout={"token": 10000}).totem == {"token": None}
    assert wanted("nominal").totem == {}


def test_a_longer_token_is_set_before_the_longer_ping_interval_that_follows_from_it():
    goal, seen = wanted(token=10000, token_coefficient=0), observed()
    made = plan_to(goal, seen)
    first, step = made.steps
    given = {"totem.token": "10000", "totem.token_coefficient": "0"}
    settings = [format_message("step/set", key=key, value=value) for key, value in given.items()]
    assert first.text == "; ".join([format_message("step/options-first", links=[0]), *settings])
    timers = conf.parse(first.conf).links()[0]["options"]
    assert (timers["knet_ping_interval"], timers["knet_ping_timeout"]) == ("750", "5000")
    document = conf.parse(step.conf)
    assert (document.get("totem.token"), document.get("totem.token_coefficient")) == ("10000", "0")
    after = {"nodes": {name: facts(name, 2, step.conf) for name in seen["nodes"]}, "silent": []}
    assert plan_to(goal, after).steps == []
    items = checklist.checklist(as_cluster(seen, goal), ["options"])
    assert not items[0]["ok"] and "totem.token is not set, not 10000" in items[0]["seen"]
    assert checklist.passed(checklist.checklist(as_cluster(after, goal), ["options"]))


def test_the_token_of_degraded_goes_with_it():
    backend = cluster()
    given = run_pillar()
    given["layouts"]["degraded"]["token"] = 10000
    backend.request = build_request(load_config(given), "degraded")
    assert run(backend)["result"] == "reached"
    assert {conf.parse(d.local).get("totem.token") for d in backend.sim.daemons.values()} == {"10000"}
    back = SimulatedCluster(build_request(load_config(given), None), backend.sim)
    backend.sim.dead.clear()
    assert run(back)["result"] == "reached"
    assert {conf.parse(d.local).get("totem.token") for d in backend.sim.daemons.values()} == {None}


def test_the_arithmetic_of_ha_follows():
    seen = observed()
    for row in seen["nodes"].values():
        row["ha"] = {"armed": True, "configured": True}
    assert "ha-slow-token" not in {
        item["code"] for item in all_rules.check(as_cluster(seen, wanted(token=10000)))
    }
    (item,) = [
        i for i in all_rules.check(as_cluster(seen, wanted(token=22500))) if i["code"] == "ha-slow-token"
    ]
    assert "50 s" in item["text"]


@pytest.mark.parametrize(
    ("totem", "nodes", "setting"),
    [
        ({"token": "20000"}, 3, "token"),
        ({}, 30, "token_coefficient"),
        ({"consensus": "50000"}, 3, "consensus"),
    ],
)
def test_the_slowest_setting_is_the_one_that_gains_most(totem, nodes, setting):
    assert find_slowest_setting(totem, nodes) == setting


def test_a_bad_token_of_the_file_is_cured_by_the_pillar():
    seen = observed()
    text = seen["nodes"]["pve1"]["local"]["text"].replace("  version: 2", "  token: 20\n  version: 2")
    for row in seen["nodes"].values():
        row["local"]["text"] = row["cluster_file"]["text"] = text
    assert errors(all_rules.check(as_cluster(seen, wanted(token=3000)))) == []


def test_a_link_that_is_optional_may_be_down():
    rows = {"pve1": {"vrack": "10.66.0.1", "public": "198.51.101.10"}}
    rows["pve2"] = {"vrack": "10.66.0.2", "public": "198.51.102.10"}
    cards = {name: {"a": row["vrack"] + "/24", "b": row["public"] + "/24"} for name, row in rows.items()}
    seen = reported.cut(reported.world(reported.text("two-rings-of-pve5"), cards), 0)
    goal = reported.goal(rows, {0: "vrack", 1: "public"})
    items = checklist.checklist(as_cluster(seen, goal), ["links connected"])
    assert not checklist.passed(
        checklist.accept_dead_backups(as_cluster(seen, goal), items)[0]
    )  # it is the primary network
    goal = with_link(goal, 0, optional=True)
    accepted, told = checklist.accept_dead_backups(as_cluster(seen, goal), items)
    assert checklist.passed(accepted) and [item["severity"] for item in told] == ["info"]
    lost = [item for item in all_rules.check(as_cluster(seen, goal)) if item["code"] == "redundancy-lost"]
    assert [item["severity"] for item in lost] == ["info"]


@pytest.mark.parametrize("links", [{0: "vrack"}, {0: "public"}, {3: "vrack"}])
@pytest.mark.parametrize("optional", [True, False])
def test_a_plan_does_not_wait_for_an_optional_link_that_it_does_not_need(links, optional):
    """The public network is dead, and no link shows it yet."""
    sim = simulation.Sim(links, ["pve1", "pve2"])
    goal = simulation.layout({0: "vrack", 1: "public"}, ["pve1", "pve2"], primary="vrack")
    if optional:
        goal = with_link(goal, 1, optional=True)
    if "public" not in links.values():
        sim.dead.add("public")
    made = plan_to(goal, sim)
    assert made.complete, made
    missing = []
    for step in made.steps:
        sim.take(step)
        missing += sim.missing(step)
    assert bool(missing) is (not optional and "public" in str(sim.dead)), (missing, made)


def test_a_plan_that_leads_over_an_optional_link_waits_for_it():
    """The links change places, and only the optional one carries."""
    sim = simulation.Sim({0: "public", 1: "vrack"}, ["pve1", "pve2"])
    sim.dead.add("vrack")
    goal = simulation.layout({0: "vrack", 1: "public"}, ["pve1", "pve2"], primary="public")
    goal = with_link(goal, 1, optional=True)
    assert [item["code"] for item in plan_to(goal, sim).findings if item["severity"] == "error"] == [
        "primary-dead"
    ]
    made = plan_to(goal, sim, force=["primary-dead"])
    waits = [number for step in made.steps for number, pairs in step.wait.connected.items() if pairs]
    assert made.complete and 1 in waits, made


def test_optional_is_yes_or_no():
    given = pillar()
    given["layouts"]["nominal"]["links"][0]["optional"] = "maybe"
    with pytest.raises(reader.LayoutError, match="true or false"):
        load_config(given)


@pytest.mark.parametrize(
    ("pongs", "token", "most"),
    [(2, None, None), (15, None, None), (16, None, 15), (5, 1000, None), (6, 1000, 5), (20, 4000, None)],
)
def test_pongs_leave_a_ping_timeout_with_which_corosync_starts(pongs, token, most):
    """Another number is no reason to refuse a failover."""
    given = pillar()
    given["layouts"]["nominal"]["links"][0]["pong_count"] = pongs
    given |= {"token": token} if token else {}
    findings, _values = reader.check(given)
    place = "corosync:layouts:nominal:links:0:pong_count"
    row = {"place": place, "allowed": f"1 to {most}", "value": pongs}
    assert [(item["severity"], item["data"]) for item in findings] == ([("warning", row)] if most else [])
    options = load_config(given).layouts["nominal"].links[0].options
    assert options["knet_pong_count"] == str(most or pongs)
