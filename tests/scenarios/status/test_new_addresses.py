"""A node lacks its address on a network: its card has failed, or the address has changed for good."""

import itertools

import pytest
from pve_corosync.messages import format_message

from tests.support.remedies.premises import RING, open_premises
from tests.support.remedies.readings import STATUS
from tests.support.remedies.terminal import Terminal
from tests.support.simulator.mailbox import check_after, take_mail
from tests.support.simulator.protected_cluster import list_name_networks, open_cluster
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

NEW = {"public": "198.51.177.23", RING: "10.66.0.23"}


def format_key(node, network):
    return f"corosync:nodes:{node}:addresses:{network}"


def read_notes(world, console=None):
    world.settle()
    return " ".join(world.ask_status(console)["also"])


def follow_status(terminal):
    """Type the commands that status names for now, and return its last verdict."""
    for _ in range(4):
        verdict = terminal.type(STATUS)["verdict"]
        if not verdict["command"] or verdict.get("after_repair"):
            return verdict
        assert not terminal.type(verdict["command"])["retcode"], verdict
    raise AssertionError(f"status does not come to an end: {verdict}")


#: ``(nodes, pillar, state before the swap, network with the new address)``
IN_CI = [("2", "plain", "repaired", "public"), ("3", "protect", "down", "public")]
SWAPS = [
    swap if swap in IN_CI else pytest.param(*swap, marks=pytest.mark.nightly)
    for swap in itertools.product("23", ("plain", "protect"), ("sound", "down", "repaired"), NEW)
]


@pytest.mark.parametrize(("nodes", "pillar", "state", "network"), SWAPS)
def test_a_swapped_server_needs_one_edit_and_then_only_the_screens(nodes, pillar, state, network):
    with open_premises(nodes, pillar, has_ha=False, state=state) as premises:
        world, terminal = premises.world, Terminal(premises)
        links = len(world.pillar["layouts"]["nominal"]["links"])
        premises.swap_server("pve2", network, NEW[network])
        notes = read_notes(world)
        assert format_key("pve2", network) in notes and NEW[network] in notes
        assert format_key("pve1", network) not in notes

        world.pillar["nodes"]["pve2"]["addresses"][network] = NEW[network]
        assert "corosync:nodes" not in read_notes(world)
        verdict = follow_status(terminal)
        if (state, network) == ("down", RING):  # the edit waits for the repair of its network
            assert verdict["kind"] == "pillar-changed", verdict
        else:
            assert verdict.get("after_repair", []) == [RING] * (state == "down"), verdict
        assert premises.list_quorate() == sorted(world.running)
        assert list_name_networks(world) == {"public" if state == "down" else RING}

        world.sim.repair(RING)
        world.settle()
        world.nodes.sleep(600)
        assert follow_status(terminal)["kind"] == "healthy"
        assert premises.list_links() == [RING, "public"][:links] and not terminal.harm


def test_the_warning_on_the_old_address_names_a_command_that_works_during_a_failover():
    with open_premises("3", "protect", has_ha=False, state="down") as premises:
        world = premises.world
        premises.swap_server("pve2", "public", NEW["public"])
        world.pillar["nodes"]["pve2"]["addresses"]["public"] = NEW["public"]
        world.settle()
        (item,) = [item for item in world.run("corosync.status")["findings"] if item["code"] == "name-astray"]
        assert world.follow(item["command"])["retcode"] == 0
        assert "name-astray" not in [item["code"] for item in world.run("corosync.status")["findings"]]


def test_the_warning_on_the_old_address_names_the_command_of_the_verdict():
    with open_premises("3", "protect", has_ha=False, state="sound") as premises:
        world = premises.world
        premises.swap_server("pve2", RING, NEW[RING])
        world.pillar["nodes"]["pve2"]["addresses"][RING] = NEW[RING]
        world.settle()
        status = world.run("corosync.status")
        (item,) = [item for item in status["findings"] if item["code"] == "name-astray"]
        assert item["command"] == status["verdict"]["command"]
        assert world.follow(item["command"])["retcode"] == 0
        assert world.ask_status()["kind"] == "healthy"


@pytest.mark.parametrize("down", [[], ["public"]], ids=["one network", "both networks"])
def test_an_address_that_the_interfaces_file_still_has_needs_only_the_repair(down):
    with open_cluster() as world:
        world.sim.dead.update(down)
        world.sim.gone.add((RING, "pve2"))
        assert "corosync:nodes" not in read_notes(world)
        world.sim.remove_address(RING, "pve2")
        assert format_key("pve2", RING) in read_notes(world)


def test_all_unlisted_addresses_are_offered_and_none_of_the_pillar():
    with open_cluster() as world:
        addresses = world.sim.addresses
        world.sim.renumber("public", "pve2", NEW["public"])
        world.sim.addresses = lambda name: addresses(name) | {"lo": ["127.0.0.1/8"], "wg0": ["10.5.0.2/24"]}
        notes = read_notes(world)
        assert NEW["public"] in notes and "10.5.0.2" in notes
        assert "127.0.0.1" not in notes and world.sim.address(RING, "pve2") not in notes


@pytest.mark.parametrize("last", ["has it", "has lost its card", "is off", "has removed it"])
def test_a_network_can_leave_the_pillar_only_if_no_node_has_it(last):
    with open_cluster("guide/3") as world:
        for name in ("pve1", "pve2"):
            world.sim.remove_address("public", name)
        if last == "has lost its card":
            world.sim.gone.add(("public", "pve3"))
        elif last == "is off":
            world.power_off("pve3")
        elif last == "has removed it":
            world.sim.remove_address("public", "pve3")
        removal = format_message("lost-address/network", network="public")
        assert (removal in read_notes(world)) == (last == "has removed it")


def test_a_console_names_the_key_too():
    with open_cluster() as world:
        world.has_master = False
        world.sim.renumber("public", "pve2", NEW["public"])
        notes = read_notes(world, "pve2")
        assert format_key("pve2", "public") in notes and NEW["public"] in notes


def test_the_mail_has_the_key_and_the_new_address(monkeypatch):
    monkeypatch.setattr("pve_corosync.watch.check.CHECK_S", 12)
    with open_watched_cluster("guide/2", protect=True) as line:
        line.sim.renumber("public", "pve2", NEW["public"])
        line.settle()
        check_after(line, 60, 3700)
        text = take_mail(line).get_content()
        assert format_key("pve2", "public") in text and NEW["public"] in text
