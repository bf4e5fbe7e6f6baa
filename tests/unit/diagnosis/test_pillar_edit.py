"""A link that is added, removed or moved in the pillar: what status and plan say, and their command."""

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run import checks, failover
from pve_corosync.run.link_change import change_links

from tests.support.random_outages import Site, play
from tests.support.simulated_cluster import SimulatedCluster
from tests.support.simulation import address

NODES = ["pve1", "pve2", "pve3"]
ONE = {0: "vrack"}
BOTH = {0: "vrack", 1: "public"}
APPLY = "salt-run corosync.apply"


def edited(running, wanted, **more):
    site = Site(NODES, running, **more)
    for number, name in enumerate(NODES, 1):
        site.pillar["nodes"][name]["addresses"]["third"] = address("third", number)
    site.pillar["layouts"]["nominal"]["links"] = {n: {"network": network} for n, network in wanted.items()}
    return site


def failed_over():
    """A site after a planned failover, and the cluster that its nodes report."""
    site = edited(ONE, ONE)
    backend = SimulatedCluster(build_request(load_config(site.pillar), "degraded"), site.sim)
    failover.run_failover(backend.request, backend, ProgressScreen(lambda text: None, backend.elapsed), "")
    return site, backend.gather()[0]


@pytest.mark.parametrize(
    ("running", "wanted", "change"),
    [
        (ONE, BOTH, format_message("edit/add", link=1, new="public")),
        (BOTH, ONE, format_message("edit/remove", link=1, old="public")),
        (BOTH, {0: "vrack", 1: "third"}, format_message("edit/move", link=1, old="public", new="third")),
    ],
)
def test_status_and_plan_name_the_edit_and_apply_ends_it(running, wanted, change):
    site = edited(running, wanted)
    verdict = site.verdict()
    assert (verdict["kind"], verdict["ok"], verdict["command"]) == ("pillar-changed", False, APPLY)
    assert change in verdict["text"]
    request = build_request(load_config(site.pillar))
    planned = checks.report_plan(request, SimulatedCluster(request, site.sim))
    assert planned["next"] == [format_message("next-do-it", command=f"{APPLY} nominal")]
    play(site, verdict["command"])
    assert site.verdict()["kind"] == "healthy"


def test_apply_has_the_short_screen():
    site = edited(ONE, BOTH)
    backend = SimulatedCluster(build_request(load_config(site.pillar)), site.sim)
    written = []
    report = change_links(backend.request, backend, ProgressScreen(written.append, backend.elapsed))
    assert (report["result"], report["verdict"]["kind"]) == ("reached", "healthy")
    lines = "".join(written).splitlines() + render.format_report(report | {"do": "apply"})
    assert "links to nominal: " in lines[0] and len(lines) <= 15, lines
    assert lines[-1].split()[0] == "pve3"


def test_a_link_that_is_down_and_was_removed_need_not_be_repaired():
    site = edited(BOTH, ONE, dead={"public"})
    assert site.verdict()["command"] == APPLY
    play(site, APPLY)
    assert site.verdict()["kind"] == "healthy"


def test_an_outage_comes_before_an_edit():
    site = edited(ONE, BOTH, dead={"vrack"})
    assert site.verdict()["kind"] == "no-quorum"


def test_a_failback_is_still_a_failback_after_an_edit():
    site, observed = failed_over()
    site.pillar["layouts"]["nominal"]["links"][1] = {"network": "third"}
    assert site.verdict(observed)["command"] == "salt-run corosync.failback"


def test_an_edit_of_the_failover_layout_keeps_the_cluster_there():
    site, observed = failed_over()
    site.pillar["layouts"]["degraded"]["links"][2] = {"network": "third"}
    assert site.verdict(observed)["command"] == f"{APPLY} degraded"


@pytest.mark.parametrize(
    ("options", "dead", "traffic"),
    [
        ({}, set(), [(0, "vrack")]),
        ({1: {"knet_link_priority": "10"}}, set(), [(1, "public")]),
        ({}, {"vrack"}, [(1, "public")]),
        ({}, {("vrack", "pve1", "pve2")}, [(0, "vrack"), (1, "public")]),
    ],
)
def test_status_marks_the_link_with_the_traffic(options, dead, traffic):
    site = edited(BOTH, BOTH, dead=dead)
    for daemon in site.sim.daemons.values():
        daemon.options = options
    report = site.status()
    assert [(row["link"], row["network"]) for row in report["traffic"]] == traffic
    links = [format_message("traffic/link", link=link, network=network) for link, network in traffic]
    assert format_message("traffic", links=links) in render.format_report(report | {"do": "status"})
