"""A failback beside a node that is off."""

import pytest

from tests.support.simulator import failback_site
from tests.support.simulator.network_designs import PILLARS


@pytest.mark.parametrize("kind", PILLARS)
def test_the_names_leave_a_substitute_whose_link_stays_for_a_node_that_is_off(kind):
    with failback_site.open_site(pillar=kind) as world:
        failback_site.fail_over_and_repair(world, "private")
        world.power_off("pve2")
        world.sim.dead |= {("public", "pve1", peer) for peer in ("pve2", "pve3")}
        world.settle()
        command = world.ask_status()["command"]
        assert command == "salt-run corosync.failback skip=pve2"
        assert world.follow(command)["retcode"] == 0
        published = world.nodes.published()
        assert [world.sim.nets[published[name]] for name in ("pve1", "pve3")] == ["private"] * 2
        assert failback_site.list_links(world) == ["private", "public"]
        assert world.ask_status()["command"] != command
