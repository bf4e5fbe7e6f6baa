"""Failover and failback do on a console and over salt-ssh what they do on the master."""

import pytest

from tests.support.simulator.network_designs import DESIGNS, build_site
from tests.support.simulator.salt_ssh import type_over_ssh

pytestmark = pytest.mark.slow

FAILOVER, FAILBACK = "salt-call --local corosync.failover", "salt-call --local corosync.failback"


@pytest.fixture
def site():
    with build_site(DESIGNS["guide"]) as site:
        yield site


def cut(site, *networks):
    site.sim.dead = {*networks}
    site.world.settle()
    site.backend.sleep(3600 * (not networks))


def fail_over(site):
    cut(site, "private")
    assert site.world.type(FAILOVER, site.nodes)[-1]["result"] == "reached"
    assert site.has_quorum() and site.traffic()["names"] == "public"


def test_the_consoles_fail_over_and_one_of_them_fails_back(site):
    before = site.state()
    fail_over(site)
    cut(site)
    assert site.world.ask_status("pve2")["command"] == FAILBACK
    assert site.type(FAILBACK, "pve2")["result"] == "reached" and site.state() == before
    assert site.type(FAILBACK, "pve2")["result"] == "already"


def test_salt_ssh_fails_over_and_back(site):
    before = site.state()
    cut(site, "private")
    type_over_ssh(site.world, "salt-ssh -L pve1,pve2,pve3 corosync.failover degraded")
    assert site.has_quorum() and site.traffic()["names"] == "public"
    cut(site)
    reports = type_over_ssh(site.world, "salt-ssh -L pve1,pve2,pve3 corosync.failback")
    assert not any(report["retcode"] for report in reports) and site.state() == before


def test_a_failback_also_ends_a_failover_of_the_master(site):
    before = site.state()
    assert site.type("salt-run corosync.failover")["retcode"] == 0
    assert site.type(FAILBACK, "pve1")["result"] == "reached" and site.state() == before


def test_a_preview_changes_nothing_and_names_the_command_that_also_moves_the_names(site):
    assert site.type(FAILOVER, "pve1")["result"] == "already", "nothing is down"
    for line in (f"{FAILOVER} degraded", FAILBACK):
        before = site.state()
        report = site.type(f"{line} test=True", "pve1")
        assert report["result"] == "test" and site.state() == before
        assert report["next"][0].endswith(line)
        assert site.type(line, "pve1")["result"] == "reached" and site.state() != before


@pytest.mark.parametrize(("down", "result"), [(["private"], "refused"), (["private", "public"], "waiting")])
def test_a_failback_to_a_network_that_is_down_changes_nothing(site, down, result):
    fail_over(site)
    cut(site, *down)
    before = site.state()
    assert site.type(FAILBACK, "pve1")["result"] == result and site.state() == before


def test_a_failback_with_quorum_does_not_begin_without_a_node_that_is_off(site):
    fail_over(site)
    cut(site)
    site.world.power_off("pve3")
    before = site.state()
    assert site.type(FAILBACK, "pve1")["result"] == "refused" and site.state() == before
    assert site.type(f"{FAILBACK} skip=pve3", "pve1")["result"] == "reached"


def test_a_failback_ends_an_outage_that_only_the_pillars_new_addresses_can_end(site):
    for number, name in enumerate(site.nodes, 1):
        site.pillar["nodes"][name]["addresses"]["private"] = address = f"10.99.0.{number}"
        site.sim.renumber("private", name, address)
    site.world.settle()
    first, *_others, last = site.world.type(FAILBACK, site.nodes)
    assert (first["result"], first["verdict"]["command"]) == ("waiting", FAILBACK)
    assert last["result"] == "reached" and site.has_quorum()
    assert sorted(site.backend.published().values()) == ["10.99.0.1", "10.99.0.2", "10.99.0.3"]
