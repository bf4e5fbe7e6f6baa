"""Would each daemon start with the file that lies there, and come to the same cluster?"""

import pytest
from pve_corosync.diagnosis import status
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.rules import all_rules

from tests.support.builders import reported
from tests.support.builders.clusters import as_cluster, plan_to
from tests.support.builders.rules_world import (
    PUBLIC,
    VRACK,
    conf,
    facts,
    file_facts,
    layout,
    observed,
    pillar,
    rewrite,
)

ELSEWHERE = {"pve1": "203.0.113.1", "pve2": "203.0.113.2", "pve3": "203.0.113.3"}


def links(*networks, nodes=2):
    names = sorted(VRACK)[:nodes]
    return {
        number: {"addresses": {name: network[name] for name in names}, "options": {}}
        for number, network in enumerate(networks)
    }


def list_reasons(world, goal=None):
    """``{nodes: reason}`` of the findings."""
    found = all_rules.check(as_cluster(world, goal or layout(nodes=len(world["nodes"]))))
    rows = [item for item in found if item["code"] == "next-start"]
    assert all(item["severity"] == "warning" for item in rows)
    return {", ".join(item["data"]["nodes"]): item["data"]["reason"] for item in rows}


def test_an_address_that_was_replaced_in_place_is_reported():
    """The reload was refused, and both daemons run the old file."""
    world = rewrite(observed(), conf(links=links(ELSEWHERE), version=6))
    assert list_reasons(world) == {"pve1, pve2": "no-link"}
    seen = status.build_status("prod", parse_pillar(pillar()), as_cluster(world), [])
    assert (seen["retcode"], seen["verdict"]["kind"]) == (1, "next-start")
    why = format_message("start-no-link")
    assert seen["verdict"]["text"] == format_message("next", cluster="prod", nodes=["pve1", "pve2"], why=why)
    assert seen["verdict"]["command"] == "salt-run corosync.apply"
    made = plan_to(layout(), world)
    assert made.complete and len(made.steps) == 1
    assert VRACK["pve1"] in made.steps[0].conf and ELSEWHERE["pve1"] not in made.steps[0].conf


def test_a_cluster_on_another_layout_stays_there():
    both = links(PUBLIC, VRACK)
    both[1]["options"] = {"knet_link_priority": "10"}
    world = rewrite(observed(text=conf(links=both)), conf(links=links(ELSEWHERE), version=6))
    verdict = status.build_status("prod", parse_pillar(pillar()), as_cluster(world), [])["verdict"]
    assert (verdict["kind"], verdict["command"]) == ("next-start", "salt-run corosync.apply degraded")


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (None, "no-file"),
        ("", "no-file"),
        ("totem {\n", "unparsable"),
        (conf(nodes=3, version=4), "old"),
        (conf(links=links(PUBLIC, nodes=3), nodes=3, version=6), "no-link"),
        (conf(nodes=3, version=6).replace("nodeid: 2", "nodeid: 7"), "nodeid"),
    ],
    ids=["missing", "empty", "half", "older", "other links", "other id"],
)
def test_a_differing_file_on_one_node_is_reported(text, why):
    world = observed(3)
    world["nodes"]["pve2"]["local"] = None if text is None else file_facts(text)
    assert list_reasons(world) == {"pve2": why}
    assert status.build_status("prod", parse_pillar(pillar(3)), as_cluster(world), [])["retcode"] == 1


def test_the_error_of_corosync_on_the_file_is_reported():
    """``corosync -t`` knows more than any rule: a typing error in a timer, a key that it cannot read."""
    world = rewrite(observed(), conf(version=6))
    world["nodes"]["pve1"]["refused"] = "parse error in config: No interfaces defined"
    assert list_reasons(world) == {"pve1": "refused"}


@pytest.mark.parametrize(
    "text",
    [conf(version=6), conf(links=links(VRACK, PUBLIC), version=6), conf(nodes=3, version=6)],
    ids=["a higher version", "one more link", "one more node"],
)
def test_files_with_which_all_nodes_meet_again_are_accepted(text):
    assert list_reasons(rewrite(observed(), text)) == {}


def test_a_link_that_is_down_connects_no_nodes_after_the_boot():
    """Link 0 was replaced, link 1 stayed, and that one is cut."""
    world = observed(text=conf(links=links(VRACK, PUBLIC)))
    rewrite(world, conf(links=links(ELSEWHERE, PUBLIC), version=6))
    assert list_reasons(world) == {"pve1, pve2": "fewer-links"}
    reported.cut(world, 1)
    assert list_reasons(world) == {"pve1, pve2": "no-link"}


def test_one_node_is_a_cluster_by_itself():
    world = {"nodes": {"pve1": facts("pve1", 1)}, "silent": []}
    assert list_reasons(rewrite(world, conf(links=links(ELSEWHERE, nodes=1), nodes=1, version=6))) == {}


def test_an_isolated_node_loses_no_peer_at_its_boot():
    world = reported.cut(observed())
    assert list_reasons(rewrite(world, conf(links=links(ELSEWHERE), version=6))) == {}


def open_links(encrypts=True):
    """The links are open, and an upgrade has brought a corosync that demands encryption."""
    world = observed(text=conf(totem={"secauth": "off"}))
    for row in world["nodes"].values():
        row["corosync"] |= {"version": "3.2.0", "encrypts": encrypts}
    return world


def test_a_corosync_that_demands_encryption_is_reported():
    """What runs is the one before the upgrade; a reload and a restart are refused (totem_get_crypto)."""
    assert list_reasons(open_links()) == {"pve1, pve2": "encryption"}
    found = status.build_status("prod", parse_pillar(pillar()), as_cluster(open_links()), [])
    assert (found["retcode"], found["verdict"]["kind"]) == (1, "next-start")
    assert "secauth: on" in found["verdict"]["also"][0]
    assert list_reasons(open_links(encrypts=False)) == {}, "one that is built to allow it"


def test_without_quorum_unencrypted_links_stop_only_a_failover_to_a_public_network():
    """The daemons that run take the reload; it can be cured by day."""
    made = plan_to(layout("degraded"), reported.cut(open_links()))
    found = [(item["severity"], *item["data"]) for item in made.findings if item["code"] == "crypto-off"]
    assert not made.steps and found == [("error", "networks"), ("warning", "places", "nodes")]
    assert plan_to(layout("degraded"), reported.cut(open_links()), force=["crypto-off"]).steps
    assert plan_to(layout("degraded"), open_links()).steps == []
    assert plan_to(layout("degraded"), open_links(), force=["crypto-off"]).steps
    made = plan_to(layout("degraded"), reported.cut(open_links()), strategy="restart", force=["crypto-off"])
    assert made.steps == [], "nothing would come back"


@pytest.mark.parametrize(
    "line",
    ["  token: 300\n  version: 2", "  version: 2\n}\n\nsystem {\n  priority: high"],
    ids=["token", "priority"],
)
def test_a_setting_that_the_cluster_already_runs_stops_no_failover(line):
    """The layout has more links than the one that runs; the fault is the same."""
    world = reported.cut(rewrite(observed(), conf().replace("  version: 2", line, 1)))
    made = plan_to(layout("degraded"), world)
    assert errors(made.findings) == [] and made.steps and made.complete
    assert "next-start" in [item["code"] for item in made.findings]
