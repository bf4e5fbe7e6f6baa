"""With ``failback: auto`` in the pillar, highstate ends a failover once the networks are stable."""

import pytest

from tests.support.simulator.failed_over_site import (
    OUTAGES,
    assert_stays,
    describe,
    failed_over,
    run_highstate,
    set_down,
)
from tests.support.simulator.simulated_minion import Minion

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("design", "network"), OUTAGES)
def test_highstate_keeps_the_failover_until_the_repair_and_then_ends_it(design, network):
    with failed_over(design, network) as (world, before):
        assert_stays(world, "down")
        set_down(world)
        world.sim.lose(network, 20, "pve2")
        assert_stays(world, "unstable")
        world.sim.repair(network)
        world.sim.drop_large(network)
        assert_stays(world, "unstable")
        world.sim.repair(network)
        run_highstate(world)
        assert describe(world) == before
        assert world.type("salt-run corosync.status")[0]["verdict"]["kind"] == "healthy"
        assert not any(row["changes"] for row in world.highstate("pve1").values())


def test_by_default_the_failover_stays():
    with failed_over() as (world, _before):
        del world.pillar["failback"]
        set_down(world)
        assert_stays(world, "")


def test_a_planned_failover_lasts_until_its_end():
    with failed_over(arguments="until=2h") as (world, before):
        set_down(world)
        assert_stays(world, "until")
        world.nodes.sleep(7200)
        run_highstate(world)
        assert describe(world) == before


def test_a_refused_failback_is_no_failure_of_highstate():
    """The network works, but the port of the pillar's link is closed."""
    with failed_over() as (world, _before):
        set_down(world)
        world.pillar["layouts"]["nominal"]["links"][0]["port"] = 5500
        world.sim.blocked = {5500}
        assert Minion(world.nodes, "pve1", world.pillar).call("corosync.failback_due")["due"]
        assert_stays(world, "")


def test_a_failover_of_the_watch_lasts_until_the_links_have_been_up_for_its_time(monkeypatch):
    with failed_over() as (world, before):
        set_down(world)
        world.pillar["watch"] = {"failover": "auto", "healthy_for": 600}
        repaired_at = world.nodes.clock
        report_facts = world.nodes.report_facts

        def report_with_beacon(name):
            facts = report_facts(name)
            uptimes = dict.fromkeys((0, 1), world.nodes.clock - repaired_at)
            reached = facts["reached"] | {"by": "watch"}
            return facts | {"reached": reached, "alive_for": dict.fromkeys(facts["links"], uptimes)}

        monkeypatch.setattr(world.nodes, "report_facts", report_with_beacon)
        assert_stays(world, "healthy_for")
        world.nodes.sleep(600)
        run_highstate(world)
        assert describe(world) == before
