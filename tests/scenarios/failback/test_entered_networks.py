"""No planned move gives a role to a network that is down; a rescue and a rollback may."""

from types import SimpleNamespace

import pytest

from tests.support.incidents.preference import find_preferred
from tests.support.simulator.confirmations import let_confirmation_expire
from tests.support.simulator.protected_cluster import (
    cut,
    enforce_links,
    get_version,
    let_watch_act,
    list_errors,
    list_name_networks,
    list_stalled,
    open_cluster,
    raise_version,
    run,
    succeed,
)

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("setup", "protect", "network", "layout", "code"),
    [
        ("guide/2", True, "private", "", "primary-dead"),
        ("guide/2", True, "private", "avoid-private-via-public", "primary-dead"),
        ("guide/2", False, "private", "", "goal-cannot-carry"),
        ("home lab/3", True, "lan", "", "primary-dead"),
        ("recommended/2", True, "ring0", "", "primary-dead"),
    ],
)
def test_a_failback_is_refused_until_the_repair(setup, protect, network, layout, code):
    with open_cluster(setup, protect) as world:
        cut(world, network)
        active = succeed(world, f"failover {layout}")["layout"]
        before = get_version(world)
        for call in ("failback", "apply nominal"):
            report = run(world, call)
            assert (report["result"], list_errors(report)) == ("refused", [code])
        assert all(row["result"] for row in enforce_links(world))
        assert (get_version(world), run(world, "status")["in_force"]) == (before, [active])
        cut(world)
        succeed(world, "failback")
        assert find_preferred(world.sim, "pve1") == network


@pytest.mark.parametrize(("setup", "network"), [("guide/2", "private"), ("minimum/2", "ring0")])
def test_a_return_by_the_pillar_waits_for_the_repair(setup, network):
    with open_cluster(setup) as world:
        cut(world, network)
        succeed(world, "failover degraded")
        world.pillar["layout"] = "degraded"
        assert all(row["result"] for row in enforce_links(world))
        world.pillar["layout"] = "nominal"
        before = get_version(world)
        assert not any(row["result"] for row in enforce_links(world))
        assert get_version(world) == before
        cut(world)
        assert all(row["result"] for row in enforce_links(world))
        assert find_preferred(world.sim, "pve1") == network


@pytest.mark.parametrize("has_joined", [False, True])
def test_the_failback_of_names_alone_is_refused_too(has_joined):
    with open_cluster() as world:
        del world.pillar["layouts"]["degraded"]["links"][1]["priority"]
        cut(world, "private")
        succeed(world, "failover degraded")
        if has_joined:
            raise_version(world)
        report = run(world, "failback")
        assert (report["result"], list_errors(report)) == ("refused", ["primary-dead"])


@pytest.mark.parametrize("has_joined", [False, True])
def test_an_edit_that_prefers_a_link_waits_for_its_repair(has_joined):
    with open_cluster("guide/3") as world:
        if has_joined:
            raise_version(world)
        cut(world, "public")
        world.pillar["layouts"]["nominal"]["links"][1]["priority"] = 200
        report = run(world, "apply")
        assert (report["result"], list_errors(report)) == ("refused", ["primary-dead"])
        assert not any(row["result"] for row in enforce_links(world))
        assert find_preferred(world.sim, "pve1") == "private"
        cut(world)
        succeed(world, "apply")
        assert find_preferred(world.sim, "pve1") == "public"


def test_the_refusal_can_be_forced():
    with open_cluster() as world:
        cut(world, "private")
        succeed(world, "failover")
        assert run(world, "apply nominal force=primary-dead")["result"] != "refused"
        assert find_preferred(world.sim, "pve1") == "private"


def test_an_optional_link_that_is_down_may_be_preferred():
    with open_cluster("minimum/2") as world:
        world.pillar["layouts"]["nominal"]["links"][0]["optional"] = True
        succeed(world, "failover degraded")
        cut(world, "ring0")
        succeed(world, "failback")
        assert find_preferred(world.sim, "pve1") == "ring0"


def test_an_unconfirmed_change_is_rolled_back_onto_a_network_that_is_down():
    with open_cluster("minimum/2") as world:
        cut(world, "ring0")
        succeed(world, "apply degraded confirm=60")
        assert find_preferred(world.sim, "pve1") == "lan"
        assert let_confirmation_expire(SimpleNamespace(backend=world.nodes, pillar=world.pillar))
        assert find_preferred(world.sim, "pve1") == "ring0"


def test_a_half_repaired_network_stalls_no_write_after_an_early_failback():
    with open_cluster("guide/3") as world:
        cut(world, "private")
        succeed(world, "failover")
        run(world, "failback")
        world.sim.drop_large("private", 1000)
        cut(world)
        assert list_stalled(world) == []


def test_the_watch_still_fails_back_after_an_early_failback():
    with open_cluster() as world:
        cut(world, "private")
        let_watch_act(world)
        assert list_name_networks(world) == {"public"}
        run(world, "failback")
        cut(world)
        let_watch_act(world)
        assert list_name_networks(world) == {"private"}
