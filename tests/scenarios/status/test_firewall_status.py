"""What status, plan and probe say of this project's firewall rules."""

import pytest

from tests.support.incidents.world import open_plain_world
from tests.support.simulator import simulation
from tests.support.simulator.firewall_scenes import (
    THREE,
    apply_state,
    edit_by_hand,
    load_table_of_an_earlier_release,
)

MINIONS = ",".join(map(simulation.minion, THREE))
APPLY_RULES = f"salt -L {MINIONS} state.apply corosync.firewall"
WITH_TYPO = ["10.66.0.1", "10.66.0.22", "10.66.0.33"]


@pytest.fixture
def world():
    with open_plain_world(THREE) as world:
        yield world


def list_codes(report):
    return [item["code"] for item in report["findings"]]


def test_status_names_the_state_if_an_old_table_has_cost_the_quorum(world):
    load_table_of_an_earlier_release(world, WITH_TYPO)
    verdict = world.ask_status()
    assert (verdict["kind"], verdict["command"]) == ("no-quorum", APPLY_RULES)
    assert "failover" not in verdict and "10.66.0.2" in verdict["text"]
    apply_state(world)
    assert world.ask_status()["kind"] == "healthy"


def test_the_command_of_a_console_admits_the_members_without_a_master(world):
    load_table_of_an_earlier_release(world, WITH_TYPO)
    world.has_master = False
    for name in THREE:
        world.type(world.ask_status(console=name)["command"], [name])
    assert all(map(world.sim.has_quorum, THREE))


def test_a_cut_is_blamed_on_the_network_although_the_nodes_have_an_old_table(world):
    load_table_of_an_earlier_release(world, [simulation.address("vrack", number) for number in (1, 2, 3)])
    world.sim.dead.add("vrack")
    world.settle()
    assert "corosync.failover" in world.ask_status()["command"]


@pytest.mark.parametrize("cluster_fw", [None, "[OPTIONS]\nenable: 1\n"], ids=["nftables", "pve-firewall"])
def test_status_names_the_state_if_restricted_ssh_keeps_a_new_member_out(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    world.pillar["firewall"] = {"management": []}
    daemons = world.sim.daemons
    joined = daemons["pve1"].local
    listed = world.pillar["nodes"].pop("pve3")
    absent = daemons.pop("pve3")
    for daemon in daemons.values():
        daemon.cluster = simulation.conf({0: "vrack"}, THREE[:2], daemon.version)
        daemon.start(daemon.cluster)
    apply_state(world, THREE[:2])
    daemons["pve3"], world.pillar["nodes"]["pve3"] = absent, listed
    absent.etc_pve_version = -1
    for daemon in daemons.values():
        daemon.cluster = joined
        daemon.start(joined)
    world.settle()
    assert world.sim.partitions() == [[*THREE]]
    verdict = world.ask_status()
    assert verdict["command"].endswith("state.apply corosync.firewall") and "pve3" in verdict["text"]
    apply_state(world, THREE[:2])
    assert world.ask_status()["kind"] == "healthy"


def test_a_pending_link_needs_no_highstate_for_its_rules(world):
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    assert world.ask_status()["command"] == "salt-run corosync.apply"


def test_status_warns_of_open_ports_on_a_public_network_and_keeps_its_exit_code(world):
    world.sim.exposed = frozenset({"public"})
    assert "firewall-missing" not in list_codes(world.run("corosync.status"))
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    edit_by_hand(world, {0: "vrack", 1: "public"})
    report = world.run("corosync.status")
    [warning] = [item for item in report["findings"] if item["code"] == "firewall-missing"]
    assert (report["retcode"], warning["severity"], warning["command"]) == (0, "warning", APPLY_RULES)
    apply_state(world)
    assert "firewall-missing" not in list_codes(world.run("corosync.status"))
