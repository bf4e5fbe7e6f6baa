"""The pillar of ``protect=True`` on simulated clusters, from its first highstate through an outage."""

import contextlib

import pytest
import yaml
from pve_corosync.messages import format_finding

from tests.support.simulator.network_designs import DESIGNS, Design, build_site

pytestmark = pytest.mark.slow


@contextlib.contextmanager
def open_protected(design, master="", addresses=None, **sim):
    """Yield a cluster after the highstate of its generated pillar; ``comment`` has the text above that."""
    with build_site(design) as site:
        vars(site.sim).update(sim)
        report_facts = site.backend.report_facts

        def report_more(name):
            facts = report_facts(name)
            facts["addresses"] = facts["addresses"] | (addresses or {})
            return facts | ({"master_source": site.sim.address(master, name)} if master else {})

        site.backend.report_facts = report_more
        text = site.type("salt-run corosync.pillar 'pve*' protect=True")["data"]
        site.comment = " ".join(line[2:] for line in text.splitlines() if line.startswith("#"))
        site.pillar.clear()
        site.pillar.update(yaml.safe_load(text)["corosync"])
        site.highstate()
        probe, status = site.type("salt-run corosync.probe"), site.status()
        assert (probe["retcode"], status["verdict"]["kind"], status["in_force"]) == (
            0,
            "healthy",
            ["nominal"],
        )
        site.rehearsed = probe["layouts"]
        yield site


def read_links(site):
    return {name: dict(daemon.links) for name, daemon in site.sim.daemons.items()}


def fail_over_by_the_watch(site, network):
    site.sim.dead = {network}
    site.world.settle()
    for _ in range(3):
        site.type("salt-run corosync.watch_look")
        site.backend.sleep(10)
    assert site.has_quorum() and network not in site.traffic().values()


@pytest.mark.parametrize(
    "command", ["corosync.failover", "corosync.failover degraded", "corosync.apply degraded"]
)
def test_a_failover_and_its_failback_replace_no_link(command):
    with open_protected(DESIGNS["guide"]) as site:
        assert "degraded" in site.rehearsed
        before, links = site.state(), read_links(site)
        staged = len(site.list_calls("corosync.stage"))
        site.sim.dead = {"private"}
        site.world.settle()
        failover = site.type(f"salt-run {command}")
        assert (failover["retcode"], failover["layout"], site.links()) == (
            0,
            "degraded",
            ["public", "private"],
        )
        assert read_links(site) == links and site.status()["in_force"] == ["degraded"]
        site.sim.dead = set()
        site.backend.sleep(120)
        site.world.settle()
        site.highstate()
        assert site.links() == ["public", "private"], "highstate keeps the failover"
        assert site.type("salt-run corosync.failback")["retcode"] == 0 and site.state() == before
        steps = [step for _node, call in site.list_calls("corosync.stage")[staged:] for step in call["steps"]]
        assert steps and not any(step["add"] or step["remove"] for step in steps)


def test_servers_with_one_card_get_the_public_link_and_the_watch_ends_an_outage_of_the_vlan():
    cards = {"public": "enp7s0", "private": "enp7s0.4010"}
    nat_bridge = {"vmbr0": ["10.1.0.1/16"]}
    with open_protected(DESIGNS["guide"], "public", nat_bridge, interfaces=cards) as site:
        assert site.links() == ["private", "public"] and len(site.pillar["nodes"]["pve1"]["addresses"]) == 2
        for code, variant in (("protect-no-network", "cards"), ("protect-master", "cards")):
            assert format_finding(code, variant, {"network": "enp7s0.4010"})[0] in site.comment
        fail_over_by_the_watch(site, "private")


def test_a_second_link_on_a_network_of_ceph_is_named_as_such_and_has_no_traffic():
    design = Design(("ring0",), "lan", unused=("bulk", "cable"))
    cards = {"lan": "vmbr0", "ring0": "vmbr0.7", "bulk": "vmbr1", "cable": "vmbr2"}
    ceph = "[global]\npublic_network = 10.20.0.0/24\ncluster_network = 10.2.0.0/24\n"
    with open_protected(design, "lan", interfaces=cards, ceph_conf=ceph) as site:
        assert site.links() in (["ring0", "bulk"], ["ring0", "cable"]) and "Ceph" in site.comment
        assert format_finding("protect-master", "cards", {"network": "vmbr0.7"})[0] in site.comment
        fail_over_by_the_watch(site, "ring0")
        site.sim.dead = {"ring0", "lan"}
        site.world.settle()
        assert site.has_quorum()
