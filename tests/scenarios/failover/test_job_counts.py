"""How often a run on the master calls the nodes. Each job costs a node about 0.1 s of CPU."""

import itertools

import pytest
from pve_corosync.adapters.managed_cluster import ManagedCluster

from tests.support.incidents.world import Master

pytest.importorskip("salt")

from tests.support.simulator.failback_site import FAILBACK, FAILOVER, is_stable, open_site, run

pytestmark = pytest.mark.slow


def fail_over(world):
    world.sim.dead.add("private")
    world.settle()
    world.calls.clear()
    assert run(world, FAILOVER)["retcode"] == 0 and is_stable(world)


def list_calls_after_finish(world):
    return [later for earlier, later in itertools.pairwise(world.called) if earlier == "corosync.finish"]


def count_jobs(world, function):
    return sum(len(nodes) for called, nodes, _arguments in world.calls if called == function)


def test_the_facts_after_a_link_change_come_with_its_end():
    with open_site() as world:
        fail_over(world)
        assert list_calls_after_finish(world) == ["pve_node.names"]
        assert count_jobs(world, "pve_node.publish_address") == 3
        world.sim.dead.clear()
        world.settle()
        world.nodes.sleep(600)
        world.calls.clear()
        assert run(world, FAILBACK)["retcode"] == 0
        assert list_calls_after_finish(world) == ["pve_node.names", "corosync.exit_facts"]


def test_facts_that_did_not_come_with_the_end_are_asked_for():
    with open_site() as world:
        world.nodes.returns["corosync.finish", "pve3"] = {"held": True, "facts": None}
        fail_over(world)
        assert list_calls_after_finish(world) == ["corosync.facts"]


@pytest.mark.parametrize("asked", [["pve1"], ["pve1", "pve2", "pve3"]], ids=["one is asked", "one has none"])
def test_the_facts_that_some_nodes_return_do_not_count_for_all(asked):
    with open_site() as world:
        world.nodes.returns["corosync.finish", "pve3"] = {"held": True, "facts": None}
        backend = ManagedCluster(Master(world, ""), None)
        backend.gather()
        backend.call_nodes(asked, "corosync.finish", {"txn": "1", "facts": {"quick": True}}, 5)
        assert [*backend.gather()[0].answered] == world.running
