"""Highstate, watch and status agree on when a network has been stable for long enough."""

import contextlib
import io

import pytest
import yaml
from pve_corosync.adapters.managed_cluster import ManagedCluster
from pve_corosync.cluster.layouts.pinned_layout import find_pin
from pve_corosync.cluster.networks.flapping import RECENT_S
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.diagnosis.failback_wait import FINISH_S, judge_failback
from pve_corosync.masterless.backend import LocalBackend
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.run import Interrupted
from pve_corosync.run.survey import complete_facts

from tests.support.incidents.world import Master
from tests.support.simulator.failed_over_site import (
    OUTAGES,
    ask,
    assert_stays,
    describe,
    failed_over,
    open_site,
    run_highstate,
    set_down,
)
from tests.support.simulator.relapse import Relapse

pytestmark = pytest.mark.slow

WATCH = {"failover": "auto", "home": "auto", "healthy_for": 600}
FAILOVER = "salt-run corosync.failover"


def assert_returns_after(world, seconds, reason, before):
    """Insist that the wait begins with the next highstate, and lasts that long."""
    assert_stays(world, reason)
    world.nodes.sleep(seconds - 60)
    assert_stays(world, reason)
    world.nodes.sleep(60)
    run_highstate(world)
    assert describe(world) == before


def has_note(verdict, key, **words):
    """Return whether a verdict has a note, with any time in it."""
    start, _, end = format_message(f"auto-failback/{key}", time="TIME", **words).partition("TIME")
    return any(note.startswith(start) and note.endswith(end) for note in verdict["also"])


@pytest.mark.parametrize(("design", "network"), OUTAGES)
def test_a_network_that_returns_for_a_minute_costs_nothing(design, network):
    with failed_over(design, network) as (world, before):
        world.pillar["failback_after"] = 600
        set_down(world)
        assert_stays(world, "failback_after")
        world.nodes.sleep(60)
        set_down(world, network)
        assert all(map(world.sim.has_quorum, world.running))
        world.highstate("pve2")  # what one node has seen counts for all
        world.nodes.sleep(600)
        set_down(world)
        assert_returns_after(world, 600, "failback_after", before)


def test_a_link_that_fails_between_two_highstates_starts_the_wait_again():
    with failed_over() as (world, before):
        world.pillar["failback_after"] = 600
        set_down(world)
        run_highstate(world)
        set_down(world, "private")
        set_down(world)
        world.nodes.sleep(900)
        assert_returns_after(world, 600, "failback_after", before)


def test_neither_a_question_nor_the_note_of_an_earlier_failover_shortens_the_wait():
    with failed_over(*OUTAGES[2]) as (world, before):
        world.pillar["failback_after"] = 600
        set_down(world)
        assert_returns_after(world, 600, "failback_after", before)
        world.type(f"{FAILOVER} avoid-bulk")
        ask(world)
        world.nodes.sleep(600)
        assert_returns_after(world, 600, "failback_after", before)


def test_the_wait_begins_at_the_planned_end():
    with failed_over() as (world, before):
        world.pillar["failback_after"] = 600
        set_down(world)
        assert_stays(world, "failback_after")  # the nodes note that the network is stable
        world.type(f"{FAILOVER} until=2h")
        world.nodes.sleep(7200)
        assert_returns_after(world, 600, "failback_after", before)


def test_the_uptime_that_a_beacon_reports_does_not_shorten_failback_after():
    """A link stays up while its network drops large packets."""
    with failed_over() as (world, before):
        world.pillar["failback_after"] = 600
        set_down(world)
        world.nodes.sleep(3600)
        report_facts = world.nodes.report_facts
        uptimes = {name: {0: 3600, 1: 3600} for name in world.running}
        world.nodes.report_facts = lambda name: report_facts(name) | {"alive_for": uptimes}
        assert_returns_after(world, 600, "failback_after", before)


def test_a_network_that_nothing_has_tested_is_not_stable():
    with failed_over(*OUTAGES[1]) as (world, _before):
        set_down(world)
        config = load_config(world.pillar)
        managed = ManagedCluster(Master(world, ""), None, None)
        untested = managed.gather()[0]
        tested = complete_facts(build_request(config), managed, untested)
        views = [view_networks(cluster.toward(config.get_layout())) for cluster in (tested, untested)]
        waits = [judge_failback(config, find_pin(config, tested), view, world.now) for view in views]
        assert [wait.reason for wait in waits] == ["", "unknown"]


