"""The recommendations that status gives a healthy cluster, and when there is none."""

import json

import pytest
from pve_corosync import render
from pve_corosync.cluster import ha_services
from pve_corosync.conf.links import PRECISION
from pve_corosync.diagnosis import status
from pve_corosync.findings import advice
from pve_corosync.messages import format_finding, format_message
from pve_corosync.pillar.config import load_config, parse_pillar

from tests.support import golden
from tests.support.builders.clusters import as_cluster
from tests.support.builders.rules_world import PUBLIC, VRACK, conf, facts, observed, pillar

NOW = 1_800_000_000.0
DAY = 86400
PVE = {"version": "3.1.10-pve3", "release": "trixie"}
DEVICE = "quorum {\n  device {\n    model: net\n    votes: 1\n    net {\n      host: 192.0.2.9\n    }\n  }\n"


@pytest.fixture(autouse=True)
def _clock(monkeypatch):
    monkeypatch.setattr(status.time, "time", lambda: NOW)


def run(days, layout="degraded", phase="links", result="reached"):
    fingerprint = load_config(pillar()).get_layout(layout).fingerprint
    logins = {"layout": layout, "ssh_error": ""} if (phase, result) == ("probe", "done") else {}
    return {
        "jid": "1",
        "layout": layout,
        "result": result,
        "begun_at": NOW - days * DAY,
        "ended_at": NOW - days * DAY + 9,
        "phases": [{"phase": phase, "result": result, "fingerprint": fingerprint} | logins],
    }


def recommend(given=None, world=None, past=(run(1),)):
    report = status.build_status(
        "prod", parse_pillar(given or pillar()), as_cluster(world or observed()), [], past=past
    )
    return report, {item["code"]: item for item in advice(report["findings"])}


def careful():
    """The pillar and the cluster of someone who has thought of everything."""
    given = pillar()
    given["layouts"]["nominal"]["links"][1] = {"network": "public"}
    rows = [{node: net[node] for node in given["nodes"]} for net in (VRACK, PUBLIC)]
    text = conf(links={number: {"addresses": row, "options": PRECISION} for number, row in enumerate(rows)})
    nodes = {name: facts(name, text=text.replace("quorum {\n", DEVICE, 1)) for name in given["nodes"]}
    for row in nodes.values():
        row["quorum"] |= {"expected": 3, "highest_expected": 3, "total": 3, "quorum": 2, "qdevice_votes": 1}
        row["package"] = PVE
    return given, {"nodes": nodes, "silent": []}


def test_a_well_protected_cluster_gets_no_recommendation():
    report, found = recommend(*careful())
    assert (report["verdict"]["kind"], report["retcode"], found) == ("healthy", 0, {})
    assert [line for line in render.format_report({"do": "status"} | report) if "INFO" in line] == []


JOB = "local: 100-0\n\ttarget pve2\n\tsource pve1\n"
STRICT = "node-affinity: home\n\tresources vm:100\n\tnodes pve1,pve2\n\tstrict 1\n"


@pytest.mark.parametrize(
    ("jobs", "rules", "nodes"),
    [
        (JOB, "", ["pve3"]),
        (JOB, STRICT, []),
        (JOB + "\tdisable\n", STRICT, ["pve2"]),
        (JOB + "\nlocal: 100-1\n\ttarget pve3\n", "", []),
        ("local: 100-0\n\ttarget pve1\n\tsource pve2\n", STRICT, []),  # not reversed yet after a recovery
        (JOB.replace("100", "1000"), "", []),
    ],
)
def test_status_warns_where_ha_may_start_a_guest_without_a_current_replica(jobs, rules, nodes):
    manager = {
        "node_status": {"pve1": "online", "pve2": "online", "pve3": "unknown", "pve4": "gone"},
        "service_status": {"vm:100": {"state": "started", "node": "pve1"}},
    }
    texts = {"ha/resources.cfg": "vm: 100\n", "ha/rules.cfg": rules, "replication.cfg": jobs}
    texts[ha_services.MANAGER] = json.dumps(manager)
    cluster = as_cluster(observed()).toward(load_config(pillar()).get_layout())
    for node in [*cluster.answered.values()]:
        missing = ha_services.find_missing_replicas(texts, node.name)
        cluster = cluster.with_nodes(node.with_facts(exit={"without_replica": missing}))
    found = status.list_recommendations(cluster, {})
    named = [item["data"]["services"] for item in found if item["code"] == "ha-replica-missing"]
    assert named == [{"vm:100": nodes}] * bool(nodes)


