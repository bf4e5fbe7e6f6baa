"""The failback after the migration network has returned with another subnet."""

import pytest

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

pytestmark = pytest.mark.slow

#: ``{design: (the network that fails, its subnet in datacenter.cfg)}``
MIGRATION = {"guide": ("private", "10.66.0.0/24"), "recommended": ("bulk", "10.20.0.0/24")}
NEW_LINE = "migration: secure,network=10.99.0.0/24"


def run(world, command):
    return world.type(f"salt-run corosync.{command}")[0]


def fail_over_and_repair(world, design, is_renumbered=True):
    network, subnet = MIGRATION[design]
    world.nodes.datacenter_cfg = f"migration: network={subnet},type=insecure\n"
    world.sim.dead.add(network)
    world.settle()
    assert run(world, "failover")["retcode"] == 0
    world.sim.repair(network)
    for number, name in enumerate(world.running if is_renumbered else (), 1):
        address = world.pillar["nodes"][name]["addresses"][network] = f"10.99.0.{number}"
        world.sim.renumber(network, name, address)
    world.settle()


def open_cluster(design):
    return build_world(Sequence.parse(f"{design}/3/generated"))


@pytest.mark.parametrize("command", ["failback", "failback force=primary-dead"])
@pytest.mark.parametrize("design", MIGRATION)
def test_the_failback_ends_without_the_old_subnet_and_names_the_new_line(design, command):
    with open_cluster(design) as world:
        fail_over_and_repair(world, design)
        report = run(world, command)
        assert report["retcode"] == 0, report["findings"]
        assert (world.nodes.datacenter_cfg, world.nodes.replaced) == ("migration: secure\n", {})
        (item,) = [item for item in report["findings"] if item["code"] == "datacenter-network-none"]
        assert item["data"]["network"] == MIGRATION[design][1] and NEW_LINE in item["remedy"]
        assert not world.nodes.certified_earlier
        states = world.highstate("pve1")
        assert all(state["result"] for state in states.values())
        assert [name for name, state in states.items() if state["changes"]] == ["pve_firewall.managed"]
        assert run(world, "status")["retcode"] == 0


def test_a_failback_by_highstate_does_the_same():
    with open_cluster("guide") as world:
        world.pillar["failback"] = "auto"
        fail_over_and_repair(world, "guide")
        states = [state for name in world.running for state in world.highstate(name).values()]
        assert all(state["result"] for state in states), states
        assert (world.nodes.datacenter_cfg, world.nodes.replaced) == ("migration: secure\n", {})
        assert any(NEW_LINE in " ".join(state["comment"].split()) for state in states)


def test_the_record_of_an_earlier_release_gets_no_guessed_subnet():
    with open_cluster("recommended") as world:
        fail_over_and_repair(world, "recommended")
        record = world.nodes.replaced
        del record["migration"]["pillar"]
        world.nodes.replaced = record
        report = run(world, "failback")
        assert report["retcode"] == 0 and world.nodes.replaced == {}
        assert any("migration: secure,network=SUBNET" in item["remedy"] for item in report["findings"])


def test_a_subnet_that_the_nodes_still_have_is_restored():
    with open_cluster("recommended") as world:
        fail_over_and_repair(world, "recommended", is_renumbered=False)
        assert run(world, "failback")["retcode"] == 0
        assert world.nodes.datacenter_cfg == "migration: network=10.20.0.0/24,type=insecure\n"