@pytest.mark.parametrize(("design", "network"), [("rented/2", "public"), ("recommended/2", "bulk")])
def test_the_time_of_the_watch_counts_on_a_network_without_a_link(design, network):
    with open_site(design) as world:
        before = describe(world)
        world.pillar.update(watch=WATCH, failback="auto")
        set_down(world, network)
        world.run("corosync.watch_look")
        set_down(world)
        assert_returns_after(world, 600, "healthy_for", before)


@pytest.mark.parametrize("network", ["bulk", "ring0"])
def test_a_bad_cable_between_two_other_nodes_keeps_the_failover(network):
    with open_site("recommended/3") as world:
        world.pillar["failback"] = "auto"
        world.sim.lose(network, 30)
        world.sim.down_share = 0
        world.sim.loss = lambda net, *pair: 30 * (net == network and {*pair} == {"pve2", "pve3"})
        assert world.type(FAILOVER)[0]["result"] == "reached"
        assert_stays(world, "unstable")


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_no_failback_begins_while_the_master_finishes_its_failover(is_interrupted):
    with open_site() as world:
        world.pillar["failback"] = "auto"
        set_down(world, "private")
        answers = set()

        def repair_and_ask():
            if world.called[-1] != "corosync.step":
                set_down(world)
                answers.add(ask(world))
                if is_interrupted:
                    raise Interrupted

        world.on_change = repair_and_ask
        world.type(FAILOVER)
        world.nodes.sleep(FINISH_S * is_interrupted)
        assert (answers, ask(world)) == ({"run"}, "")


@pytest.mark.parametrize(("keys", "waits"), [({}, [600, 1200]), ({"failback_after": 100}, [200, 400])])
def test_each_relapse_doubles_the_wait(keys, waits):
    with failed_over() as (world, before):
        set_down(world)
        run_highstate(world)
        world.pillar.update(keys)
        for seconds in waits:
            set_down(world, "private")
            world.type(FAILOVER)
            set_down(world)
            assert_returns_after(world, seconds, "relapse", before)


@pytest.mark.parametrize("case", ["drill", "typed failback", "next day"])
def test_other_failures_do_not_count_as_a_relapse(case):
    with failed_over() as (world, _before):
        set_down(world)
        if case == "typed failback":
            world.run("corosync.failback")
        run_highstate(world)
        world.nodes.sleep(86400 * (case == "next day"))
        set_down(world, *["private"] * (case != "drill"))
        assert world.type(FAILOVER)[0]["result"] == "reached"
        set_down(world)
        assert ask(world) == ""


def test_the_watch_counts_a_relapse_after_the_failback_of_highstate():
    with failed_over() as (world, _before):
        set_down(world)
        run_highstate(world)
        world.pillar["watch"] = WATCH
        set_down(world, "private")
        world.run("corosync.watch_look")
        set_down(world)
        results = []
        for seconds in (0, 700, 500):
            world.nodes.sleep(seconds)
            results.append(world.run("corosync.watch_look")["result"])
        assert results == ["watch-healing", "watch-healing", "watch-home"]


@pytest.mark.parametrize("earlier", [None, "", "until=1m", "why='ticket 4711'"])
def test_announced_work_stays_until_a_command(earlier):
    with open_site() as world:
        before = describe(world)
        if earlier is not None:
            world.type(f"{FAILOVER} {earlier}")
            world.nodes.sleep(120)
        world.pillar["failback"] = "auto"
        assert has_note(world.type(f"{FAILOVER} why='ticket 4711'")[0]["verdict"], "announced")
        world.nodes.sleep(86400)
        assert_stays(world, "announced")
        world.run("corosync.failback")
        assert describe(world) == before


@pytest.mark.parametrize(("design", "network"), OUTAGES)
@pytest.mark.parametrize("is_added_later", [False, True])
def test_a_reason_that_is_given_in_an_outage_holds_nothing(design, network, is_added_later):
    with open_site(design) as world:
        world.pillar["failback"] = "auto"
        set_down(world, network)
        for arguments in [""] * is_added_later + ["why=outage"]:
            assert world.type(f"{FAILOVER} {arguments}")[0]["retcode"] == 0
        assert ask(world) == "down"
        set_down(world)
        assert ask(world) == ""


def test_announced_work_stays_although_its_network_goes_down():
    with open_site() as world:
        world.pillar["failback"] = "auto"
        world.type(f"{FAILOVER} why=switch")
        set_down(world, "private")
        world.type(f"{FAILOVER} why='switch, second day'")
        set_down(world)
        assert_stays(world, "announced")


