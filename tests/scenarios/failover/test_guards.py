"""Guards that keep a failover from doing harm. Each test fails if its guard is removed."""

import functools

import pytest
from pve_corosync.cluster import ha
from pve_corosync.cluster.step_outcome import TIMED_OUT
from pve_corosync.diagnosis.failover_search import Failover, search_failover
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.gaps import Purpose
from pve_corosync.plan.request import build_request
from pve_corosync.run.survey import complete_facts
from pve_corosync.watch import action, auto_layout

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulation
from tests.support.simulator.network_designs import DESIGNS, build_site

pytestmark = pytest.mark.slow

ARMED = {"armed": True, "configured": True}


def observe(site):
    return build_request(load_config(site.pillar)), site.backend.gather()[0]


def stop_corosync(site, *nodes):
    for name in nodes:
        site.sim.harm(name, "corosync is stopped")


@pytest.mark.parametrize(("fault", "nodes"), [("it is off", ["pve3"]), ("the minion is silent", [])])
def test_the_watch_moves_traffic_without_a_node_only_if_that_is_off(fault, nodes):
    """One that runs would keep its guests on the network that the others have left."""
    with build_site(DESIGNS["recommended"]) as site:
        site.sim.dead = {"bulk"}
        site.sim.harm("pve3", fault)
        failover = Failover(layout="avoid-bulk", skip=("pve3",))
        site.pillar["watch"] = {"failover": "auto"}
        request, observed = observe(site)
        observed = complete_facts(request, site.backend, observed, Purpose.CHOICE)
        move = auto_layout.choose_move_without_offline(request, observed, request.config.watch, failover)
        assert [*move.skip] == nodes and bool(move.layout) == bool(nodes)


def test_the_watch_neither_takes_nor_names_a_failover_that_needs_a_restart():
    with build_site(DESIGNS["guide"]) as site:
        site.sim.dead = {"private"}
        assert auto_layout.choose_failover(*observe(site)).layout == "degraded"
        stop_corosync(site, *site.nodes)
        assert "restart" in site.status()["verdict"]["command"]
        assert not auto_layout.choose_failover(*observe(site)).layout
        assert not auto_layout.format_advised_command(*observe(site))


@pytest.mark.parametrize("is_armed", [True, False])
def test_the_watch_carries_out_no_plan_that_would_outlast_the_watchdog(monkeypatch, is_armed):
    """Only a restart has an expected loss of quorum, so the watch is made to ask for one."""
    monkeypatch.setattr(action, "build_request", functools.partial(build_request, strategy="restart"))
    with build_site(DESIGNS["guide"]) as site:
        site.pillar["watch"] = {"failover": "degraded", "hold": 5}
        for daemon in site.sim.daemons.values():
            daemon.ha = ARMED if is_armed else {}
        site.sim.dead = {"private"}
        monkeypatch.setattr(ha, "SAFE_LOSS", 1)
        report = site.world.run("corosync.watch_look", minion=simulation.minion("pve1"))
        assert ("watch-ha" in [item["code"] for item in report["findings"]]) == is_armed
        assert bool(site.world.watch_runs) != is_armed


def needs_restart(site, layout):
    request, observed = observe(site)
    return (
        search_failover({layout: request.config.get_layout(layout)}, observed, layout).strategy == "restart"
    )


def test_no_restart_is_offered_while_some_nodes_have_quorum():
    with build_site(DESIGNS["guide"]) as site:
        stop_corosync(site, "pve3")
        assert not needs_restart(site, "nominal")
        stop_corosync(site, "pve2")
        assert needs_restart(site, "nominal")


def test_no_restart_is_offered_while_a_watchdog_waits_for_quorum():
    with build_site(DESIGNS["guide"]) as site:
        stop_corosync(site, "pve2", "pve3")
        site.sim.daemons["pve1"].ha = ARMED
        assert not needs_restart(site, "nominal")


@pytest.mark.parametrize("is_stopped", [True, False])
def test_a_restart_is_offered_only_if_a_daemon_is_stopped(monkeypatch, is_stopped):
    """All eight links change places, which no live plan can do, and no node has quorum to lose."""
    networks = simulation.NETS | {f"n{number}": f"10.{number}.0.{{}}" for number in range(5)}
    monkeypatch.setattr(simulation, "NETS", networks)
    first, *others = networks
    sim = simulation.Sim(dict(enumerate(networks)), ("pve1", "pve2"))
    if is_stopped:
        sim.harm("pve2", "corosync is stopped")
    turned = dict(enumerate([*others, first]))
    layouts = {"nominal": simulation.layout(turned, ("pve1", "pve2"), name="nominal")}
    observed = sim.observed()
    for facts in observed["nodes"].values():
        if facts["quorum"]:
            facts["quorum"]["quorate"] = False
    failover = search_failover(layouts, as_cluster(observed), "nominal")
    assert (failover.strategy == "restart") == is_stopped


@pytest.mark.parametrize("is_cut", [True, False])
def test_a_link_is_blocked_only_if_the_others_connect_all_nodes(is_cut):
    with build_site(DESIGNS["minimum"]) as site:
        site.sim.lose("ring0", 10)
        site.sim.dead = {("lan", "pve1", "pve3")} if is_cut else set()
        site.pillar["layouts"]["spare"] = {
            "links": {0: {"network": "ring0"}, 1: {"network": "lan", "priority": 20}},
            "primary": "lan",
        }
        report = site.type("salt-run corosync.plan spare force=primary-dead,substitute-down")
        assert report["steps"], report["findings"]
        assert any("block" in step for step in report["steps"]) != is_cut


@pytest.mark.parametrize("has_written", [True, False])
def test_a_trial_that_ends_late_counts_only_with_its_test_writes(has_written):
    with build_site(DESIGNS["guide"]) as site:
        assert site.type("salt-run corosync.failover")["retcode"] == 0
        carry_out = site.backend.carry_out

        def end_late(name, step, writer, phase):
            outcome = carry_out(name, step, writer, phase)
            if step.get("trial"):
                outcome |= {
                    "ok": False,
                    "code": TIMED_OUT,
                    "missing": ["quorate"],
                    "error": "not seen",
                }
                outcome["seconds"] = outcome["seconds"] if has_written else {}
            return outcome

        site.backend.carry_out = end_late
        assert (site.type("salt-run corosync.failback")["retcode"] == 0) == has_written
        assert ("public" in site.links()) != has_written


@pytest.mark.parametrize("fault", ["size limit", "loss"])
def test_status_watch_and_typed_failovers_agree_that_no_network_is_better(fault):
    with build_site(DESIGNS["home lab, cable as link 1"]) as site:
        site.pillar["watch"] = {"failover": "auto"}
        site.sim.dead = {"lan"}
        if fault == "loss":
            site.sim.lose("cable", 10)
        else:
            site.sim.drop_large("cable")
        before = site.state()
        verdict = site.status()["verdict"]
        assert (verdict["kind"], verdict["command"]) == ("unstable", "")
        for command in (
            "salt-run corosync.failover test=True",
            "salt-run corosync.failover",
            "salt-call --local corosync.apply degraded=True",
        ):
            site.world.run("corosync.watch_look")
            began = site.backend.clock
            report = site.type(command, "pve1")
            assert report["result"] == "refused" and site.backend.clock - began < 15, command
            finding = report["findings"][0]
            assert (finding["code"], finding["data"]["networks"]) == ("failover-none", ["cable"]), command
        assert site.state() == before and not site.world.watch_runs
