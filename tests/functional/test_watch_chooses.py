"""`watch: failover: auto`: the watch takes whichever failover fits. The simulated cluster is judged."""

import contextlib

import pytest
from _watched import World
from pve_corosync.messages import format_message
from pve_corosync.watch import check

from _runners import corosync_watch as runner
from tests.support.network_designs import DESIGNS, Design, build_site

POLICY = {"failover": "auto", "hold": 2, "primary_hold": 5, "healthy_for": 10, "home": "auto"}


@pytest.fixture
def watch_site(tmp_path, monkeypatch):
    """Return a function that builds a cluster of a design, and a master that watches it."""
    with contextlib.ExitStack() as stack:

        def build(design, count=2, pillar="bare", **policy):
            world = World(tmp_path, monkeypatch, nodes=[f"pve{n}" for n in range(1, count + 1)])
            site = stack.enter_context(build_site(design, count, pillar))
            world.sim, world.nodes = site.sim, site.backend
            world.given = site.pillar | {"watch": POLICY | policy}
            return site, world

        yield build


def look(world):
    world.jid = str(int(world.jid) + 1)
    return runner.watch_look(minion="pve1.site.example")


@pytest.mark.parametrize(
    ("design", "failed", "layout"),
    [
        ("guide", {"private"}, "avoid-private-via-public"),
        ("recommended", {"ring0", "ring1"}, "avoid-ring0+ring1-via-lan"),
        ("home lab, cable as link 1", {"cable"}, "avoid-cable"),
        ("recommended", {"bulk"}, "avoid-bulk"),
        ("recommended", {"lan"}, "avoid-lan-via-bulk"),
    ],
)
def test_there_and_back(watch_site, design, failed, layout):
    site, world = watch_site(DESIGNS[design])
    before = site.state()
    assert look(world)["result"] == "watch-healthy"
    site.sim.dead = set(failed)
    assert look(world)["retcode"] == 0
    assert site.has_quorum() and not failed & {*site.traffic().values()}
    assert look(world)["result"] == "watch-healing"
    assert world.runs == [(layout, [])]
    site.sim.dead = set()
    assert look(world)["result"] == "watch-home"
    assert site.state() == before


def test_a_fitting_layout_of_the_pillar_comes_first(watch_site):
    site, world = watch_site(DESIGNS["guide"], pillar="generated")
    site.sim.dead = {"private"}
    look(world)
    assert world.runs == [("degraded", [])]


def test_a_spare_link_moves_nothing(watch_site):
    site, world = watch_site(DESIGNS["recommended"])
    site.sim.dead = {"ring0"}
    assert look(world)["result"] == "watch-backup-dead"


def test_a_named_layout_is_the_only_one_and_migration_does_not_start_it(watch_site):
    site, world = watch_site(DESIGNS["home lab, cable as link 1"], pillar="old", failover="degraded")
    site.sim.dead = {"cable"}
    assert look(world)["result"] == "watch-backup-dead"
    assert world.runs == []


def test_a_layout_named_auto_keeps_its_meaning(watch_site):
    site, world = watch_site(DESIGNS["recommended"], pillar="old")
    site.pillar["layouts"]["auto"] = site.pillar["layouts"].pop("degraded")
    site.sim.dead = {"ring0", "ring1"}
    assert look(world)["result"] == "watch-same-network"


def test_no_network_is_left(watch_site):
    site, world = watch_site(DESIGNS["minimum"])
    site.sim.dead = {"ring0", "lan"}
    assert look(world)["summary"].endswith("no failover would help")
    assert world.runs == []


@pytest.mark.parametrize(("at_most", "result"), [(1, "watch-too-many"), (2, "watch-failover")])
def test_a_second_failure_is_a_second_failover(watch_site, at_most, result):
    site, world = watch_site(Design(("ring0",), "lan", "bulk"), at_most=at_most)
    for failed in ({"ring0"}, {"ring0", "lan"}):
        site.sim.dead = failed
        report = look(world)
    assert report["result"] == result
    assert site.has_quorum() == (at_most == 2)
    assert runner.watch()["watch"]["failovers"] == at_most


