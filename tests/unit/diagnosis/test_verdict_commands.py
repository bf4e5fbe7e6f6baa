"""diagnosis.verdict: its command is one that a run would carry out; plans and runs name it too."""

import itertools
import shlex

import pytest
from pve_corosync import commands, render
from pve_corosync.cluster.layouts.active_layout import rebase_layouts
from pve_corosync.cluster.topology import Topology
from pve_corosync.commands import Console
from pve_corosync.diagnosis import verdict
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.rules import all_rules
from pve_corosync.run.apply import apply
from pve_corosync.run.plan_report import describe_plan
from pve_corosync.run.planning import plan_request

from tests.support.builders.clusters import as_cluster, plan_to
from tests.support.builders.verdicts import THREE, all_layouts, judge, sim
from tests.support.simulator import simulated_cluster
from tests.support.simulator.simulated_cluster import pillar

pytestmark = pytest.mark.usefixtures("golden_verdicts")


LINKS = ({0: "vrack"}, {0: "public"}, {0: "public", 1: "vrack"}, {0: "vrack", 2: "public"})
DEAD = [set(), {"vrack"}, {"public"}, {("vrack", "pve1", "pve2")}, {("vrack", "pve1", "pve3"), "public"}]


@pytest.mark.parametrize("links, dead, silent", itertools.product(LINKS, DEAD, ((), ("pve3",))))
def test_the_command_of_a_verdict_is_one_that_a_run_accepts(links, dead, silent):
    """No quorum without a command, and no command that the plan refuses or that ends where it began."""
    world = sim(links, THREE, dead=dead, silent=silent)
    observed, known = world.observed(), all_layouts(THREE)
    findings = all_rules.check(as_cluster(observed, known["nominal"]))
    verdict = judge(world, THREE, findings=findings)
    lost = not all(row["quorum"]["quorate"] for row in observed["nodes"].values())
    assert verdict["ok"] is False or not lost
    assert all(ord(letter) < 128 for letter in verdict["text"]) and "None" not in verdict["text"]
    if not lost or not verdict["command"].startswith(("salt-run corosync.fail", "salt-run corosync.restart")):
        return
    _, function, *words = shlex.split(verdict["command"])
    given = dict(word.split("=") for word in words if "=" in word)
    known_as = {"corosync.failover": commands.FAILOVER, "corosync.failback": "nominal"}
    name = words[0] if words and "=" not in words[0] else known_as[function]
    known = rebase_layouts(known, as_cluster(observed))
    made = plan_to(known[name], observed, skip=list(filter(None, [given.get("skip")])))
    moves_names = any(item["code"] == "name-not-primary" for item in made.findings)
    assert (made.steps or moves_names) and not errors(made.findings)


def test_a_command_works_where_it_is_read():
    verdict = judge(sim(dead={"vrack"}), on_node=Console())
    assert verdict["command"] == "salt-call --local corosync.failover degraded"
    assert verdict["also"] == [
        format_message("failover/master"),
        "  salt-run corosync.failover",
    ]
    verdict = judge(sim({0: "public", 1: "vrack"}), on_node=Console())
    assert verdict["command"] == "salt-call --local corosync.failback"


def planned(request, seen):
    return describe_plan(request, plan_request(request, seen), seen)


def test_a_plan_that_does_not_help_fails_and_names_one_that_does():
    seen = as_cluster(sim(dead={"vrack"}).observed())
    request = build_request(load_config(pillar()))
    report = verdict.attach(planned(request, seen), request, seen)
    assert (report["retcode"], report["result"]) == (1, "refused")
    assert report["verdict"]["command"] == "salt-run corosync.failover"
    lines = render.format_report({"do": "plan"} | report)
    assert report["verdict"]["text"].startswith(lines[0]) and "nothing to do" not in "\n".join(lines)
    request = build_request(load_config(pillar()), "degraded")
    report = verdict.attach(planned(request, seen), request, seen)
    assert report["retcode"] == 0 and "verdict" not in report
    assert report["next"] == [format_message("next-do-it", command="salt-run corosync.failover")]


def test_a_run_to_a_layout_that_cannot_help_is_short_and_names_the_failover():
    request = build_request(load_config(pillar()))
    world = simulated_cluster.SimulatedCluster(request, sim(dead={"vrack"}))
    report = apply(request, world, jid="1")
    assert report["retcode"] == 1 and world.clock < 5
    assert report["verdict"]["command"] == "salt-run corosync.failover"
    assert report["verdict"]["text"].startswith(render.format_report({"do": "apply"} | report)[0])


def test_skipped_nodes_and_forced_codes_stay_in_the_headline():
    world = sim(nodes=THREE, silent=("pve3",))
    request = build_request(load_config(pillar(THREE)), "degraded", skip=["pve3"], force=["clock-skew"])
    lines = render.format_report({"do": "plan"} | planned(request, as_cluster(world.observed())))
    assert lines[0].startswith("prod, layout degraded, WITHOUT pve3, forced clock-skew: ")


def test_a_pair_with_two_links_down_on_one_network_counts_once():
    dead = {("vrack", "pve1", "pve3"), ("vrack", "pve2", "pve3")}
    world = sim({0: "vrack", 1: "public", 2: "vrack"}, THREE, dead=dead)
    topology = Topology(as_cluster(world.observed(), all_layouts(THREE)["nominal"]))
    assert topology.dead() == {"vrack": [("pve1", "pve3"), ("pve2", "pve3")]}