def test_the_guides_cluster_gets_recommendations_and_stays_healthy():
    report, found = recommend()
    assert list(found) == ["link-alone", "arbiter-none", "latency-hidden"] and report["retcode"] == 0
    assert "ping_precision" in found["latency-hidden"]["remedy"]
    assert "ping_precision" not in "".join(render.format_report({"do": "status"} | report))
    assert "`1: {network: public}`" in found["link-alone"]["remedy"]
    assert "corosync:layouts:nominal:links" in found["link-alone"]["remedy"]


def test_a_recommended_second_link_causes_no_warning():
    """Both networks on one card: they fail together."""
    world = observed()
    for name, row in world["nodes"].items():
        row["addresses"] = {"eno1": [f"{PUBLIC[name]}/24"], "eno1.7": [f"{VRACK[name]}/24"]}
    assert "link-alone" not in recommend(world=world)[1]
    given = pillar()
    del given["nodes"]["pve2"]["addresses"]["public"]
    given["layouts"] = {"nominal": given["layouts"]["nominal"]}
    assert "link-alone" not in recommend(given)[1], "a network that one node is not on"


def test_the_lans_of_two_sites_are_no_second_link():
    """Each node has a private address in a subnet of its own: nothing leads from one to the other."""
    given, world = pillar(), observed()
    for number, (name, row) in enumerate(world["nodes"].items(), 1):
        given["nodes"][name]["addresses"]["public"] = lan = f"192.168.{number}.1"
        row["addresses"]["eno1"] = [f"{lan}/24"]
    assert "link-alone" not in recommend(given, world)[1]


@pytest.mark.parametrize(
    ("key", "on"), [("two_node: 1", True), ("auto_tie_breaker: 1", True), ("two_node: 0", False)]
)
def test_one_of_two_that_keeps_quorum_by_itself_needs_no_arbiter(key, on):
    text = conf().replace("quorum {\n", f"quorum {{\n  {key}\n", 1)
    assert ("arbiter-none" not in recommend(world=observed(text=text))[1]) == on
    assert "arbiter-none" not in recommend(pillar(3), observed(3))[1]
    off = text.replace(key, key.replace("1", "0"))
    assert "arbiter-none" in recommend(world=observed(text=off))[1]


@pytest.mark.parametrize("dead", ["quorum", "silent", "link"])
def test_no_recommendation_is_shown_during_an_outage(dead):
    world = observed()
    for row in world["nodes"].values():
        row["package"] = PVE | {"version": "3.1.10-pve1"}
    assert "package-fault" in recommend(world=world)[1]
    if dead == "quorum":
        for row in world["nodes"].values():
            row["quorum"] |= {"quorate": False, "total": 1}
    elif dead == "silent":
        world["silent"] = [world["nodes"].popitem()[0]]
    else:
        for row in world["nodes"].values():
            for links in row["links"].values():
                links[0]["connected"] = False
    report, found = recommend(world=world, past=())
    assert not report["verdict"]["ok"] and found == {}


@pytest.mark.parametrize(
    ("version", "release", "faulty"),
    [
        ("3.1.10-pve2", "trixie", True),
        ("3.1.9-pve2", "trixie", True),
        ("3.1.10-pve3", "trixie", False),
        ("3.2.0-pve1", "trixie", False),
        ("3.1.9-pve1", "bookworm", True),
        ("3.1.10-pve2~bpo12+1", "bookworm", False),
        ("3.1.7-pve1", "bullseye", False),
        ("3.1.7-1+deb12u2", "bookworm-security", False),
        ("3.1.7-1", "trixie", False),
    ],
)
def test_a_known_fault_is_reported_if_the_release_has_a_fixed_package(version, release, faulty):
    world = observed()
    world["nodes"]["pve2"]["package"] = {"version": version, "release": release}
    item = recommend(world=world)[1].get("package-fault")
    assert bool(item) == faulty
    assert not item or (item["data"]["nodes"] == ["pve2"] and "salt pve2 pkg.install" in item["remedy"])


@pytest.mark.parametrize(
    ("past", "due"),
    [
        ([], True),
        ([run(3)], False),
        ([run(3, phase="probe", result="done")], False),
        ([run(3, phase="certificates", result="done"), run(40)], True),
        ([run(3, phase="probe", result="failed"), run(40)], False),
        ([run(3, "nominal")], True),
    ],
    ids=["never", "failover", "probe", "certificates", "failed", "another layout"],
)
def test_ports_of_the_failover_layout_without_a_recent_test_are_named(past, due):
    item = recommend(past=past)[1].get("ports-untested")
    assert bool(item) == due
    assert not item or item["command"] == "salt-run corosync.probe degraded"


