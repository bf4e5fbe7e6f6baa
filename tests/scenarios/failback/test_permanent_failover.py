"""The failed network will not return, so the owner takes it out of the pillar, in one order or another."""

import pytest
import yaml
from pve_corosync.render.screen_blocks import format_remedy

from tests.support.simulator.timeline import Timeline

FAILBACK = "salt-run corosync.failback"
PINNED = "migration: secure,network=10.66.0.0/24\n"
ON_PUBLIC = {"links": {0: {"network": "public"}}, "primary": "public"}
NIGHTLY = pytest.mark.nightly

pytestmark = pytest.mark.slow


@pytest.fixture
def fail_over(design_world):
    """Return a function that opens the guide's cluster after its private network has failed."""

    def open_failed_over(pillar="generated", datacenter_cfg="", count=2):
        world = design_world(f"guide/{count}/{'generated' if pillar == 'protect' else pillar}")
        world.nodes.datacenter_cfg = datacenter_cfg
        if pillar == "protect":
            world.pillar.update(
                yaml.safe_load(world.run("corosync.pillar", "pve*", protect=True)["data"])["corosync"]
            )
            assert world.run("corosync.apply")["retcode"] == 0
        run_highstate(world)
        world.sim.dead.add("private")
        world.settle()
        assert world.run("corosync.failover")["retcode"] == 0
        world.nodes.sleep(3600)
        world.on_change = lambda: check_quorum(world)
        return world

    return open_failed_over


def check_quorum(world):
    assert all(map(world.sim.has_quorum, world.running))


def run_highstate(world):
    states = [state for name in world.running for state in world.highstate(name).values()]
    assert [state["comment"] for state in states if not state["result"]] == []
    return states


def edit_layout(world):
    world.pillar["layouts"] = {"nominal": ON_PUBLIC}


def delete_addresses(world, network="private"):
    for row in world.pillar["nodes"].values():
        del row["addresses"][network]


def remove_cards(world):
    world.sim.gone |= {("private", name) for name in world.running}
    world.settle()


def select(report, code):
    return [item for item in report["findings"] if item["code"] == code]


def check_settled(world):
    """Insist on a healthy cluster that has only the public network, and waits for nothing."""
    run_highstate(world)
    sim = world.sim
    for name, daemon in sim.daemons.items():
        assert {number: sim.nets[row[name]] for number, row in daemon.links.items()} == {0: "public"}
        assert sim.nets[daemon.published] == "public"
    assert "10.66." not in world.nodes.datacenter_cfg and world.nodes.replaced == {}
    assert not [state for state in run_highstate(world) if state["changes"]]
    status = world.run("corosync.status")
    assert (status["retcode"], status["verdict"]["kind"]) == (0, "healthy")
    assert not status["verdict"].get("after_repair")
    return status


@pytest.mark.parametrize(
    ("pillar", "command"),
    [
        ("protect", "failback"),
        ("generated", "apply"),
        ("bare", "failback"),
        pytest.param("protect", "apply", marks=NIGHTLY),
        pytest.param("generated", "failback", marks=NIGHTLY),
        pytest.param("bare", "apply nominal", marks=NIGHTLY),
    ],
)
def test_a_layout_without_the_failed_network_does_not_wait_for_it(fail_over, pillar, command):
    world = fail_over(pillar)
    edit_layout(world)

    assert world.run(*f"corosync.{command}".split())["retcode"] == 0

    (item,) = select(check_settled(world), "network-unused")
    assert (item["severity"], item["data"]) == ("warning", {"network": "private"})
    delete_addresses(world)
    assert select(check_settled(world), "network-unused") == []


@pytest.mark.parametrize("console", [None, pytest.param("pve1", marks=NIGHTLY)])
@pytest.mark.parametrize("pillar", ["generated", "bare"])
def test_a_highstate_keeps_the_failover_and_status_says_to_end_it_now(fail_over, pillar, console):
    world = fail_over(pillar)
    world.pillar["layouts"]["nominal"] = ON_PUBLIC
    run_highstate(world)
    verdict = world.ask_status(console)
    assert not verdict.get("after_repair")
    assert world.follow(verdict["command"], ["pve1"])["retcode"] == 0
    assert world.ask_status()["kind"] == "healthy"
    edit_layout(world)
    check_settled(world)


def test_a_node_that_is_off_comes_before_the_end_of_the_failover(fail_over):
    world = fail_over(count=3)
    world.pillar["layouts"]["nominal"] = ON_PUBLIC
    world.power_off("pve3")
    world.settle()
    assert world.ask_status()["kind"] == "silent"
    world.boot("pve3")
    world.settle()
    assert world.follow(world.ask_status()["command"])["retcode"] == 0


def test_a_stopped_minion_comes_first_and_status_waits_for_no_repair(fail_over):
    world = fail_over(count=3)
    world.pillar["layouts"]["nominal"] = ON_PUBLIC
    world.sim.silent.add("pve3")
    world.settle()
    verdict = world.ask_status()
    assert verdict["kind"] == "silent" and not verdict.get("after_repair")
    world.sim.silent.discard("pve3")
    assert world.follow(world.ask_status()["command"])["retcode"] == 0


