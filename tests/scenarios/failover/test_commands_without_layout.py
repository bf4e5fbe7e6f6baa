"""A command that names no layout undoes no part of a failover."""

import pytest
from pve_corosync import render

from tests.support.simulator.salt_ssh import type_over_ssh

pytestmark = pytest.mark.slow


def list_name_networks(world):
    return {world.sim.nets[address] for address in world.nodes.published().values()}


def list_link_networks(world):
    return [world.sim.nets[row["pve1"]] for row in world.sim.daemons["pve1"].links.values()]


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def fail_over_and_repair(world, network):
    world.sim.dead = {network}
    world.settle()
    assert world.run("corosync.failover")["retcode"] == 0
    world.sim.dead = set()
    world.settle()
    world.nodes.sleep(900)


def test_move_primary_does_not_return_the_names_to_a_lossy_network(design_world):
    world = design_world("recommended/3/generated")
    world.sim.lose("lan", 30, None)
    world.settle()
    world.nodes.sleep(60)
    assert world.run("corosync.failover")["retcode"] == 0 and list_name_networks(world) == {"bulk"}
    world.nodes.sleep(900)
    assert world.run("corosync.move_primary")["result"] == "already"
    assert list_name_networks(world) == {"bulk"}


def test_apply_keeps_the_failover_and_a_named_layout_still_leaves_it(design_world):
    world = design_world("guide/2/generated")
    fail_over_and_repair(world, "private")
    links = list_link_networks(world)
    assert world.run("corosync.apply", test=True)["steps"] == []
    report = world.run("corosync.apply")
    assert (report["result"], report["layout"], list_link_networks(world)) == ("already", "degraded", links)
    assert world.run("corosync.status")["retcode"] == 0
    assert world.run("corosync.apply", "nominal")["result"] == "reached"
    assert world.run("corosync.move_primary")["retcode"] == 0 and list_name_networks(world) == {"private"}


@pytest.mark.parametrize("test", [False, True])
def test_apply_fails_while_an_edit_waits_for_the_failback(design_world, test):
    world = design_world("guide/2/generated")
    fail_over_and_repair(world, "private")
    links = list_link_networks(world)
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    for _ in range(2):
        report = world.run("corosync.apply", test=test)
        assert (report["retcode"], list_errors(report), list_link_networks(world)) == (
            1,
            ["edit-waits"],
            links,
        )
        assert "salt-run corosync.failback" in "".join(render.format_report(report, 500))
        assert world.run("corosync.failover")["retcode"] == 0
    assert world.run("corosync.failback")["retcode"] == 0 and list_link_networks(world) == [
        "private",
        "public",
    ]
    assert world.run("corosync.apply")["result"] == "already"


def test_apply_takes_an_edit_of_the_failovers_own_layout(design_world):
    world = design_world("guide/2/generated")
    fail_over_and_repair(world, "private")
    del world.pillar["layouts"]["degraded"]["links"][1]
    assert world.run("corosync.apply")["result"] == "reached" and list_link_networks(world) == ["public"]


@pytest.mark.parametrize(("network", "errors"), [("bulk", []), ("lan", ["edit-waits"])])
def test_a_derived_failover_takes_an_edit_unless_that_needs_the_failed_network(design_world, network, errors):
    world = design_world("recommended/2/generated")
    fail_over_and_repair(world, "lan")
    world.pillar["layouts"]["nominal"]["links"][2] = {"network": network}
    report = world.run("corosync.apply")
    assert (report["retcode"], list_errors(report)) == (len(errors), errors)
    assert (network in list_link_networks(world)) == (not errors) and list_name_networks(world) == {"bulk"}


def apply_on_a_node(world, way, arguments=""):
    if way == "salt-ssh":
        return type_over_ssh(world, f"salt-ssh -L pve1,pve2 corosync.apply {arguments}")[-1]
    return world.type(f"salt-call --local corosync.apply {arguments}", ["pve1"])[0]


@pytest.mark.parametrize("way", ["console", "salt-ssh"])
@pytest.mark.parametrize("failover", ["salt-run corosync.failover", "salt-call --local corosync.failover"])
def test_apply_on_a_node_keeps_the_failover_too(design_world, failover, way):
    world = design_world("guide/2/generated")
    world.sim.dead = {"private"}
    world.settle()
    assert world.type(failover, ["pve1", "pve2"])[-1]["retcode"] == 0
    world.sim.dead = set()
    world.settle()
    world.nodes.sleep(900)
    links = list_link_networks(world)
    assert apply_on_a_node(world, way, "test=True")["steps"] == []
    report = apply_on_a_node(world, way)
    assert (report["result"], report["layout"], list_link_networks(world)) == ("already", "degraded", links)
    assert world.highstate("pve1") and list_name_networks(world) == {"public"}
    assert apply_on_a_node(world, way, "nominal names=True")["retcode"] == 0
    assert (list_link_networks(world), list_name_networks(world)) == (["private"], {"private"})


@pytest.mark.parametrize(("network", "errors"), [("bulk", []), ("lan", ["edit-waits"])])
def test_apply_on_a_node_takes_an_edit_or_names_its_own_failback(design_world, network, errors):
    world = design_world("recommended/2/generated")
    fail_over_and_repair(world, "lan")
    world.pillar["layouts"]["nominal"]["links"][2] = {"network": network}
    report = apply_on_a_node(world, "console")
    assert (report["retcode"], list_errors(report)) == (len(errors), errors)
    assert (network in list_link_networks(world)) == (not errors) and list_name_networks(world) == {"bulk"}
    assert not errors or report["findings"][0]["remedy"].endswith("salt-call --local corosync.failback")
