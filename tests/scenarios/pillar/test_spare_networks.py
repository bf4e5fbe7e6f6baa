"""A generated pillar gives a link and a layout only to a network on which the nodes reach each other."""

import contextlib
import types
from unittest import mock

import pytest
import yaml
from pve_corosync.messages import format_message

from tests.support.simulator import network_designs
from tests.support.simulator.network_designs import Design, build_site

pytestmark = pytest.mark.slow

RENTED = ("198.51.100.44", "203.0.113.20")
RENTED_AND_HOME = ("198.51.100.44", "192.168.1.50")
TWO_HOMES = ("192.168.178.20", "192.168.1.50")
ONE_SUBNET = ("192.168.1.20", "192.168.1.50")


@contextlib.contextmanager
def open_sites(addresses):
    """Yield two nodes with a link on ``private``, whose bridges ``vmbr0`` have these addresses."""
    bridges = types.SimpleNamespace(
        format=lambda number: (*addresses, f"192.0.2.{number}")[min(number, 3) - 1]
    )
    design = Design(("private",), "private", unused=("vmbr0",))
    with mock.patch.dict(network_designs.ADDRESSES, vmbr0=bridges), build_site(design, 2) as site:
        site.sim.no_echo = {"vmbr0"}
        site.sim.routed = frozenset() if addresses == ONE_SUBNET else {"vmbr0"}
        yield site


def protect(site):
    """Generate the pillar, and return the comment above it."""
    text = site.type("salt-run corosync.pillar 'pve*' protect=True")["data"]
    site.pillar.clear()
    site.pillar.update(yaml.safe_load(text)["corosync"])
    return " ".join(line[2:] for line in text.splitlines() if line.startswith("#"))


def apply_highstates(site):
    return all(row["result"] for name in site.nodes for row in site.world.highstate(name).values())


def answer_through_nat(site):
    """Let the node at home reach the other one's SSH port, which proves nothing about the other way."""
    respond = site.world._respond

    def respond_through_nat(name, function, kwarg):
        event = respond(name, function, kwarg)
        if (name, function) == ("pve2", "corosync.ping"):
            event["return"][RENTED_AND_HOME[0]] = True
        return event

    site.world._respond = respond_through_nat


def assert_an_outage_changes_nothing(site):
    version = site.sim.daemons["pve1"].version
    site.sim.dead.add("private")
    site.world.settle()
    for _ in range(12):
        site.type("salt-run corosync.watch_look")
        site.backend.sleep(10)
    assert "failover" not in site.status()["verdict"]["command"]
    assert site.sim.daemons["pve1"].version == version and not site.world.watch_runs


@pytest.mark.parametrize(
    ("addresses", "has_nat"),
    [(RENTED_AND_HOME, False), (RENTED_AND_HOME, True), (TWO_HOMES, False), (ONE_SUBNET, False)],
)
def test_bridges_that_do_not_reach_each_other_get_no_link_and_no_failover(addresses, has_nat):
    with open_sites(addresses) as site:
        site.sim.dead.add("vmbr0")
        if has_nat:
            answer_through_nat(site)
        protect(site)
        assert [*site.pillar["layouts"]] == ["nominal"]
        assert ("vmbr0" in site.pillar["nodes"]["pve1"]["addresses"]) == (addresses == ONE_SUBNET)
        assert apply_highstates(site) and site.links() == ["private"]
        assert site.status()["verdict"]["kind"] == "healthy"
        codes = [row["code"] for row in site.type("salt-run corosync.probe")["findings"]]
        assert ("substitute-closed" if addresses == ONE_SUBNET else "protect-no-network") in codes
        assert_an_outage_changes_nothing(site)


def test_the_watch_does_not_try_a_network_behind_nat_that_an_older_pillar_has():
    with open_sites(RENTED_AND_HOME) as site:
        assert "degraded" in site.pillar["layouts"]
        site.pillar["watch"] = {"failover": "auto"}
        site.sim.dead.add("vmbr0")
        answer_through_nat(site)
        assert_an_outage_changes_nothing(site)


@pytest.mark.parametrize("addresses", [RENTED, RENTED_AND_HOME, TWO_HOMES])
@pytest.mark.parametrize("closed", [(), ("pve1", "pve2")], ids=["echoes", "echoes and ssh"])
def test_a_filter_that_passes_corosync_costs_no_network(addresses, closed):
    with open_sites(addresses) as site:
        site.backend.no_ssh.update(closed)
        assert format_message("protect-untested", network="vmbr0") not in protect(site)
        site.backend.no_ssh.clear()
        assert apply_highstates(site) and site.pillar["layouts"]["degraded"]["primary"] == "vmbr0"
        # private subnets that differ never get a standing link
        assert site.links() == (["private"] if addresses == TWO_HOMES else ["private", "vmbr0"])


def test_a_public_network_that_a_firewall_closes_keeps_its_link_untested():
    with open_sites(RENTED) as site:
        site.backend.no_ssh.update(site.nodes)
        site.sim.blocked = {5406}
        assert format_message("protect-untested", network="vmbr0") in protect(site)
        site.backend.no_ssh.clear()
        site.sim.blocked = set()
        assert site.type("salt-run corosync.probe")["retcode"] == 0
        assert apply_highstates(site) and site.links() == ["private", "vmbr0"]


def test_an_address_in_a_vrf_is_not_ready():
    with open_sites(ONE_SUBNET) as site:
        report_facts = site.backend.report_facts
        site.backend.report_facts = lambda name: report_facts(name) | {"in_vrf": ["vmbr0"]}
        assert site.status()["networks"]["pve1"]["vmbr0"] == "IN VRF"
