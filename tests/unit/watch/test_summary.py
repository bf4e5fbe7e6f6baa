"""A watch that hears no node is found by day: in the status, in the fleet, and on their screens."""

import json

import pytest
from pve_corosync import render
from pve_corosync.diagnosis import status
from pve_corosync.fleet import fleet
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.render import wrapping
from pve_corosync.watch import summary
from pve_corosync.watch.state import State

from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import observed, pillar

NOW = 1_800_000_000.0
NODES = ("pve1", "pve2")
POLICY = {"failover": "degraded"}


def kept(*ages, **state):
    heard = {node: NOW - age for node, age in zip(NODES, ages, strict=True)}
    return {"state": State(**state), "heard": heard, "minions": {node: node for node in NODES}, "now": NOW}


def status_of(known, world=None, policy=POLICY):
    given = pillar() | {"watch": policy}
    cluster = as_cluster(world or observed())
    report = summary.add_watch_status(
        status.build_status("prod", parse_pillar(given), cluster, []), load_config(given), known, cluster
    )
    found = {item["code"]: item for item in report["findings"]}
    return report, found.get("watch-unheard")


def test_a_watch_that_receives_its_beacons_has_no_finding():
    report, item = status_of(kept(50, 110))
    assert (report["watch"]["state"], item) == ("armed", None)
    assert status_of(kept(50, 110), policy={})[0]["watch"]["state"] == "reports"
    assert status_of(kept(50, 110, paused_until=NOW + 60))[0]["watch"]["state"] == "paused"
    assert status_of(kept(9999, 9999), policy=None)[0]["watch"]["state"] == "off"


def test_a_watch_that_receives_no_beacon_is_a_warning_on_top_and_no_error():
    report, item = status_of(kept(4000, 9000, paused_until=NOW + 60))
    assert (report["watch"]["state"], item["severity"], report["retcode"]) == ("silent", "warning", 0)
    assert item["data"] == {"nodes": ["pve1", "pve2"], "since": NOW - 4000}
    lines = render.format_report({"do": "status"} | report)
    text = " ".join(" ".join(lines).split())
    assert text.count(item["text"]) == 1 and "reactor" in text
    assert next(at for at, line in enumerate(lines) if line.startswith("watch: ")) < 8


def test_one_missing_beacon_is_a_recommendation():
    report, item = status_of(kept(50, 9000))
    assert (report["watch"]["state"], item["severity"]) == ("armed", "info")
    assert item["remedy"].endswith(" salt -L pve2 state.apply corosync.watch")


def test_nodes_that_do_not_answer_say_nothing_of_the_reactor():
    world = observed()
    del world["nodes"]["pve2"]
    world["silent"] = ["pve2"]
    report, item = status_of(kept(50, 9000), world)
    assert (report["watch"]["state"], item) == ("blocked", None), "not silent: it is the node that is missing"


@pytest.mark.parametrize(
    ("checked_ago", "started_ago", "state"),
    [(3600, 9000, "armed"), (4300, 9000, "silent"), (None, 10, "armed"), (None, 400, "silent")],
    ids=["checked", "overdue", "the first check runs", "no check has ever ended"],
)
def test_events_alone_make_no_watch_armed(checked_ago, started_ago, state):
    check = checked_ago and {"code": "watch-healthy", "text": "", "time": NOW - checked_ago}
    report, _item = status_of(kept(50, 50, checked=check) | {"first": NOW - started_ago})
    assert (report["watch"]["state"], report["watch"]["armed"]) == (state, state == "armed")
    assert any(item["code"] == "watch-unchecked" for item in report["findings"]) == (state == "silent")
    assert report["retcode"] == 0


def test_in_an_outage_only_the_watch_line_reports_missing_beacons():
    world = observed()
    for row in world["nodes"].values():
        row["quorum"] |= {"quorate": False, "total": 1}
    report, item = status_of(kept(4000, 4000), world)
    assert (report["watch"]["state"], item) == ("silent", None)


@pytest.mark.parametrize(
    ("known", "cell"),
    [
        (kept(50, 50), "armed"),
        (kept(4000, 4000), "SILENT"),
        (kept(50, 50, paused_until=NOW + 60), "until "),
        (None, None),
    ],
)
def test_the_fleet_has_a_column_for_the_watch(known, cell):
    given = json.loads(json.dumps(pillar() | {"watch": POLICY}))
    answers = {
        name: {"return": {"facts": facts, "pillar": given}, "retcode": 0, "success": True}
        for name, facts in observed()["nodes"].items()
    }
    clusters, _moved = fleet.sort(dict.fromkeys(NODES, "prod"), answers)
    row = fleet.judge("prod", clusters["prod"], set(NODES), kept=known)
    report = fleet.report([row], {}, NOW)
    lines = render.format_report({"do": "fleet"} | report)
    assert report["retcode"] == 0 and max(map(len, lines)) <= wrapping.WIDTH
    assert ("watch" in lines[2]) == bool(cell) and (not cell or cell in lines[4])
    assert any(line.startswith("The watch of prod is ") for line in lines) == (cell == "SILENT")
    assert lines[-1] == "corosync.status has recommendations for prod"