def test_a_test_that_failed_is_the_verdict_until_one_passes():
    failed = run(0.25, phase="probe", result="failed")
    failed["phases"][0]["summary"] = "0 public: nothing arrives from pve1 to pve2"
    report = recommend(past=[failed, run(40)])[0]
    verdict = report["verdict"]
    assert (verdict["kind"], verdict["next"]["ok"], report["retcode"]) == ("no-failover", False, 0)
    assert verdict["command"] == "salt-run corosync.probe degraded"
    move = {"network": "vrack", "networks": ["public"]}
    failure = format_message("network-fails/failed", why=failed["phases"][0]["summary"], ago="6 h", **move)
    assert failure in verdict["text"]
    assert failure in recommend(*careful(), past=[failed])[0]["verdict"]["text"], "though its links are up"
    failed["phases"][0]["codes"] = ["port-filtered"]
    forecast = recommend(*careful(), past=[failed])[0]["verdict"]["next"]["text"]
    assert format_message("network-fails/untested", **move) in forecast, "it was repaired since"
    report = recommend(past=[run(0.1, phase="probe", result="done"), failed])[0]
    assert report["verdict"]["kind"] == "healthy"
    assert report["verdict"]["next"]["text"].endswith(
        format_message("network-fails/tested", ago="2 h", **move)
    )


def test_a_link_that_proxmox_wrote_shows_its_latency_once_the_recommendation_is_followed(plain_world):
    world = plain_world(["pve1", "pve2"])
    assert "latency-hidden" in [item["code"] for item in world.run("corosync.status")["findings"]]
    world.pillar["layouts"]["nominal"]["links"][0]["ping_precision"] = 64
    assert world.follow(world.ask_status()["command"])["result"] == "reached"
    report = world.run("corosync.status")
    assert report["verdict"]["kind"] == "healthy"
    assert "latency-hidden" not in [item["code"] for item in report["findings"]]


def test_a_derived_layout_is_rehearsed_if_that_of_the_pillar_cannot_help():
    given = pillar()
    given["layouts"]["degraded"] = {"links": {0: {"network": "vrack"}}, "primary": "public"}
    assert recommend(given, past=())[1]["ports-untested"]["data"]["layout"] == "avoid-vrack-via-public"


def test_the_screen_has_a_line_for_each_recommendation_the_urgent_first():
    world = observed()
    for row in world["nodes"].values():
        row["package"] = PVE | {"version": "3.1.10-pve1"}
    report, found = recommend(world=world, past=())
    width = 2 * render.WIDTH if golden.OTHER else render.WIDTH  # only the real words must fit a line
    lines = render.format_report({"do": "status"} | report, width)
    tips = lines[next(n for n, line in enumerate(lines) if line.startswith("TIP")) :]
    assert all(line.startswith("TIP ") for line in tips) and len(tips) == 4
    assert len(found.keys() - {"latency-hidden"}) == 4
    untested = format_message("ports-untested", layout="degraded")
    assert tips[0] == f"TIP {untested}: salt-run corosync.probe degraded"
    _text, add_link = format_finding("link-alone", "", {"layout": "nominal", "network": "public", "link": 1})
    assert tips[1] == f"TIP {add_link}"
    assert "`1: {network: public}`" in add_link and "corosync:layouts:nominal:links" in add_link


@pytest.mark.parametrize(
    ("key", "value", "seen"),
    [
        ("latency_us", 5000, None),
        ("latency_us", 7200, {"latency_ms": 7.2}),
        ("latency_us", None, None),
        ("down_count", 10, None),
        ("down_count", 14, {"downs": 14}),
    ],
)
def test_a_link_that_is_up_and_bad_is_named_with_its_numbers(key, value, seen):
    world = observed()
    world["nodes"]["pve1"]["links"]["pve2"][0][key] = value
    item = recommend(world=world)[1].get("link-bad")
    same = {"link": 0, "network": "vrack", "nodes": ["pve1", "pve2"]}
    assert (item and item["data"]) == (seen and same | seen)
    world["nodes"]["pve1"]["links"]["pve2"][0]["connected"] = False
    assert "link-bad" not in recommend(world=world)[1], "one that is down has a finding of its own"
