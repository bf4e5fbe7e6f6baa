"""The firewall state admits no address of the pillar that its node contradicts."""

import pytest
from pve_corosync.node.foreign_addresses import RECORD

from tests.support.incidents.reinstallation import reinstall
from tests.support.incidents.world import open_plain_world
from tests.support.simulator.firewall_scenes import THREE, apply_state, has_ssh, is_settled
from tests.support.simulator.simulated_minion import PeerSsh

BACKENDS = pytest.mark.parametrize(
    "cluster_fw", [None, "[OPTIONS]\nenable: 1\n"], ids=["nftables", "pve-firewall"]
)


@pytest.fixture
def world():
    with open_plain_world(THREE) as world:
        world.pillar["firewall"] = {"management": []}
        yield world


REAL = "198.51.100.2"
TYPOS = pytest.mark.parametrize("typo", ["198.51.100.22", "198.15.100.2"], ids=["same subnet", "another"])


def mistype_public(world, typo):
    world.pillar["nodes"]["pve2"]["addresses"]["public"] = typo
    world.sim.gone |= {("third", name) for name in THREE}


def list_admitting(world, address):
    return [name for name in world.running if world.sim.admits_ssh(address, name)]


def forbid_questions(monkeypatch):
    monkeypatch.setattr(PeerSsh, "ask", lambda *_: pytest.fail("another node was asked"))


@BACKENDS
@TYPOS
@pytest.mark.parametrize("has_rules", [False, True], ids=["first rules", "later"])
def test_a_mistyped_address_is_never_admitted(world, cluster_fw, typo, has_rules, monkeypatch):
    world.nodes.cluster_fw = cluster_fw
    if has_rules:
        apply_state(world)
    mistype_public(world, typo)
    for name in THREE:
        [result] = apply_state(world, [name])
        assert not world.sim.admits_ssh(typo, name) and world.sim.admits_ssh(REAL, name)
        assert result["result"] and "corosync:nodes:pve2:addresses:public" in result["warnings"][0]
    forbid_questions(monkeypatch)
    assert is_settled(world) and has_ssh(world, "public")
    world.pillar["nodes"]["pve2"]["addresses"]["public"] = REAL
    assert is_settled(world) and RECORD not in world.sim.read_etc_pve("pve1")


@BACKENDS
@TYPOS
def test_an_offline_node_is_admitted_until_it_contradicts_the_pillar(world, cluster_fw, typo):
    world.nodes.cluster_fw = cluster_fw
    mistype_public(world, typo)
    world.power_off("pve2")
    world.settle()
    apply_state(world, world.running)
    assert list_admitting(world, typo) == ["pve1", "pve3"]
    world.boot("pve2")
    world.settle()
    apply_state(world, ["pve2", "pve1", "pve3"])
    assert not list_admitting(world, typo) and has_ssh(world, "public")
    world.power_off("pve2")
    world.settle()
    assert not any(row["changes"] for row in apply_state(world, world.running))


@BACKENDS
def test_an_address_is_admitted_once_its_node_has_it(world, cluster_fw, monkeypatch):
    world.nodes.cluster_fw = cluster_fw
    mistype_public(world, "198.51.100.22")
    apply_state(world)
    addresses = world.sim.addresses
    new = {"pve2": {"added": ["198.51.100.22/24"]}}
    monkeypatch.setattr(world.sim, "addresses", lambda name: addresses(name) | new.get(name, {}))
    apply_state(world, ["pve2", "pve1", "pve3"])
    assert list_admitting(world, "198.51.100.22") == [*THREE] and is_settled(world)


@BACKENDS
def test_a_lost_card_and_a_node_that_has_yet_to_join_stay_admitted(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    world.sim.gone |= {("public", "pve2"), ("third", "pve2")}
    world.pillar["nodes"]["pve4"] = {
        "nodeid": 40,
        "addresses": {"vrack": "10.66.0.4", "public": "203.0.113.4"},
    }
    apply_state(world)
    assert list_admitting(world, REAL) == list_admitting(world, "203.0.113.4") == [*THREE]


@BACKENDS
def test_swapped_addresses_stay_admitted_while_one_of_the_two_nodes_is_offline(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    one, two = (world.pillar["nodes"][name]["addresses"] for name in THREE[:2])
    one["public"], two["public"] = two["public"], one["public"]
    world.power_off("pve2")
    world.settle()
    apply_state(world, world.running)
    assert list_admitting(world, REAL) == list_admitting(world, "198.51.100.1") == ["pve1", "pve3"]


def test_a_damaged_record_is_replaced_and_the_removal_deletes_it(world):
    mistype_public(world, "198.51.100.22")
    world.sim.write_etc_pve("pve1", RECORD, '{"wrong": [7]}')
    apply_state(world)
    assert not list_admitting(world, "198.51.100.22")
    assert RECORD in world._get_minion("pve1").call("pve_firewall.remove")["removed"]
    assert RECORD not in world.sim.read_etc_pve("pve1")


def test_the_table_is_removed_without_quorum(world):
    mistype_public(world, "198.51.100.22")
    apply_state(world)
    world.power_off("pve2")
    world.power_off("pve3")
    world.settle()
    assert not world.sim.admits_ssh("203.0.113.50", "pve1")
    world._get_minion("pve1").call("pve_firewall.remove")
    assert world.sim.admits_ssh("203.0.113.50", "pve1")


@BACKENDS
def test_a_node_that_is_reinstalled_with_the_pillars_address_loses_its_old_one(world, cluster_fw):
    """The pillar gets the address of the new server while the old one still runs."""
    world.nodes.cluster_fw = cluster_fw
    new = "198.51.100.22"
    mistype_public(world, new)
    apply_state(world)
    assert list_admitting(world, REAL) == [*THREE] and not list_admitting(world, new)

    world.sim.renumber("public", "pve2", new)
    reinstall(world, "pve2")
    join = world.nodes.pvecm_add

    def join_through_firewall(*args, **options):
        assert {"pve1", "pve3"} <= {*list_admitting(world, new)}
        return join(*args, **options)

    world.nodes.pvecm_add = join_through_firewall
    assert world.run("corosync.rebuild", "pve2")["result"] == "rebuilt"
    apply_state(world)
    assert list_admitting(world, new) == [*THREE] and not list_admitting(world, REAL)
    assert RECORD not in world.sim.read_etc_pve("pve1") and is_settled(world)
