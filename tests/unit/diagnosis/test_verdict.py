"""diagnosis.verdict: a cluster with quorum, its links, its layout, HA and its pillar."""

from dataclasses import replace

import pytest
from pve_corosync import timespec
from pve_corosync.diagnosis import verdict
from pve_corosync.messages import format_message

from tests.support.builders.clusters import as_cluster
from tests.support.builders.plain_findings import finding
from tests.support.builders.verdicts import AT, TWO, all_layouts, judge, run, sim

pytestmark = pytest.mark.usefixtures("golden_verdicts")


def test_a_healthy_cluster_is_reported_as_healthy():
    verdict = judge(sim())
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("healthy", True, "")


def test_a_link_that_is_down_with_quorum_is_an_alarm():
    verdict = judge(sim({0: "vrack", 1: "public"}, dead={"public"}))
    assert (verdict["kind"], verdict["ok"]) == ("dead-link", False)
    assert format_message("dead-link/risk") in verdict["text"] and verdict["command"] == ""
    verdict = judge(sim({0: "public", 1: "vrack"}, dead={"vrack"}), past=[run("degraded", "reached", 2)])
    assert verdict["command"] == "salt-run corosync.failback"
    since = format_message("since", time=timespec.format_short(AT - 7260, AT))
    assert (
        format_message("place", layout="degraded", since=since) in verdict["text"]
        and "vrack" in verdict["text"]
    )


def test_a_primary_network_that_is_down_needs_a_failover():
    both = {"nominal": {"links": {0: {"network": "vrack"}, 1: {"network": "public"}}, "primary": "vrack"}}
    verdict = judge(sim({0: "vrack", 1: "public"}, dead={"vrack"}), more_layouts=both)
    assert verdict["kind"] == "dead-link"
    assert verdict["also"] == [format_message("dead-link/repair", networks=["vrack"], links=["vrack"])]
    assert verdict["command"] == "salt-run corosync.failover"


def test_a_cluster_on_another_layout_than_the_pillars_is_reported():
    verdict = judge(sim({0: "public", 1: "vrack"}), past=[run("degraded", "reached", 2)])
    assert (verdict["kind"], verdict["ok"]) == ("away", True)
    assert verdict["command"] == "salt-run corosync.failback" and "corosync.probe" not in verdict["text"]


def test_no_failback_is_guessed_for_links_that_no_failover_has_left():
    verdict = judge(sim({0: "public"}))
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("wrong", False, "")
    assert verdict["also"][1] == "  salt-run corosync.plan"


@pytest.mark.parametrize(
    ("seconds", "words"), [(59.4, "59 s"), (40 * 60 + 5, "40 min"), (7300, "2 h"), (400000, "4 days")]
)
def test_a_failover_is_shown_with_the_time_since_its_network_is_up_again(seconds, words):
    seen = sim({0: "public", 1: "vrack"}).observed()
    for name, peer in (TWO, TWO[::-1]):
        seen["nodes"][name]["alive_for"] = {peer: {0: 3.0, 1: seconds + (name == "pve2")}}
    text = judge(None, observed=seen)["text"]
    assert format_message("away/time", time=words) in text
    seen["nodes"]["pve2"]["alive_for"] = {}
    assert words not in judge(None, observed=seen)["text"], "one node cannot tell"


def test_released_ha_is_not_forgotten():
    observed = sim().observed()
    observed["nodes"]["pve1"]["ha"] = {"armed": False, "disarm": {"mode": "freeze"}}
    verdict = judge(None, observed=observed)
    assert (verdict["kind"], verdict["ok"]) == ("ha-released", False)
    assert verdict["command"] == "salt pve1.site.example ha_manager.arm"
    observed["nodes"]["pve2"]["busy"] = {"txn": "7", "since": AT, "by": ""}
    assert judge(None, observed=observed)["kind"] == "busy"
    verdict = judge(sim(), past=[run("nominal", "failed", codes=["ha-not-in-service"])])
    assert verdict["command"] == "salt pve1.site.example ha_manager.status"


def test_a_qdevice_without_a_vote_is_reported():
    observed = sim().observed()
    for row in observed["nodes"].values():
        row["quorum"] |= {"expected": 3, "total": 2}
    item = finding("qdevice", "a quorum device votes too")
    verdict = judge(None, observed=observed, findings=[item])
    assert (verdict["kind"], verdict["ok"]) == ("qdevice", False)
    assert verdict["text"] == format_message("arbiter", cluster="prod", votes="2 of 3 votes", host="")
    assert verdict["command"] == "salt pve1.site.example cmd.run 'corosync-qdevice-tool -s'"
    observed["nodes"]["pve2"]["quorum"]["qdevice_votes"] = None
    verdict = judge(None, observed=observed, findings=[item])
    assert verdict["text"] == format_message(
        "arbiter/idle", cluster="prod", votes="2 of 3 votes", nodes=["pve2"]
    )
    assert verdict["command"] == "salt pve2.site.example service.start corosync-qdevice"


def test_other_code_and_other_errors_are_reported():
    item = finding("node-other-name", "the keys differ", remedy="copy the key")
    verdict = judge(sim(), findings=[item])
    assert (verdict["kind"], verdict["command"], verdict["also"]) == ("wrong", "", ["copy the key"]), (
        "no command"
    )
    item = finding("node-other-name", "the keys differ", command="salt pve1.site.example corosync.facts")
    assert judge(sim(), findings=[item])["command"] == "salt pve1.site.example corosync.facts"


def test_a_broken_pillar_does_not_hide_the_quorum():
    item = finding("network-unknown", "no such network", remedy="correct it")
    judgment = verdict.of_pillar("prod", [{"node": "pve1", "answers": True, "quorate": False}], [item, item])
    why = format_message("more", text=item["text"], count=1)
    assert judgment["text"] == format_message(
        "pillar", cluster="prod", quorum=format_message("quorum/none"), why=why
    )


def test_a_token_that_was_not_applied_yet_has_a_code_of_its_own():
    world, layouts = sim(), all_layouts(TWO)
    wanted = {name: replace(layout, totem={"token": "5000"}) for name, layout in layouts.items()}
    judgment = verdict.verdict(as_cluster(world.observed()), wanted, "nominal")
    assert (judgment["kind"], judgment["ok"]) == ("pillar-changed", False)
    assert judgment["command"] == "salt-run corosync.apply"