@pytest.mark.parametrize(
    ("design", "result"), [("recommended", "watch-healthy"), ("home lab, cable as link 1", "watch-failover")]
)
def test_an_optional_link_may_be_down_if_nothing_else_uses_its_network(watch_site, design, result):
    site, world = watch_site(DESIGNS[design])
    site.pillar["layouts"]["nominal"]["links"][1]["optional"] = True
    site.sim.dead = {DESIGNS[design].links[1]}
    assert look(world)["result"] == result


@pytest.mark.parametrize(
    ("failover", "failed", "result"),
    [
        (None, {"bulk"}, "watch-backup-dead"),
        ("degraded", {"bulk"}, "watch-backup-dead"),
        (None, {"ring0", "ring1"}, "watch-only-tells"),
        ("degraded", {"ring0", "ring1"}, "watch-same-network"),
    ],
)
def test_a_watch_that_does_not_act_names_the_command_of_status(watch_site, failover, failed, result):
    site, world = watch_site(DESIGNS["recommended"], 3, "old", failover=failover)
    site.sim.dead = failed
    report = look(world)
    assert (report["result"], world.runs) == (result, [])
    assert report["decision"]["remedy"] == site.status()["verdict"]["command"]


def test_the_cause_names_each_network_once(watch_site):
    site, world = watch_site(DESIGNS["recommended"], 3, failover=None)
    site.sim.dead = {"ring0", "ring1"}
    cause = format_message("cause/quorum", cause=format_message("cause", networks=["ring0", "ring1"]))
    assert look(world)["summary"].startswith(cause)


@pytest.mark.parametrize(("design", "within"), [("recommended", 60), ("minimum", 86400)])
def test_only_a_network_in_use_without_a_link_is_polled(watch_site, design, within):
    _site, world = watch_site(DESIGNS[design])
    look(world)
    assert within / 2 < world.due() - world.clock <= within


def test_one_answered_ping_during_the_hold_stops_the_failover(watch_site, monkeypatch):
    site, world = watch_site(DESIGNS["recommended"], primary_hold=30)
    site.sim.dead = {"bulk"}
    back = world.clock + 15

    def sleep(seconds):
        world.clock += seconds
        site.sim.dead = set() if back <= world.clock < back + 6 else {"bulk"}

    monkeypatch.setattr(check.time, "sleep", sleep)
    assert (look(world)["result"], world.runs) == ("watch-healthy", [])


def test_a_long_hold_outlasts_the_process_of_one_check(watch_site):
    site, world = watch_site(DESIGNS["recommended"], primary_hold=200)
    site.sim.dead = {"bulk"}
    assert look(world)["result"] == "watch-second-look"
    world.clock += 60  # until the next sign of life
    assert look(world)["result"] == "watch-failover"


def test_the_repair_of_a_link_that_the_failover_dropped_is_seen(watch_site):
    site, world = watch_site(Design(("ring0", "ring1"), "lan"))
    site.pillar["layouts"]["degraded"] = {"links": {0: {"network": "lan"}}, "primary": "lan"}
    before = site.state()
    for failed in ({"ring0"}, {"ring0", "ring1"}):
        site.sim.dead = failed
        look(world)
    assert world.runs == [("degraded", [])]
    site.sim.dead = {"ring1"}
    assert look(world)["result"] == "watch-healing"
    site.sim.dead = set()
    assert look(world)["result"] == "watch-home"
    assert site.state() == before


def test_a_network_that_fails_during_a_manual_failover_is_reported(watch_site):
    site, world = watch_site(DESIGNS["recommended"], failover="degraded", pillar="old")
    site.type("salt-run corosync.failover degraded")
    assert look(world)["result"] == "watch-by-hand"
    site.sim.dead = {"bulk"}
    assert look(world)["result"] == "watch-backup-dead"


def test_the_others_fail_over_without_a_node_that_is_off(watch_site):
    site, world = watch_site(DESIGNS["guide"], count=3)
    site.sim.harm("pve3", "it is off")
    site.sim.dead = {"private"}
    assert look(world)["retcode"] == 0
    assert world.runs == [("avoid-private-via-public", ["pve3"])]
    assert ["pve1", "pve2"] in site.sim.partitions()


def test_an_unfinished_failover_is_finished(watch_site):
    site, world = watch_site(DESIGNS["guide"])
    site.sim.dead = {"private"}
    world.refuse_certificates()
    assert look(world)["retcode"] == 1
    world.refuse_certificates("")
    report = look(world)
    assert (report["result"], report["retcode"]) == ("watch-go-on", 0)
