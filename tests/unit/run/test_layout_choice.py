"""``corosync.failover`` without a layout ends the outage in one run; a layout that is named is kept."""

import itertools

import pytest
from pve_corosync import render
from pve_corosync.api import exit_codes
from pve_corosync.history import journal
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import BEST_FAILOVER, build_request
from pve_corosync.run.forecast import preview_failover
from pve_corosync.run.layout_choice import choose_layout, choose_next_layout
from pve_corosync.run.survey import complete_facts

from tests.support.simulator.network_designs import DESIGNS, Design, build_site

pytestmark = pytest.mark.slow

PLAIN = "salt-run corosync.failover"
STEP = "corosync.step"
#: the guide's cluster, with migration on a third network.
THIRD = Design(("private",), "private", "bulk", unused=("public",))
#: a link on a VLAN of the LAN's bridge, and two networks that Ceph uses.
VLAN = Design(("ring0",), "lan", unused=("bulk", "cable"))


def is_working(site):
    return site.has_quorum() and site.sim.dead.isdisjoint(site.traffic().values())


def use_substitute(site, network):
    links = {0: {"network": network}, 1: {"network": "private"}}
    site.pillar["layouts"]["degraded"] = {"links": links, "primary": network}


def list_codes(report):
    return [item["code"] for item in report["findings"]]


def list_outages(design):
    """One or two networks, or those of all links, as long as another network is left."""
    pairs = itertools.combinations(design.networks, 2)
    return sorted({down for down in (*design.failures, *pairs) if len(down) < len(design.networks)})


@pytest.mark.parametrize(
    ("design", "down"),
    [
        pytest.param(design, down, id=f"{name}: {'+'.join(down)}")
        for name, design in {"third": THIRD, "vlan": VLAN, "recommended": DESIGNS["recommended"]}.items()
        for down in list_outages(design)
    ],
)
def test_one_run_ends_the_outage_and_a_second_changes_nothing(design, down):
    with build_site(design, count=2) as site:
        site.sim.dead = set(down)
        was_working = is_working(site)
        if was_working and "degraded" not in site.pillar["layouts"]:
            report = site.type(PLAIN)
            assert report["retcode"] == exit_codes.USAGE and "avoid-ring0" in report["findings"][0]["remedy"]
            return
        report = site.type(PLAIN)
        assert is_working(site) and (was_working or report["retcode"] == 0), report
        assert site.count_publications() <= len(site.nodes), "the names move once at most"
        state = site.state()
        again = site.type(PLAIN)
        assert site.state() == state and (was_working or again["result"] == "already"), again


def test_after_the_loss_of_both_rings_the_first_line_names_the_layout_and_the_reason(capsys):
    with build_site(DESIGNS["recommended"]) as site:
        site.sim.dead = {"ring0", "ring1"}
        named = site.status()["verdict"]["command"].split()[-1]
        request = build_request(load_config(site.pillar), BEST_FAILOVER)
        preview = preview_failover(request, site.backend)
        assert (preview["result"], preview["layout"], site.list_calls(STEP)) == ("test", named, [])
        assert named in render.format_report({"do": "failover"} | preview)[0]
        capsys.readouterr()
        report = site.type(PLAIN)
        assert report["layout"] == named == "avoid-ring0+ring1-via-lan"
        assert report["choice"] == preview["choice"] and "ring0 and ring1" in report["choice"]
        assert named in capsys.readouterr().err.splitlines()[0]


@pytest.mark.parametrize("down", [(), ("private",)])
def test_degraded_is_taken_where_it_works(down):
    with build_site(DESIGNS["guide"]) as site:
        site.sim.dead = set(down)
        report = site.type(PLAIN)
        assert (report["result"], report["layout"]) == ("reached", "degraded") and "choice" not in report


def test_a_pillar_without_degraded_fails_over_only_in_an_outage():
    with build_site(DESIGNS["guide"], pillar="bare") as site:
        assert site.type(PLAIN)["retcode"] == exit_codes.USAGE
        site.sim.dead = {"private"}
        assert site.type(PLAIN)["layout"] == "avoid-private-via-public" and is_working(site)


@pytest.mark.parametrize("silent", [["pve3"], ["pve1", "pve2", "pve3"]])
def test_nodes_that_do_not_answer_are_no_proof_that_no_failover_is_needed(silent):
    with build_site(DESIGNS["recommended"]) as site:
        for name in silent:
            site.sim.harm(name, "it is off")
        report = site.type(PLAIN)
        assert (report["result"], site.list_calls(STEP)) == ("refused", [])
        assert "node-silent" in list_codes(report)


def test_nodes_without_any_link_need_a_failover_while_they_still_report_quorum():
    with build_site(DESIGNS["recommended"]) as site:
        before = site.backend.gather()[0]
        site.sim.dead = {"ring0", "ring1"}
        observed = site.backend.gather()[0]
        stale = [node.with_facts(quorum=before.node(name).quorum) for name, node in observed.answered.items()]
        request = build_request(load_config(site.pillar), BEST_FAILOVER)
        assert choose_layout(request, observed.with_nodes(*stale)).layout == "avoid-ring0+ring1-via-lan"


