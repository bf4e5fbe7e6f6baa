"""The link that worked before a failback or a ring's move goes last, by every way in."""

import pytest

pytest.importorskip("salt")

from pve_corosync.run.run import Interrupted

from tests.support.incidents.rules import find_routes
from tests.support.incidents.world import Killed
from tests.support.simulator.failback_site import (
    FAILBACK,
    FAILOVER,
    FAULTS,
    fail_over_and_repair,
    is_stable,
    leave_alone,
    list_codes,
    list_links,
    open_site,
    run,
)
from tests.support.simulator.salt_ssh import type_over_ssh

pytestmark = pytest.mark.slow

NODES = ["pve1", "pve2", "pve3"]
OVER_SSH = "salt-ssh -L pve1,pve2,pve3 corosync.apply nominal names=True"
FAULTS = FAULTS | {"cut": lambda sim, network: sim.dead.add(network)}


def apply_highstate(world, nodes=NODES):
    world.pillar["failback"] = "auto"
    return all(state["result"] for name in nodes for state in world.highstate(name).values())


WAYS = {
    "master": lambda world: not run(world, FAILBACK)["retcode"],
    "console": lambda world: not run(world, "salt-call --local corosync.apply nominal names=True")["retcode"],
    "salt-ssh": lambda world: not any(report["retcode"] for report in type_over_ssh(world, OVER_SSH)),
    "highstate": apply_highstate,
}
with_each_way = pytest.mark.parametrize("way", WAYS)
#: with ``degraded``, whose links must change their numbers, and with a derived failover.
with_each_pillar = pytest.mark.parametrize("pillar", ["generated", "bare"])


def list_name_networks(world):
    return {net for (user, *_), net in find_routes(world.sim, world.running).items() if user == "names"}


def record_changes(world):
    """Return a list that gets the links, and the networks of the names, after each change."""
    states = []
    world.on_change = lambda: states.append((list_links(world), list_name_networks(world)))
    return states


def stop_failback_at_the_names(world, how=Interrupted):
    def stop():
        if world.called[-1] == "pve_node.publish_address":
            world.on_change = lambda: None
            world.is_killed = how is Killed
            raise how

    fail_over_and_repair(world, "private")
    world.on_change = stop
    run(world, FAILBACK)
    assert list_links(world) == ["private", "public"]


def move_ring(world):
    world.pillar["layouts"]["nominal"] = {"links": {0: {"network": "public"}}, "primary": "public"}


@with_each_way
@with_each_pillar
def test_a_failback_keeps_the_substitute_until_the_names_have_moved(way, pillar):
    with open_site(pillar=pillar) as world:
        fail_over_and_repair(world, "private")
        states = record_changes(world)
        assert WAYS[way](world)
        assert states and all("public" in links[:2] for links, names in states if names != {"private"})
        assert list_links(world) == ["private"]
        assert len({step["version"] for step in world.steps}) == (4 if pillar == "generated" else 2)
        assert run(world, "salt-run corosync.verify")["retcode"] == 0


@with_each_way
def test_a_move_of_the_ring_keeps_the_old_network_until_the_names_have_moved(way):
    with open_site(pillar="bare") as world:
        move_ring(world)
        states = record_changes(world)
        assert WAYS[way](world)
        assert states and all("private" in links[:2] for links, names in states if names != {"public"})
        assert list_links(world) == ["public"]


def test_the_master_removes_the_backup_link_after_replication_and_reports_six_phases():
    with open_site() as world:
        fail_over_and_repair(world, "private")
        report = run(world, FAILBACK)
        assert [name for name in world.called if name in ("corosync.step", "pvesr.run_all")][
            -1
        ] == "corosync.step"
        assert len(report["phases"]) == 6 and len(report["phases"][-1]["changed"]) == 1
        assert run(world, FAILBACK)["result"] == "already"


