"""Clusters that people have reported, with made-up names and addresses: from the day to the outage."""

import pytest
from pve_corosync.diagnosis import status
from pve_corosync.findings import errors
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config, parse_pillar

from tests.support.builders import reported, rules_world
from tests.support.builders.adoption import adopted
from tests.support.builders.clusters import as_cluster, plan_to
from tests.support.incidents.outages import boot
from tests.support.simulator import simulation

THREE = ["pve1", "pve2", "pve3"]


def verdict(given, seen):
    return status.build_status("prod", parse_pillar(given), as_cluster(seen), [])["verdict"]


# ---- a file that was edited by hand, and a reboot ----------------------------------------------------------


@pytest.fixture
def world(plain_world):
    return plain_world(THREE)


def against_reboot(world, node):
    return {item["code"] for item in world.run("corosync.ready", node)["findings"]}


def type_what_status_names(world):
    world.follow(world.ask_status()["command"])


@pytest.mark.parametrize("rebooted", [False, True])
def test_another_cipher_in_the_file_of_one_node_is_named(world, rebooted):
    """corosync#666: ``crypto_cipher: none`` wins over ``secauth: on``, and the others drop its packets."""
    daemon = world.sim.daemons["pve3"]
    daemon.local = daemon.local.replace("  secauth", "  crypto_cipher: none\n  crypto_hash: none\n  secauth")
    assert world.ask_status()["kind"] == "next-start"
    assert against_reboot(world, "pve3") == {"reboot-start"}
    if rebooted:
        boot(world.sim, "pve3")
        daemon.crypt = "none"
        assert world.ask_status()["command"] == "salt pve3.site.example corosync.apply rejoin=True"
    type_what_status_names(world)
    assert world.sim.partitions() == [THREE]
    assert against_reboot(world, "pve3") == set()


@pytest.mark.parametrize("wanted", ["nominal", "moved"])
@pytest.mark.parametrize("rebooted", [0, 1, 2])
def test_new_addresses_that_the_daemons_refused_to_reload_are_named(world, wanted, rebooted):
    """The owner goes on, and reboots the nodes one by one."""
    world.pillar["layouts"]["moved"] = {"links": {0: {"network": "public"}}, "primary": "public"}
    world.pillar["layout"] = wanted
    for daemon in world.sim.daemons.values():
        daemon.local = daemon.cluster = simulation.conf({0: "public"}, THREE, 6)
    world.sim.change(THREE)
    assert world.ask_status()["kind"] == "next-start"
    for name in THREE[:rebooted]:
        assert "reboot-start" in against_reboot(world, name)
        boot(world.sim, name)
    type_what_status_names(world)
    assert world.sim.partitions() == [THREE]
    assert all(daemon.runs_its_file() for daemon in world.sim.daemons.values())


# ---- a cluster is adopted, and then a network fails --------------------------------------------------------


def assert_fails_over(given, seen, network):
    """Link 0 is cut."""
    assert given["layouts"]["degraded"]["primary"] == network
    assert verdict(given, reported.cut(seen))["command"] == "salt-run corosync.failover"
    plan = plan_to(load_config(given).get_layout("degraded"), seen)
    assert plan.steps and not errors(plan.findings)


def test_the_second_card_may_have_another_name_on_each_node():
    cards = {}
    for number, card in enumerate(("enp8s0", "enp7s0", "eno2"), 1):
        cards[f"pve{number}"] = {"vmbr0": f"10.66.0.{number}/24", card: f"10.9.0.{number}/24"}
    seen = reported.world(simulation.conf({0: "vrack"}, THREE, 5), cards)
    assert_fails_over(adopted(seen)[0], seen, "lan")


def test_seven_nodes_with_all_vlans_on_one_bond_are_diagnosed(monkeypatch):
    """The VLAN on another bond does not reach the witness."""
    cards = {}
    for number in range(1, 8):
        name = f"pve{number}"
        cards[name] = {"vmbr0.114": f"10.66.0.{number}/26", "vmbr0.115": f"10.50.2.{number}/25"}
        if number < 7:
            cards[name]["vmbr1.118"] = f"10.50.3.{number}/25"
        monkeypatch.setitem(rules_world.VRACK, name, f"10.66.0.{number}")
        monkeypatch.setitem(rules_world.PUBLIC, name, f"198.51.100.{number}")
    seen = reported.world(simulation.conf({0: "vrack"}, list(cards), 5), cards)
    for name, facts in seen["nodes"].items():
        facts["cards"] = {card: ["nic0", "nic2"] if "vmbr0" in card else ["nic1"] for card in cards[name]}
    given, head = adopted(seen)
    about = {"layout": "degraded", "first": "vmbr0.114", "second": "vmbr0.115", "cards": ["nic0", "nic2"]}
    assert format_message("adopted-failover/together", **about) in head
    assert_fails_over(given, seen, "vmbr0.115")


def test_a_cable_that_is_only_for_migrations_is_diagnosed():
    cards = {f"pve{n}": {"vmbr0": f"10.66.0.{n}/24", "enp2s0": f"192.0.2.{n}/24"} for n in (1, 2)}
    seen = reported.cut(reported.world(simulation.conf({0: "vrack", 1: "third"}, list(cards), 5), cards), 1)
    for facts in seen["nodes"].values():
        for fate in facts["next_boot"]["addresses"].values():
            fate["fate"] = "elsewhere"
    given, head = adopted(seen)
    assert format_message("note-down", link=1, network="enp2s0") in head
    assert format_message("first-plan/empty") in head
    assert verdict(given, seen)["kind"] == "dead-link"
    given["layouts"]["nominal"]["links"][1]["optional"] = True
    assert verdict(given, seen)["ok"]
    outage = verdict(given, reported.cut(seen))
    assert (outage["kind"], outage["command"]) == ("no-quorum", "")
    assert "enp2s0" in outage["text"], "plugging it in would help"
