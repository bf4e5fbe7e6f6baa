"""Derived layouts without a master and in the metrics; what status promises of the pillar's own layouts."""

import pytest
from pve_corosync.fleet import metrics
from pve_corosync.pillar.config import load_config

from tests.support.simulator.network_designs import DESIGNS, Design, build_site


@pytest.mark.parametrize(
    ("design", "count", "layout"),
    [("guide", 2, "avoid-private-via-public"), ("recommended", 3, "avoid-ring0+ring1-via-lan")],
)
def test_one_command_on_every_console_leads_to_a_derived_layout_that_lasts(design, count, layout):
    with build_site(DESIGNS[design], count, "bare") as site:
        before = site.state()
        site.sim.dead = set(site.design.links)
        command = site.world.ask_status("pve1")["command"]
        assert f"corosync.failover {layout}" in command
        for name in site.nodes:
            site.type(command, name)
        assert site.has_quorum()
        site.reboot()
        site.highstate()
        assert site.has_quorum() and not site.sim.dead & {*site.traffic().values()}
        assert site.status()["in_force"] == [layout]
        site.sim.dead = set()
        site.type(site.status()["verdict"]["command"])
        assert site.state() == before


def test_the_metrics_name_an_active_derived_layout():
    with build_site(DESIGNS["home lab"], 2, "bare") as site:
        site.type("salt-run corosync.failover avoid-cable")
        layouts = load_config(site.pillar).layouts
        facts = site.backend.gather()[0].node("pve1").facts
        text = metrics.text(facts, layouts, "nominal", None, 0.0)
    assert 'layout_in_force{layout="avoid-cable"} 1' in text
    assert 'layout_in_force{layout="nominal"} 0' in text


@pytest.mark.parametrize(
    ("cards", "layout"),
    [
        ({"portless": {"public"}}, ""),
        ({"interfaces": {"private": "eth0", "public": "eth0"}}, ""),
        ({"interfaces": {"private": "eth0.4000", "public": "eth0"}}, "degraded"),
    ],
)
def test_a_layout_of_the_pillar_is_promised_only_if_its_network_can_step_in(cards, layout):
    with build_site(DESIGNS["guide"], 2, "old") as site:
        vars(site.sim).update(cards)
        coming = site.status()["verdict"]["next"]
    assert (coming["layout"], bool(coming["ok"])) == (layout, bool(layout))


def test_two_links_on_one_interface_fail_together():
    with build_site(Design(("ring0", "ring1"), "lan"), 2, "bare") as site:
        site.sim.interfaces |= {"ring0": "eth1", "ring1": "eth1"}
        coming = site.status()["verdict"]["next"]
    assert (coming["lost"], coming["layout"]) == (site.nodes, "avoid-ring0+ring1-via-lan")
