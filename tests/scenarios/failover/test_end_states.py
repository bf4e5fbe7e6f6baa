"""What a plan may leave behind: a sound link between any two nodes, and the failed network ranked last."""

import pytest

pytest.importorskip("salt")

from tests.support.simulator.failback_site import FAILBACK, FAILOVER, list_codes, list_links, open_site, run

pytestmark = pytest.mark.slow

APPLY = "salt-run corosync.apply"


def lose_node_and_network(world, network, percent):
    world.power_off("pve3")
    if percent == 100:
        world.sim.dead.add(network)
    else:
        world.sim.lose(network, percent)
    world.settle()


@pytest.mark.parametrize("pillar", ["generated", "old", "bare"])
@pytest.mark.parametrize("percent", [30, 100])
def test_a_link_that_is_kept_for_an_offline_node_ranks_last(pillar, percent):
    with open_site(pillar=pillar) as world:
        lose_node_and_network(world, "private", percent)
        assert run(world, f"{FAILOVER} skip=pve3")["retcode"] == 0
        assert list_links(world) == ["public", "private"] and not world.sim.is_disturbed("pve1")
        assert run(world, f"{FAILOVER} skip=pve3")["result"] == "already"


@pytest.mark.parametrize("priorities", [(20, 10), (255, 254), (5, 5)])
def test_a_link_kept_for_an_offline_node_ranks_last_whatever_its_priority_was(priorities):
    with open_site("recommended") as world:
        for number, priority in enumerate(priorities):
            world.pillar["layouts"]["nominal"]["links"][number]["priority"] = priority
        assert run(world, APPLY)["retcode"] == 0
        lose_node_and_network(world, "ring0", 30)
        results = [run(world, f"{FAILOVER} avoid-ring0 skip=pve3")["result"] for _ in range(2)]
        assert results == ["reached", "already"] and list_links(world) == ["ring1", "ring0"]


def test_a_failback_after_a_poor_repair_is_refused_while_a_node_is_offline():
    with open_site() as world:
        lose_node_and_network(world, "private", 100)
        run(world, f"{FAILOVER} skip=pve3")
        world.sim.repair("private")
        world.sim.lose("private", 20)
        assert run(world, f"{FAILBACK} skip=pve3")["result"] == "refused"
        assert list_links(world) == ["public", "private"]


@pytest.mark.parametrize("line", [APPLY, "salt-call --local corosync.plan"])
def test_an_edit_does_not_drop_the_sound_ring_although_writes_stall_already(line):
    with open_site("recommended") as world:
        world.sim.lose("ring0", 10)
        del world.pillar["layouts"]["nominal"]["links"][1]
        report = run(world, line)
        assert report["result"] == "refused" and "network-unstable" in list_codes(report)
        assert run(world, "salt-run corosync.plan force=network-unstable")["steps"]


def test_test_writes_wait_for_their_link_even_if_it_is_optional():
    with open_site() as world:
        world.pillar["layouts"]["nominal"]["links"][1] = {
            "network": "public",
            "priority": 20,
            "optional": True,
        }
        (step,) = [step for step in run(world, "salt-run corosync.plan")["steps"] if "trial" in step]
        assert step["trial"]["links"] == [1] and 1 in step["wait"]["connected"]
