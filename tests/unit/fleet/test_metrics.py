"""The metrics of a node: what they say, that they parse, and that the alert rules name only what there is."""

import pathlib
import re

import pytest
import yaml
from pve_corosync.cluster.node import Node
from pve_corosync.fleet import metrics

from tests.support.builders.clusters import with_link
from tests.support.simulator import simulation

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"
NODES = ("pve1", "pve2", "pve3")
LAYOUTS = {
    "nominal": simulation.layout({0: "vrack"}, NODES, name="nominal"),
    "degraded": simulation.layout({0: "public", 1: "vrack"}, NODES, name="degraded"),
}
LABEL = r'[a-z]+="(?:[^"\\\n]|\\["\\n])*"'
LINE = re.compile(rf"pve_corosync_([a-z_]+)(\{{{LABEL}(?:,{LABEL})*\}})? (-?[0-9.e+-]+)")


def facts(dead=(), silent=()):
    return simulation.Sim({0: "vrack"}, NODES, dead=dead, silent=silent).observed()["nodes"]["pve1"]


def parsed(told, layouts=LAYOUTS, wanted="nominal", last=None, **more):
    """``{name and labels: value}`` of the text, which must hold to OpenMetrics."""
    text = metrics.text(told, layouts, wanted, last, 1_800_000_000.5, **more)
    lines = text.splitlines()
    assert lines[-1] == "# EOF" and text.endswith("\n")
    found, typed = {}, []
    for line in lines[:-1]:
        if line.startswith("# TYPE "):
            typed.append(line.split()[2])
            assert line.endswith(" gauge")
        elif not line.startswith("# HELP "):
            match = LINE.fullmatch(line)
            assert match and typed[-1] == f"pve_corosync_{match[1]}", line
            found[match[1] + (match[2] or "")] = float(match[3])
    assert len(typed) == len(set(typed)), "a metric stands in one block"
    return found


def test_a_healthy_node():
    found = parsed(facts(), last={"time": 1.5, "ok": True})
    assert found == {
        "running": 1,
        "quorate": 1,
        'layout_wanted{layout="nominal"}': 1,
        'layout_in_force{layout="degraded"}': 0,
        'layout_in_force{layout="nominal"}': 1,
        "links": 2,
        "links_dead": 0,
        'link_latency_seconds{peer="pve2",link="0"}': 0.00018,
        'link_latency_seconds{peer="pve3",link="0"}': 0.00018,
        'link_downs{peer="pve2",link="0"}': 0,
        'link_downs{peer="pve3",link="0"}': 0,
        "failures_borne": 1,
        "votes_missing": 0,
        'version{copy="local"}': 5,
        'version{copy="cluster"}': 5,
        'version{copy="runtime"}': 5,
        "drift": 0,
        "last_run_time_seconds": 1.5,
        "last_run_ok": 1,
        "written_time_seconds": 1_800_000_000,
    }


def test_dead_links_and_a_lost_quorum():
    found = parsed(facts(dead=["vrack"]))
    assert (found["links_dead"], found["quorate"], found["failures_borne"]) == (2, 0, 0)
    assert found["votes_missing"] == 2


def test_the_counters_of_an_unstable_link():
    told = facts()
    link = f"stats.knet.node{told['runtime']['nodes']['pve2']['nodeid']}.link0."
    told["links"]["pve2"][0] |= {"pings": 100, "pongs": 64}
    stats = {link + "latency_max": 2500}
    stats |= {"stats.srp.mcast_retx": 78, "stats.srp.mtt_rx_token": 190}
    lost = {"operational": 8, "gather": 0, "commit": 2, "recovery": 1}
    stats |= {f"stats.srp.{state}_token_lost": count for state, count in lost.items()}
    found = parsed(told, counters=stats)
    assert {name: found[name] for name in found.keys() - parsed(facts()).keys()} == {
        'link_pings{peer="pve2",link="0"}': 100,
        'link_pings_lost{peer="pve2",link="0"}': 36,
        'link_latency_max_seconds{peer="pve2",link="0"}': 0.0025,
        "tokens_lost": 11,
        "retransmits": 78,
        "token_round_seconds": 0.19,
    }


def test_counters_that_the_daemon_lacks_are_left_out():
    assert parsed(facts(), counters={"stats.srp.gather_token_lost": 1}) == parsed(facts())


