"""Status and highstate name the cause that the facts show: an address, a cable, a node that was removed."""

import pytest
from pve_corosync.messages import format_message

from tests.support.simulator.failback_site import FAILOVER, list_codes, open_site, run
from tests.support.simulator.network_designs import Design, build_site

pytestmark = pytest.mark.slow

ALL = ["pve1", "pve2", "pve3"]


@pytest.fixture
def site():
    """Three nodes with one network, so that no failover helps."""
    with build_site(Design(("lan",), "lan")) as site:
        site.backend.cluster_fw = None  # Proxmox VE's firewall would drop SSH from a new subnet
        site.highstate()
        yield site


def renumber(site, nodes):
    """Move all nodes to another subnet, or some within theirs; return the new addresses."""
    new = {name: f"192.168.{77 if nodes == ALL else 7}.1{name[-1]}" for name in nodes}
    for name, address in new.items():
        site.sim.renumber("lan", name, address)
    site.world.settle()
    return new


def edit_pillar(site, addresses):
    for name, address in addresses.items():
        site.pillar["nodes"][name]["addresses"]["lan"] = address


@pytest.mark.parametrize("console", [None, "pve3"])
@pytest.mark.parametrize("moved", [ALL, ["pve3"]], ids=["all", "one"])
def test_new_addresses_need_one_edit_and_one_command(site, moved, console):
    world = site.world
    world.has_master = not console
    new = renumber(site, moved)
    notes = " ".join(world.ask_status(console)["also"])
    named = [name for name in ALL if f"corosync:nodes:{name}:addresses:lan" in notes]
    assert named == ([console] if console else moved)
    edit_pillar(site, new)
    assert world.follow(world.ask_status(console)["command"])["result"] == "reached"
    assert world.ask_status(console)["kind"] == "healthy"
    assert new.items() <= world.nodes.published().items()
    states = world.highstate("pve3")
    assert all(row["result"] for row in states.values())
    assert [name for name, row in states.items() if row["changes"]] == ["pve_firewall.managed"]


@pytest.mark.parametrize("moved", [ALL, ["pve3"]], ids=["all", "one"])
def test_stopped_daemons_are_started_only_with_their_new_addresses(site, moved):
    for name in moved:
        site.sim.harm(name, "corosync has failed")
    new = renumber(site, moved)
    assert not site.world.ask_status()["command"]
    edit_pillar(site, new)
    report = site.type(site.world.ask_status()["command"])
    assert (format_message("reached/kept") in report["summary"]) == (moved != ALL)
    for _ in range(3):
        if command := site.world.ask_status()["command"]:
            assert site.type(command)["retcode"] == 0, command
    assert site.world.ask_status()["kind"] == "healthy"


@pytest.mark.parametrize("console", [None, "pve3"])
def test_the_interface_without_a_carrier_is_named_first(site, console):
    world, read_facts = site.world, site.backend.read_kept_facts
    world.has_master = not console
    site.sim.interfaces["lan"] = "nic7"
    site.sim.dead = {("lan", *pair) for peer in ALL[:2] for pair in ((peer, "pve3"), ("pve3", peer))}
    world.settle()
    assert "nic7" not in world.ask_status(console)["text"]
    world.nodes.read_kept_facts = lambda name: read_facts(name) | {"no_carrier": ["nic7"] * (name == "pve3")}
    assert "nic7" in world.ask_status(console)["text"]


@pytest.mark.parametrize("fault", ["it is off", "corosync is stopped"])
def test_highstate_names_a_node_that_was_removed_by_hand(site, fault):
    site.sim.harm("pve3", fault)
    site.backend.pvecm_delnode("pve1", name="pve3")
    site.world.settle()
    for name in site.world.running:
        result = site.world.highstate(name)["corosync.ring_layout"]
        assert (result["result"], result["changes"]) == (name != "pve3", {})
        assert "corosync:nodes:pve3" in result["comment"] and "systemctl" not in result["comment"]


def test_a_failover_that_stops_after_the_links_names_the_member_that_the_pillar_lacks():
    with open_site() as world:
        del world.pillar["nodes"]["pve3"]
        world.sim.dead.add("private")
        world.settle()
        report = run(world, FAILOVER)
        assert report["retcode"] == 1 and world.sim.has_quorum("pve1")
        assert list_codes(report)[0] == "node-not-in-pillar"
