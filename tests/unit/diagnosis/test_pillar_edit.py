"""A link that is added, removed or moved in the pillar: what status and plan say, and their command."""

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run.link_change import change_links

from tests.support.simulator.simulated_cluster import SimulatedCluster
from tests.support.simulator.simulation import address

pytestmark = pytest.mark.slow

NODES = ["pve1", "pve2", "pve3"]
ONE = {0: "vrack"}
BOTH = {0: "vrack", 1: "public"}
APPLY = "salt-run corosync.apply"


@pytest.fixture
def edited(plain_world):
    def build(running, wanted, **more):
        world = plain_world(NODES, running, **more)
        for number, name in enumerate(NODES, 1):
            world.pillar["nodes"][name]["addresses"]["third"] = address("third", number)
        world.pillar["layouts"]["nominal"]["links"] = {
            n: {"network": network} for n, network in wanted.items()
        }
        return world

    return build


@pytest.fixture
def failed_over(edited):
    """A world after a planned failover."""
    world = edited(ONE, ONE)
    assert world.run("corosync.failover", "degraded")["retcode"] == 0
    return world


@pytest.mark.parametrize(
    ("running", "wanted", "change"),
    [
        (ONE, BOTH, format_message("edit/add", link=1, new="public")),
        (BOTH, ONE, format_message("edit/remove", link=1, old="public")),
        (BOTH, {0: "vrack", 1: "third"}, format_message("edit/move", link=1, old="public", new="third")),
    ],
)
def test_status_and_plan_name_the_edit_and_apply_ends_it(edited, running, wanted, change):
    world = edited(running, wanted)
    verdict = world.ask_status()
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("pillar-changed", False, APPLY)
    assert change in verdict["text"]
    planned = world.run("corosync.plan")
    assert planned["next"] == [format_message("next-do-it", command=f"{APPLY} nominal")]
    world.follow(verdict["command"])
    assert world.ask_status()["kind"] == "healthy"


@pytest.mark.parametrize("is_listed", [True, False])
def test_status_says_how_to_keep_a_link_that_another_tool_has_added(edited, is_listed):
    world = edited({0: "vrack", 1: "third"}, ONE)
    nodes = world.pillar["nodes"].values()
    removed = [] if is_listed else [node["addresses"].pop("third") for node in nodes]
    (note,) = world.ask_status()["also"]
    key = "edit/keep" if is_listed else "edit/keep-unlisted"
    assert note == format_message(key, layout="nominal", link=1, old="third")

    for node, own in zip(nodes, removed):
        node["addresses"]["third"] = own
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "third"}

    assert world.ask_status()["kind"] == "healthy"


def test_apply_has_the_short_screen(edited):
    world = edited(ONE, BOTH)
    backend = SimulatedCluster(build_request(load_config(world.pillar)), world.sim)
    written = []
    report = change_links(backend.request, backend, ProgressScreen(written.append, backend.elapsed))
    assert (report["result"], report["verdict"]["kind"]) == ("reached", "healthy")
    lines = "".join(written).splitlines() + render.format_report(report | {"do": "apply"})
    assert "links to nominal: " in lines[0] and len(lines) <= 15, lines
    assert lines[-1].split()[0] == "pve3"


def test_a_link_that_is_down_and_was_removed_need_not_be_repaired(edited):
    world = edited(BOTH, ONE, dead={"public"})
    assert world.ask_status()["command"] == APPLY
    world.follow(APPLY)
    assert world.ask_status()["kind"] == "healthy"


def test_an_outage_comes_before_an_edit(edited):
    world = edited(ONE, BOTH, dead={"vrack"})
    assert world.ask_status()["kind"] == "no-quorum"


def test_a_failback_is_still_a_failback_after_an_edit(failed_over):
    world = failed_over
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "third"}
    assert world.ask_status()["command"] == "salt-run corosync.failback"


def test_an_edit_of_the_failover_layout_keeps_the_cluster_there(failed_over):
    world = failed_over
    world.pillar["layouts"]["degraded"]["links"][2] = {"network": "third"}
    assert world.ask_status()["command"] == f"{APPLY} degraded"


@pytest.mark.parametrize(
    ("options", "dead", "traffic"),
    [
        ({}, set(), [(0, "vrack")]),
        ({1: {"knet_link_priority": "10"}}, set(), [(1, "public")]),
        ({}, {"vrack"}, [(1, "public")]),
        ({}, {("vrack", "pve1", "pve2")}, [(0, "vrack"), (1, "public")]),
    ],
)
def test_status_marks_the_link_with_the_traffic(edited, options, dead, traffic):
    world = edited(BOTH, BOTH, dead=dead)
    for daemon in world.sim.daemons.values():
        daemon.options = options
    report = world.run("corosync.status")
    assert [(row["link"], row["network"]) for row in report["traffic"]] == traffic
    links = [format_message("traffic/link", link=link, network=network) for link, network in traffic]
    assert format_message("traffic", links=links) in render.format_report(report | {"do": "status"})
