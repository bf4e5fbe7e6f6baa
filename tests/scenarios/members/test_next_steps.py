"""Screens that a node which is off, a dead network or a reinstalled arbiter could lead in a circle."""

import pytest

from tests.support.screen_rules import COMMAND


def list_codes(report):
    return [item["code"] for item in report["findings"]]


@pytest.mark.parametrize(
    ("fault", "cause"), [("it is off", "probe-silent"), ("corosync is stopped", "corosync-stopped")]
)
def test_the_probe_takes_no_running_link_for_a_stranger_on_its_port(design_world, fault, cause):
    world = design_world("guide/3/generated")
    world.sim.harm("pve3", fault)
    world.settle()

    report = world.run("corosync.probe", "nominal")

    assert report["retcode"] == 1
    assert cause in list_codes(report)
    assert "port-busy" not in list_codes(report)


def test_names_that_belong_on_a_dead_network_move_after_its_repair(design_world):
    world = design_world("guide, migration network/2/generated")
    world.sim.dead = {"private"}
    assert world.run("corosync.failover")["retcode"] == 0
    world.pillar["layouts"]["nominal"]["links"] = {0: {"network": "bulk"}}
    assert world.run("corosync.apply", "nominal")["result"] == "reached"

    verdict = world.ask_status()
    assert verdict["after_repair"] == ["private"]

    world.sim.dead = set()
    world.settle()
    assert world.follow(verdict["command"])["retcode"] == 0
    assert world.ask_status()["kind"] == "healthy"


def test_status_names_the_command_that_sets_a_reinstalled_arbiter_up(design_world):
    world = design_world("guide/2/generated")
    world.pillar["device"] = world.sim.add_arbiter("203.0.113.7", "arbiter")
    world.run("corosync.device")
    world.sim.arbiters["203.0.113.7"].reinstall()

    (command,) = COMMAND.findall("\n".join(world.ask_status()["also"]))

    assert world.type(command)[0]["retcode"] == 0
    assert world.ask_status()["kind"] == "healthy"


@pytest.mark.parametrize("line", ["ready pve1", "reboot pve1 test=True", "reboot pve1", "remove pve3"])
def test_a_command_on_nodes_warns_that_two_clusters_have_the_name(design_world, line):
    world = design_world("guide/3/generated")
    world.master_fields["pillar"] = lambda minion: {"corosync": pillars[minion]}
    other = world.pillar | {"nodes": {"old1": world.pillar["nodes"]["pve1"] | {"minion": "old1"}}}
    pillars = dict.fromkeys(world.node_of, world.pillar) | {"old1": other}
    world.master_fields["accepted"] = lambda target, kind: (
        {*pillars} & {*target} if kind == "list" else {*pillars}
    )
    assert "cluster-claimed" in list_codes(world.run("corosync.status"))

    (report,) = world.type(f"salt-run corosync.{line}")

    assert "cluster-claimed" in list_codes(report)