def test_pings_that_came_with_the_facts_spare_the_call_before_quorum():
    with build_site(DESIGNS["guide"]) as site:
        site.sim.dead = {"private"}
        public = {name: row["addresses"]["public"] for name, row in site.pillar["nodes"].items()}
        report_facts = site.backend.report_facts

        def report_with_pings(name):
            return report_facts(name) | {"pings": {at: True for peer, at in public.items() if peer != name}}

        site.backend.report_facts = report_with_pings
        site.type(PLAIN)
        assert site.world.called[:3] == ["corosync.facts", "corosync.stage", "corosync.step"]


def test_a_substitute_that_is_down_is_passed_over_or_refused_before_any_step():
    with build_site(Design(("private",), "private", unused=("lan", "public"))) as site:
        substitute = site.pillar["layouts"]["degraded"]["primary"]
        site.sim.dead = {"private", substitute}
        refused = site.type(f"{PLAIN} degraded")
        assert (refused["result"], refused["layout"], site.list_calls(STEP)) == ("refused", "degraded", [])
        report = site.type(PLAIN)
        assert is_working(site) and refused["verdict"]["command"] == f"{PLAIN} {report['layout']}"
        assert all(substitute not in call["step"]["links"].values() for _, call in site.list_calls(STEP))


def test_a_named_layout_is_kept_and_its_verdict_names_the_next_command():
    with build_site(THIRD) as site:
        use_substitute(site, "public")
        site.sim.dead = {"private", "bulk"}
        site.backend.ran["pve1"] = {"failed": {"100-0": "no route to host"}}
        report = site.type(f"{PLAIN} degraded")
        assert (report["layout"], report["failed"]) == ("degraded", "replication")
        assert site.traffic()["migration"] == "bulk"
        assert f"  {report['again']}" not in render.format_report({"do": "failover"} | report)
        site.backend.ran.clear()
        assert site.type(report["verdict"]["command"])["retcode"] == 0 and is_working(site)


@pytest.mark.parametrize("substitute", ["public", "bulk"], ids=["migration's network", "the substitute"])
def test_a_network_that_fails_during_the_run_is_left_by_the_same_run(substitute):
    with build_site(THIRD) as site:
        use_substitute(site, substitute)
        site.sim.dead = {"private"}
        site.backend.cuts[2] = "bulk"
        report = site.type(PLAIN)
        assert (report["result"], report["layout"]) == ("reached", "avoid-bulk+private-via-public")
        assert is_working(site) and site.count_publications() == len(site.nodes)
        past = journal.summarize_run(site.read_journal(), has_ended=True)
        assert (past["result"], past["layout"]) == ("reached", report["layout"])


@pytest.mark.parametrize(
    ("faults", "advised", "is_taken"),
    [
        ({}, "failover", True),
        ({"pve3": "it is off"}, "skip=pve3", False),
        (dict.fromkeys(("pve1", "pve2", "pve3"), "corosync is stopped"), "restart", False),
    ],
    ids=["no price", "a node is off", "no daemon runs"],
)
def test_a_run_takes_no_second_layout_that_needs_skip_or_a_restart(faults, advised, is_taken):
    """Both are the operator's call."""
    with build_site(THIRD) as site:
        site.sim.dead = {"private"}
        for name, fault in faults.items():
            site.sim.harm(name, fault)
        assert advised in site.status()["verdict"]["command"]
        request = build_request(load_config(site.pillar), "avoid-bulk")
        observed = complete_facts(request, site.backend, site.backend.gather()[0])
        assert bool(choose_next_layout(request, observed, has_failed=True)) == is_taken


@pytest.mark.parametrize("step", [2, 3])
def test_the_same_command_resumes_a_run_that_stopped(step):
    with build_site(Design(("ring0", "ring1"), "lan")) as site:
        site.sim.dead = {"ring0", "ring1"}
        site.backend.fails["pve1", step] = "disk full"
        site.type(PLAIN)
        site.backend.fails.clear()
        report = site.type(PLAIN)
        assert (report["retcode"], report["layout"]) == (0, "avoid-ring0+ring1-via-lan")


def test_the_locks_of_a_killed_run_do_not_spoil_the_choice():
    with build_site(DESIGNS["recommended"]) as site:
        site.sim.dead = {"ring0", "ring1"}
        stage = site.backend.corosync_stage

        def stage_and_kill(name, **call):
            site.world.is_killed = True
            return stage(name, **call)

        site.backend.corosync_stage = stage_and_kill
        site.type(PLAIN)
        del site.backend.corosync_stage
        assert list(site.backend.busy) == site.nodes
        assert site.type(PLAIN)["result"] == "reached" and is_working(site)


def test_a_master_that_reaches_no_node_does_not_call_a_failover_needless():
    with build_site(DESIGNS["guide"], pillar="bare") as site:
        site.sim.silent = set(site.nodes)
        report = site.type(PLAIN)
        assert (report["result"], report["verdict"]["kind"]) == ("refused", "unreachable")


def test_the_verdict_is_that_of_the_last_check():
    """The links have moved, and the names have not."""
    with build_site(DESIGNS["guide"]) as site:
        site.type("salt-call --local corosync.apply degraded", "pve1")
        assert "name-not-primary" in list_codes(site.status())
        report = site.type(PLAIN)
        assert (report["retcode"], report["verdict"]["kind"]) == (0, "away")
        assert "name-not-primary" not in list_codes(report)
