"""A rollback restores the node names that ran, and not those of the edited pillar."""

import pytest
from pve_corosync.tools import datacenter

from tests.support.simulator.network_designs import DESIGNS, Design, build_site

pytestmark = pytest.mark.slow

SPARE_CARD = Design(("private", "public"), "private", unused=("lan",))


def cut_after(world, network, function):
    """Let a network fail once the master has called a function for a change."""

    def cut():
        if world.called[-1] == function:
            world.on_change = lambda: None
            world.sim.dead.add(network)
            world.settle()

    world.nodes.sleep(900)
    world.on_change = cut


@pytest.mark.parametrize("function", ["pve_node.names", "pve_node.publish_address"])
@pytest.mark.parametrize("layout", ["moved", "nominal"])
def test_the_names_leave_the_network_that_fails_while_they_move_to_it(layout, function):
    with build_site(SPARE_CARD, pillar="bare") as site:
        links = {0: {"network": "lan"}, 1: {"network": "public"}}
        site.pillar["layouts"][layout] = {"links": links, "primary": "lan"}
        cut_after(site.world, "lan", function)
        site.type("salt-run corosync.failback" if layout == "nominal" else "salt-run corosync.failover moved")
        assert site.sim.dead == {"lan"}
        assert (site.links(), site.traffic()["names"]) == (["private", "public"], "private")


def test_the_rollback_of_a_failover_applies_no_edit_of_the_names():
    with build_site(Design(("private",), "private", unused=("public", "lan")), pillar="bare") as site:
        links = {0: {"network": "public"}, 1: {"network": "private"}}
        site.pillar["layouts"]["degraded"] = {"links": links, "primary": "public"}
        before = site.state()
        site.pillar["layouts"]["nominal"]["primary"] = "lan"
        cut_after(site.world, "public", "pve_node.publish_address")
        site.type("salt-run corosync.failover degraded")
        assert site.sim.dead == {"public"}
        assert site.state() == before


def test_the_rollback_of_a_failback_sends_no_guest_unencrypted():
    with build_site(DESIGNS["guide"], 2) as site:
        site.backend.datacenter_cfg = "migration: insecure\n"
        site.pillar["layout"] = "degraded"
        assert site.type("salt-run corosync.failover")["retcode"] == 0
        site.pillar["layout"] = "nominal"
        del site.pillar["layouts"]["degraded"]
        cut_after(site.world, "private", "pve_node.data_network")
        site.type("salt-run corosync.failback")
        assert (site.sim.dead, site.traffic()["names"]) == ({"private"}, "public")
        assert datacenter.insecure(datacenter.settings(site.backend.datacenter_cfg)) == []