def test_a_key_that_is_added_later_ends_a_failover_with_a_reason():
    with failed_over(arguments="why=outage") as (world, before):
        set_down(world)
        comment = world.highstate("pve1")["corosync.ring_layout"]["comment"]
        assert " ".join(comment.split()).startswith(format_message("auto-failback/done", layout="nominal"))
        run_highstate(world)
        assert describe(world) == before


def test_the_failover_and_status_say_when_highstate_fails_back():
    with open_site() as world:
        world.pillar["failback"] = "auto"
        set_down(world, "private")
        verdict = world.type(FAILOVER)[0]["verdict"]
        network = [world.pillar["layouts"]["nominal"]["primary"]]
        assert has_note(verdict, "soon", networks=network) and has_note(verdict, "advice")
        set_down(world)
        assert has_note(world.ask_status(), "due")
        world.pillar["failback_after"] = 600
        words = {"networks": network, "rule": format_message("auto-failback/failback_after")}
        assert has_note(world.ask_status(), "after", **words)
        run_highstate(world)
        for verdict in (world.ask_status(), world.ask_status("pve2")):
            assert has_note(verdict, "counting", **words) and not has_note(verdict, "advice")
        world.nodes.sleep(600)
        assert has_note(world.ask_status(), "due")


def test_status_calls_a_network_unproven_that_the_watch_has_just_left():
    with open_site() as world:
        world.pillar["watch"] = WATCH
        set_down(world, "private")
        world.run("corosync.watch_look")
        set_down(world)
        assert world.messages[world.ask_status()["text"]][0] == "away/unproven"
        world.nodes.sleep(600)
        assert world.messages[world.ask_status()["text"]][0] == "away"


def test_a_typed_failback_says_why_it_waits_for_a_link_that_kept_failing():
    with failed_over() as (world, _before), contextlib.redirect_stderr(io.StringIO()) as screen:
        set_down(world)
        world.sim.flaps = {"private": 3}
        world.run("corosync.failback")
    reason = format_message("steady/waiting", networks=["private"], seconds=RECENT_S)
    assert reason in " ".join(screen.getvalue().split())


def test_a_node_that_waited_for_the_lock_does_not_repeat_a_failback_that_was_rolled_back(monkeypatch):
    with failed_over() as (world, _before):
        set_down(world)
        failover = describe(world)
        locked = LocalBackend.locked

        def lock_after_other_node(backend, layout):
            monkeypatch.undo()
            Relapse(world, 2, "cut")
            assert not world.highstate("pve2")["corosync.ring_layout"]["result"]
            set_down(world)
            return locked(backend, layout)

        monkeypatch.setattr(LocalBackend, "locked", lock_after_other_node)
        assert world.highstate("pve1")["corosync.ring_layout"]["result"]
        assert describe(world) == failover


def test_a_failover_from_the_consoles_says_that_highstate_will_end_it():
    with open_site() as world:
        world.pillar["failback"] = "auto"
        set_down(world, "private")
        report = world.type("salt-call --local corosync.apply degraded=True", world.running)[-1]
        assert format_message("auto-failback/soon", networks=["private"]) in report["next"]
        set_down(world)
        assert ask(world) == ""


def test_the_generated_pillar_has_both_keys_as_comments():
    with open_site() as world:
        text = world.run("corosync.pillar")["data"]
    assert "failback" not in yaml.safe_load(text)["corosync"]
    config = load_config(yaml.safe_load(text.replace("  # failback", "  failback"))["corosync"])
    assert (config.failback, config.failback_after) == ("auto", 600)


def test_a_refused_run_does_not_declare_another_failover_finished():
    with open_site() as world:
        world.pillar["failback"] = "auto"
        set_down(world, "private")

        def interrupt_after_links():
            if world.called[-1] != "corosync.step":
                raise Interrupted

        world.on_change = interrupt_after_links
        world.type(FAILOVER)
        assert world.type("salt-run corosync.failback")[0]["result"] == "refused"
        set_down(world)
        assert ask(world) == "run"


def test_a_failback_whose_files_are_refused_is_no_relapse():
    with failed_over() as (world, _before):
        set_down(world)
        world.nodes.stage_says["pve1"] = "parse error in config"
        assert not world.highstate("pve1")["corosync.ring_layout"]["result"]
        assert ask(world) == ""