@pytest.mark.parametrize(
    "line", ["salt-run corosync.apply nominal", "salt-call --local corosync.apply nominal"]
)
def test_a_change_of_only_the_links_moves_the_traffic_once_and_ends_at_the_layout(line):
    with open_site() as world:
        fail_over_and_repair(world, "private")
        report = run(world, line)
        assert ["trial" in step for step in report["steps"]] == [False, False, True, False]
        assert list_links(world) == ["private"]


def test_highstate_leaves_the_backup_link_to_the_node_that_moves_its_name_last():
    with open_site() as world:
        fail_over_and_repair(world, "private")
        assert apply_highstate(world, ["pve1", "pve2", "pve1"])
        assert list_links(world) == ["private", "public"]
        verdict = world.ask_status()
        assert (verdict["kind"], verdict["command"]) == ("last-run", FAILBACK)
        assert apply_highstate(world, ["pve3"])
        assert list_links(world) == ["private"]


@with_each_way
@pytest.mark.parametrize("how", [pytest.param(Interrupted, marks=pytest.mark.nightly), Killed])
def test_an_interrupted_failback_is_named_by_status_and_resumed_in_one_step(way, how):
    with open_site() as world:
        stop_failback_at_the_names(world, how)
        assert world.ask_status()["command"] == FAILBACK
        world.steps.clear()
        assert WAYS[way](world)
        assert list_links(world) == ["private"] and len({step["version"] for step in world.steps}) == 1


@pytest.mark.parametrize("console", [None, "pve1"])
def test_single_phases_run_beside_the_backup_link_and_the_names_phase_removes_it(console):
    with open_site() as world:
        stop_failback_at_the_names(world)
        for phase in ("move_primary", "update_certs", "reload_services", "replicate"):
            assert run(world, f"salt-run corosync.{phase}")["retcode"] == 0
        assert list_links(world) == ["private"] and run(world, "salt-run corosync.verify")["retcode"] == 0
        assert world.ask_status(console)["ok"]


@with_each_pillar
@pytest.mark.parametrize("fault", FAULTS)
def test_the_backup_link_stays_until_a_rollback_or_failover_if_the_network_fails_again(fault, pillar):
    with open_site(pillar=pillar) as world:
        stop_failback_at_the_names(world)
        FAULTS[fault](world.sim, "private")
        world.settle()
        assert run(world, FAILBACK)["retcode"] and "public" in list_links(world)
        verdict = world.ask_status()
        if verdict["kind"] == "busy":  # the guards have fired
            leave_alone(world)
        else:
            assert (
                verdict["command"].startswith(FAILOVER) and world.follow(verdict["command"])["retcode"] == 0
            )
        assert (
            is_stable(world) and list_links(world)[0] == "public" and list_name_networks(world) == {"public"}
        )
        world.sim.repair("private")
        world.settle()
        assert WAYS["master"](world) and list_links(world) == ["private"]


@pytest.mark.parametrize("has_firewall", [False, True])
@pytest.mark.parametrize("fault", FAULTS)
def test_the_network_is_checked_again_before_the_removal(fault, has_firewall):
    with open_site() as world:
        fail_over_and_repair(world, "private")
        world.sim.no_echo = frozenset(world.design.networks if has_firewall else ())
        replicate = world.nodes.pvesr_run_all

        def replicate_and_fail(name, **call):
            FAULTS[fault](world.sim, "private")
            return replicate(name, **call)

        world.nodes.pvesr_run_all = replicate_and_fail
        assert run(world, FAILBACK)["retcode"]
        assert all("public" in step["links"].values() for step in world.steps)


@pytest.mark.parametrize("way", ["master", "console"])
def test_a_closed_port_costs_the_backup_link_and_not_the_failback(way):
    with open_site() as world:
        fail_over_and_repair(world, "private")
        world.sim.blocked = {5407}
        report = run(world, FAILBACK if way == "master" else "salt-call --local corosync.apply nominal")
        assert report["retcode"] == 0 and "backup-link-closed" in list_codes(report)
        assert list_links(world) == ["private"]