@pytest.mark.parametrize("is_listed", [False, True])
def test_afterwards_the_watch_mails_once_if_the_pillar_still_counts_on_the_network(fail_over, is_listed):
    world = fail_over("protect")
    line = Timeline(world)
    line.watch(120)
    edit_layout(world)
    if not is_listed:
        delete_addresses(world)
    assert world.run("corosync.failback")["retcode"] == 0
    run_highstate(world)
    world.nodes.mails.clear()
    for wait_s in (10, 3600, 86400):
        world.nodes.sleep(wait_s)
        line.watch(line.now + 1)
    assert len(line.reports) > 3 and len(world.nodes.mails) == is_listed
    assert not [report for report in line.reports if report.get("steps")]


@pytest.mark.parametrize("pillar", ["generated", pytest.param("bare", marks=NIGHTLY)])
def test_a_highstate_that_fails_back_applies_the_edit(fail_over, pillar):
    world = fail_over(pillar)
    world.pillar["layouts"]["nominal"] = ON_PUBLIC
    world.pillar["failback"] = "auto"
    run_highstate(world)
    edit_layout(world)
    check_settled(world)


@pytest.mark.parametrize(
    ("links", "code"), [(("private",), "goal-cannot-carry"), (("public", "private"), "primary-dead")]
)
def test_a_layout_that_still_needs_the_network_is_refused(fail_over, links, code):
    world = fail_over()
    numbered = {number: {"network": network} for number, network in enumerate(links)}
    world.pillar["layouts"]["nominal"] = {"links": numbered, "primary": links[0]}
    report = world.run("corosync.failback")
    assert report["result"] == "refused" and select(report, code)
    assert world.ask_status()["after_repair"] == ["private"]
    world.sim.repair("private")
    world.settle()
    assert world.run("corosync.failback")["retcode"] == 0


@pytest.mark.parametrize("pillar", ["generated", pytest.param("bare", marks=NIGHTLY)])
def test_the_refusal_names_the_line_of_datacenter_cfg_and_offers_no_force(fail_over, pillar):
    world = fail_over(pillar, PINNED)
    edit_layout(world)

    report = world.run("corosync.failback")

    (item,) = select(report, "primary-dead")
    assert report["result"] == "refused"
    assert (item["data"]["subnet"], item["data"]["keys"]) == ("10.66.0.0/24", ["migration"])
    assert "force=" not in format_remedy(item, report)
    delete_addresses(world)
    report = world.run("corosync.failback")
    assert report["retcode"] == 0
    assert [item["data"]["network"] for item in select(report, "datacenter-network-none")] == ["10.66.0.0/24"]
    check_settled(world)


def test_a_typed_force_still_restores_the_line(fail_over):
    world = fail_over(datacenter_cfg=PINNED)
    edit_layout(world)
    world.type(f"{FAILBACK} force=primary-dead")
    assert world.nodes.datacenter_cfg == PINNED


def test_the_guard_on_the_node_offers_no_force_either(fail_over):
    world = fail_over(datacenter_cfg=PINNED)
    edit_layout(world)
    assert world.run("corosync.apply", force="primary-dead")["retcode"] == 0
    (item,) = select(world.run("corosync.move_primary", "nominal"), "phase-failed")
    assert "10.66.0.0/24" in item["data"]["error"] and "force=" not in item["data"]["error"]
    delete_addresses(world)
    check_settled(world)


def test_a_migration_network_without_a_link_is_given_up_in_the_same_way(design_world):
    world = design_world("recommended/3/generated")
    world.sim.dead.add("bulk")
    world.settle()
    assert world.run("corosync.failover")["retcode"] == 0
    (item,) = select(world.run("corosync.failback"), "primary-dead")
    assert item["data"]["subnet"] == "10.20.0.1/24"
    delete_addresses(world, "bulk")
    assert world.run("corosync.failback")["retcode"] == 0
    assert "network=" not in world.nodes.datacenter_cfg and world.ask_status()["kind"] == "healthy"


@pytest.mark.parametrize("has_cards", [True, pytest.param(False, marks=NIGHTLY)])
def test_a_highstate_forgets_the_line_of_a_network_that_the_pillar_lacks(fail_over, has_cards):
    world = fail_over(datacenter_cfg=PINNED, count=3)
    if not has_cards:
        remove_cards(world)
    edit_layout(world)
    delete_addresses(world)
    assert world.follow(world.ask_status()["command"])["retcode"] == 0
    check_settled(world)


def test_a_line_is_restored_if_its_network_answers_although_the_pillar_lacks_it(fail_over):
    world = fail_over(datacenter_cfg=PINNED)
    edit_layout(world)
    delete_addresses(world)
    world.sim.repair("private")
    world.settle()
    assert world.run("corosync.failback")["retcode"] == 0
    assert world.nodes.datacenter_cfg == PINNED


@NIGHTLY
def test_the_failovers_layout_can_become_the_pillars_first(fail_over):
    world = fail_over(datacenter_cfg=PINNED)
    world.pillar["layout"] = "degraded"
    run_highstate(world)
    assert world.nodes.datacenter_cfg == "migration: secure\n"
    world.pillar["layouts"] = {"degraded": ON_PUBLIC}
    remove_cards(world)
    delete_addresses(world)
    assert world.follow(world.ask_status()["command"])["retcode"] == 0
    check_settled(world)
