"""Whatever the pillar says, the firewall state leaves the members their links and their SSH."""

import copy
import json
from unittest import mock

import pytest
from pve_corosync.node import etc_pve_client, firewall_access

from tests.support.incidents.world import open_plain_world
from tests.support.simulator import simulation
from tests.support.simulator.firewall_scenes import (
    THREE,
    apply_state,
    edit_by_hand,
    has_ssh,
    is_settled,
    load_table_of_an_earlier_release,
)
from tests.support.simulator.simulated_minion import PeerSsh

ON = "[OPTIONS]\nenable: 1\n"
BACKENDS = pytest.mark.parametrize("cluster_fw", [None, ON], ids=["nftables", "pve-firewall"])


@pytest.fixture
def world():
    with open_plain_world(THREE) as world:
        world.pillar["firewall"] = {"management": []}
        yield world


def is_whole(world):
    return world.sim.partitions() == [[*THREE]] and has_ssh(world)


def replace_text(pillar, old, new):
    pillar["nodes"] = json.loads(json.dumps(pillar["nodes"]).replace(old, new))


def make_foreign(pillar):
    replace_text(pillar, "10.66.0.", "10.99.0.")
    pillar["cluster_name"] = "test"


def swap_addresses(pillar):
    one, two = (pillar["nodes"][name]["addresses"] for name in THREE[:2])
    one["vrack"], two["vrack"] = two["vrack"], one["vrack"]


MISTAKES = {
    "a typo": lambda pillar: replace_text(pillar, "10.66.0.2", "10.66.0.22"),
    "a new subnet": lambda pillar: replace_text(pillar, "10.66.0.", "10.77.0."),
    "swapped addresses": swap_addresses,
    "a member is missing": lambda pillar: pillar["nodes"].pop("pve3"),
    "another cluster": make_foreign,
    "invalid": lambda pillar: pillar.update(layout="none"),
}


@BACKENDS
def test_the_rules_admit_the_members_and_no_stranger(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    assert all(row["result"] and row["changes"] for row in apply_state(world))
    assert is_whole(world) and is_settled(world) and not world.sim.admits_ssh("10.66.0.200", "pve1")


@BACKENDS
@pytest.mark.slow
def test_a_removal_closes_the_firewall_to_the_addresses_of_the_node(design_world, cluster_fw):
    world = design_world("guide/3/generated")
    world.nodes.cluster_fw = cluster_fw
    world.pillar["firewall"] = {"management": []}
    apply_state(world)
    world.power_off("pve3")
    world.settle()

    def list_admitted(name):
        own = world.pillar["nodes"][name]["addresses"].values()
        return {world.sim.admits_ssh(address, member) for address in own for member in THREE[:2]}

    assert world.type("salt-run corosync.remove pve3 test=True")[0]["retcode"] == 0
    assert list_admitted("pve3") == {True}
    assert world.type("salt-run corosync.remove pve3")[0]["retcode"] == 0
    assert [*map(list_admitted, THREE)] == [{True}, {True}, {False}]


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["silent minions", "silent pmxcfs"])
def test_a_removal_during_a_failover_takes_the_node_out_of_its_entries(design_world, monkeypatch, fault):
    world = design_world("guide/3/generated")
    world.nodes.cluster_fw = "[OPTIONS]\nenable: 1\n"
    assert world.type("salt-run corosync.failover degraded")[0]["retcode"] == 0
    world.power_off("pve3")
    world.settle()

    def list_admitted():
        public = {name: row["addresses"]["public"] for name, row in world.pillar["nodes"].items()}
        return [name for name in THREE if world.sim.admits_ssh(public[name], "pve1")]

    def remove():
        report = world.type("salt-run corosync.remove pve3")[0]
        assert report["retcode"] == 0
        return {item["code"] for item in report["findings"]} & {"firewall-missing", "remove-in-pillar"}

    def release_without_pmxcfs(gone, release=firewall_access.release_removed_node):
        with mock.patch.object(etc_pve_client, "read", side_effect=etc_pve_client.NoAnswer("/etc/pve hangs")):
            return release(gone)

    with monkeypatch.context() as patch:
        if fault == "silent pmxcfs":
            patch.setattr(firewall_access, "release_removed_node", release_without_pmxcfs)
        else:
            patch.setattr(world.nodes, "returns", {("pve_firewall.dismiss", name): "late" for name in THREE})
        assert remove() == {"firewall-missing"} and list_admitted() == [*THREE]

    assert remove() == {"remove-in-pillar"}
    assert list_admitted() == [*THREE[:2]] and "pve3" not in world.nodes.cluster_fw


