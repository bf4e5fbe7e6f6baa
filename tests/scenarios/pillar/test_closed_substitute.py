"""If the probe fails on a network that its owner has closed, the edit that it names lets it pass."""

import contextlib
import copy

import pytest

from tests.support.simulator.network_designs import Design, build_site

pytestmark = pytest.mark.slow

PROBE = "salt-run corosync.probe"
RINGS = ("ring0", "ring1")


@contextlib.contextmanager
def open_closed(design, *closed):
    """Yield a cluster whose nodes drop SSH on some networks."""
    with build_site(design) as site:
        site.sim.admits_peer_ssh = lambda network, _one, _two: network not in closed
        yield site


def ask_for_edit(site):
    report = site.type(PROBE)
    (edit,) = [item["data"] for item in report["findings"] if item["code"] == "substitute-closed"]
    assert report["retcode"] == 1
    return edit


@pytest.mark.parametrize(("closed", "ports"), [(["public"], set()), ([], {5407})], ids=["ssh", "udp"])
def test_a_last_resort_is_deleted_from_the_pillar(closed, ports):
    with open_closed(Design(RINGS, "ring0", unused=("public",)), *closed) as site:
        del site.pillar["layouts"]["degraded"]  # it has a temporary link on that port
        site.sim.blocked = ports
        assert ask_for_edit(site) == {"network": "public"}
        for node in site.pillar["nodes"].values():
            del node["addresses"]["public"]
        assert site.type(PROBE)["retcode"] == 0


def test_a_layout_leads_the_names_around_a_link_without_ssh():
    with open_closed(Design(RINGS, "lan"), "ring0") as site:
        edit = ask_for_edit(site)
        layouts = site.pillar["layouts"]
        layouts[edit["layout"]] = copy.deepcopy(layouts["nominal"]) | {"primary": edit["primary"]}
        assert edit["primary"] == "ring1" and site.type(PROBE)["retcode"] == 0
        assert site.status()["verdict"]["kind"] == "healthy"
        site.sim.dead = {"lan"}
        assert site.type("salt-run corosync.failover")["retcode"] == 0
        assert site.traffic()["names"] == "ring1"


def test_the_failover_layout_gets_another_network_for_the_names():
    with open_closed(Design(("private",), "private", unused=("lan", "public")), "public") as site:
        edit = ask_for_edit(site)
        site.pillar["layouts"][edit["layout"]]["primary"] = edit["primary"]
        assert (edit["layout"], edit["primary"]) == ("degraded", "lan")
        assert site.type(PROBE)["retcode"] == 0


def test_without_another_network_the_remedy_for_ssh_is_the_only_one():
    with open_closed(Design(RINGS, "lan"), *RINGS) as site:
        findings = site.type(PROBE)["findings"]
        assert {item["code"] for item in findings} == {"ssh-refused"}
        opened = {site.sim.nets[item["data"]["address"]] for item in findings}
        site.sim.admits_peer_ssh = lambda network, _one, _two: network in {"lan", *opened}
        assert site.type(PROBE)["retcode"] == 0