def test_an_optional_link_may_be_down_without_an_alarm():
    told = simulation.Sim({0: "vrack", 1: "public"}, NODES, dead=["public"]).observed()["nodes"]["pve1"]
    layout = simulation.layout({0: "vrack", 1: "public"}, NODES, name="nominal")
    assert parsed(told, {"nominal": layout})["links_dead"] == 2
    found = parsed(told, {"nominal": with_link(layout, 1, optional=True)})
    assert (found["links"], found["links_dead"]) == (4, 0)


def test_a_stopped_daemon_leaves_out_what_is_not_known():
    found = parsed(facts() | {"runtime": None, "quorum": None, "links": {}})
    assert found["running"] == found["quorate"] == 0
    assert not {"links", "links_dead", "failures_borne", "votes_missing", "last_run_ok"} & set(found)


@pytest.mark.parametrize("change", ["version", "bytes", "addresses"])
def test_drift_is_any_difference(change):
    told = facts()
    if change == "version":
        told["runtime"] = told["runtime"] | {"version": 4}
    elif change == "bytes":
        told["cluster_file"] = told["cluster_file"] | {"sha256": "1" * 64}
    else:
        text = told["local"]["text"].replace("10.66.0.2", "10.66.0.9")
        same = {"text": text, "sha256": "2" * 64}
        told["local"], told["cluster_file"] = told["local"] | same, told["cluster_file"] | same
    assert parsed(told)["drift"] == 1


@pytest.mark.parametrize(
    ("votes", "quorum", "spare"),
    [
        ({1: 1, 2: 1}, 2, 0),
        ({1: 1, 2: 1, 3: 1, 4: 1, 5: 1}, 3, 2),
        ({1: 1, 2: 3, 3: 1, 4: 1}, 4, 0),
        ({1: 3, 2: 1, 3: 1}, 3, 2),
    ],
)
def test_what_the_quorum_bears_counts_the_heaviest_first_and_never_this_node(votes, quorum, spare):
    told = {"quorate": True, "votes": votes, "total": sum(votes.values()), "quorum": quorum}
    assert metrics.spare_nodes(Node("pve1", {"runtime": {"nodeid": 1}, "quorum": told})) == spare


def test_a_device_is_told_and_odd_names_are_escaped():
    told = facts()
    told["quorum"] = told["quorum"] | {"qdevice_votes": 1}
    assert parsed(told, {}, 'a"b\\c\nd')["device_votes"] == 1


@pytest.mark.parametrize("looked", [None, 5.0])
def test_the_watch_is_told_with_its_last_look(looked):
    found = parsed(facts(), watch={"armed": False, "looked": looked})
    assert (found["watch_armed"], found.get("watch_looked_time_seconds")) == (0, looked)
    assert not [name for name in parsed(facts()) if "watch" in name]


@pytest.mark.parametrize("layout, told", [("degraded", True), ("nominal", False), ("gone", False)])
def test_a_rehearsal_is_told_until_the_cluster_is_on_its_layout(layout, told):
    found = parsed(facts(), rehearsed={"layout": layout, "ok": False, "time": 7.0})
    works, when = 'failover_works{layout="degraded"}', 'failover_rehearsed_time_seconds{layout="degraded"}'
    assert (found.get(works), found.get(when)) == ((0, 7) if told else (None, None))


def test_the_rehearsal_of_a_derived_layout_is_a_metric():
    found = parsed(facts(), rehearsed={"layout": "avoid-vrack-via-public", "ok": False, "time": 7.0})
    assert found['failover_works{layout="avoid-vrack-via-public"}'] == 0


def test_the_alert_rules_name_only_metrics_that_there_are():
    rules = yaml.safe_load((DOCS / "alerts.yml").read_text())["groups"][0]["rules"]
    used = {name for rule in rules for name in re.findall(r"pve_corosync_(\w+)", rule["expr"])}
    assert used and used <= set(metrics.HELP)
    assert all(rule["annotations"]["summary"] and rule["labels"]["severity"] for rule in rules)
    tests = yaml.safe_load((DOCS.parent / "tests/contract/alerts_test.yml").read_text())["tests"]
    series = [row["series"] for test in tests for row in test["input_series"]]
    assert {re.match(r"pve_corosync_(\w+)", name)[1] for name in series} <= set(metrics.HELP)
    tried = {row["alertname"] for test in tests for row in test["alert_rule_test"]}
    assert tried == {rule["alert"] for rule in rules}


def test_the_page_names_every_metric():
    page = (DOCS / "monitoring.md").read_text()
    assert [name for name in metrics.HELP if f"`{name}`" not in page] == []