@BACKENDS
def test_the_address_of_a_member_is_never_dismissed(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    apply_state(world)
    world._get_minion("pve1").call("pve_firewall.dismiss", ["10.66.0.2"])
    assert is_whole(world)


@BACKENDS
@pytest.mark.parametrize("has_rules", [False, True], ids=["first rules", "later"])
@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_wrong_pillar_shuts_no_member_out(world, cluster_fw, mistake, has_rules):
    world.nodes.cluster_fw = cluster_fw
    if has_rules:
        apply_state(world)
    MISTAKES[mistake](world.pillar)
    for name in THREE:
        apply_state(world, [name])
        assert is_whole(world)
    assert is_settled(world)


@pytest.mark.parametrize(
    ("file", "rule"),
    [
        ("firewall/cluster.fw", "IN ACCEPT -source +dc/management -p tcp -dport 9100"),
        ("nodes/pve2/host.fw", "IN ACCEPT -source +dc/management -p tcp -dport 9100"),
        ("firewall/100.fw", "IN ACCEPT -source +dc/management"),
    ],
)
def test_a_rule_that_names_the_set_management_gets_it(world, file, rule):
    world.nodes.cluster_fw = ON
    world.sim.write_etc_pve("pve1", ".vmlist", json.dumps({"ids": {"100": {"node": "pve3"}}}))
    world.sim.write_etc_pve("pve1", file, f"{ON}[RULES]\n{rule}\n")
    for name in THREE:
        world._get_minion(name).apply_state("pve_firewall.managed")
    entries = world.nodes.cluster_fw.partition("[IPSET management]")[2].partition("[")[0]
    assert "10.66.0.2" in entries and is_whole(world) and is_settled(world)


def test_a_set_that_is_made_for_a_rule_keeps_the_local_network_in_proxmox_firewall(world):
    world.nodes.cluster_fw = f"{ON}[RULES]\nIN ACCEPT -source +dc/management -p tcp -dport 9100\n"
    world.sim.write_etc_pve("pve1", "nodes/pve2/host.fw", "[OPTIONS]\nnftables: 1\n")
    apply_state(world, ["pve1"])
    assert "10.66.0.0/24" in world.nodes.cluster_fw.partition("[IPSET management]")[2].partition("[")[0]


def test_the_state_names_a_wrong_address_of_its_node(world):
    MISTAKES["a typo"](world.pillar)
    [result] = apply_state(world, ["pve2"])
    assert result["result"] and "corosync:nodes:pve2:addresses:vrack" in result["warnings"][0]


@BACKENDS
@pytest.mark.parametrize("mistake", ["another cluster", "invalid"])
def test_a_pillar_that_cannot_be_applied_still_admits_a_link_that_was_added_by_hand(
    world, cluster_fw, mistake
):
    world.nodes.cluster_fw = cluster_fw
    apply_state(world)
    edit_by_hand(world, {0: "vrack", 1: "third"})
    assert world.sim.up("pve1", "pve2") == {0, 1} and not has_ssh(world, "third")
    MISTAKES[mistake](world.pillar)
    results = apply_state(world)
    assert results[0]["changes"] and not any(row["result"] for row in results)
    assert has_ssh(world, "third") and not world.sim.admits_ssh("10.99.0.2", "pve1")


def test_a_standalone_node_with_the_pillar_of_a_cluster_keeps_its_ssh(world):
    world.sim.daemons["pve3"].wipe()
    del world.pillar["nodes"]["pve3"]
    [result] = apply_state(world, ["pve3"])
    assert not result["result"] and "corosync:nodes" in result["comment"]
    assert world.sim.admits_ssh("10.66.0.200", "pve3")


@BACKENDS
def test_an_address_is_closed_once_nothing_uses_it(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    edit_by_hand(world, {0: "vrack", 1: "third"})
    apply_state(world)
    assert has_ssh(world, "third")
    edit_by_hand(world, {0: "vrack"})
    apply_state(world)
    assert is_whole(world) and not any(world.sim.admits_ssh("192.0.2.2", name) for name in THREE)


@BACKENDS
def test_a_second_renumbering_closes_no_address_while_the_names_are_half_moved(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    apply_state(world)
    moved = world.sim.daemons["pve1"]
    moved.published = moved.hosts["pve1"] = "198.51.100.1"
    replace_text(world.pillar, "10.66.0.", "10.77.0.")
    replace_text(world.pillar, "198.51.100.", "192.0.2.")
    apply_state(world)
    assert world.sim.admits_ssh("198.51.100.2", "pve1") and is_settled(world)


@BACKENDS
def test_a_second_address_of_a_name_keeps_no_other_address_open(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    for name, daemon in world.sim.daemons.items():
        daemon.hosts[f"{name}.example.com {name}"] = f"2001:db8::{daemon.number}"
    apply_state(world)
    replace_text(world.pillar, "198.51.100.", "192.0.2.")
    apply_state(world)
    assert is_whole(world) and not world.sim.admits_ssh("198.51.100.2", "pve1")


@BACKENDS
def test_a_line_of_the_hosts_file_that_is_not_published_changes_no_rule(world, cluster_fw):
    """A failover takes the name from such a line, and the failback restores it."""
    world.nodes.cluster_fw = cluster_fw
    apply_state(world)
    world.sim.daemons["pve1"].hosts["pve1.example.com pve1"] = "2001:db8::1"
    assert is_settled(world)


@BACKENDS
def test_an_address_that_only_some_daemons_run_stays_until_the_last_has_left_it(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    daemons = world.sim.daemons
    stored = daemons["pve1"].local
    for name in ("pve1", "pve2"):
        daemons[name].start(simulation.conf({0: "vrack", 1: "third"}, THREE, daemons[name].version))
        daemons[name].local = stored
    for name in ("pve1", "pve2"):
        apply_state(world)
        assert is_settled(world) and world.sim.admits_ssh("192.0.2.1", "pve2")
        daemons[name].start(stored)
    apply_state(world)
    assert is_settled(world) and not world.sim.admits_ssh("192.0.2.1", "pve2")


@BACKENDS
def test_nothing_is_closed_while_corosync_does_not_say_what_it_runs(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    apply_state(world)
    replace_text(world.pillar, "198.51.100.", "192.0.2.")
    for daemon in world.sim.daemons.values():
        daemon.runs = daemon.name != "pve1"
    world.sim.harm("pve1", "corosync hangs")
    apply_state(world, ["pve1"])
    assert world.sim.admits_ssh("198.51.100.2", "pve1")


@BACKENDS
def test_the_addresses_of_migration_are_asked_for_once_and_admitted(world, cluster_fw, monkeypatch):
    world.nodes.cluster_fw = cluster_fw
    world.nodes.datacenter_cfg = "migration: secure,network=198.51.100.0/24\n"
    right = copy.deepcopy(world.pillar["nodes"])
    replace_text(world.pillar, "198.51.100.2", "198.51.100.22")
    apply_state(world)
    assert has_ssh(world, "public") and is_settled(world)
    world.pillar["nodes"] = right
    apply_state(world)
    assert not world.sim.admits_ssh("198.51.100.22", "pve1")
    del world.pillar["layouts"]["degraded"]
    for row in right.values():
        del row["addresses"]["public"]
    apply_state(world)
    monkeypatch.setattr(PeerSsh, "ask", lambda *_: pytest.fail("another node was asked"))
    assert has_ssh(world, "public") and is_settled(world)


def test_rules_in_a_cluster_fw_that_is_off_follow_the_members(world):
    world.nodes.cluster_fw = ON
    apply_state(world)
    world.nodes.cluster_fw = world.nodes.cluster_fw.replace("enable: 1", "enable: 0")
    edit_by_hand(world, {0: "vrack", 1: "third"})
    apply_state(world)
    world.nodes.cluster_fw = world.nodes.cluster_fw.replace("enable: 0", "enable: 1")
    assert has_ssh(world, "third")


@BACKENDS
def test_one_highstate_without_quorum_replaces_a_table_that_drops_the_members(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    load_table_of_an_earlier_release(world, ["10.77.0.1", "10.77.0.2", "10.77.0.3"])
    assert not any(map(world.sim.has_quorum, THREE))
    apply_state(world)
    assert is_whole(world)


def test_an_invalid_pillar_leaves_no_member_dropped_by_a_table_beside_the_firewall_of_proxmox_ve(world):
    load_table_of_an_earlier_release(world, ["10.77.0.1", "10.77.0.2", "10.77.0.3"])
    world.nodes.cluster_fw = ON
    MISTAKES["invalid"](world.pillar)
    apply_state(world)
    assert is_whole(world)
