"""Setup on a cluster that was failed over to its public network by hand."""

import pytest
from pve_corosync import pillar_generator

from tests.support.simulator.protected_cluster import open_cluster, succeed

pytestmark = pytest.mark.slow


def adopt(world, protect):
    """Return the generated pillar, and the warnings on its preferred link."""
    answers = {minion: world.nodes.report_facts(name) for minion, name in world.node_of.items()}
    generated = pillar_generator.adopt(answers, "pve*", protect)
    return generated.pillar, [item for item in generated.findings if item["code"] == "adopt-public"]


@pytest.mark.parametrize("protect", [False, True])
@pytest.mark.parametrize("is_repaired", [False, True])
def test_setup_warns_and_its_edit_leads_back_to_the_private_network(protect, is_repaired):
    with open_cluster(protect=False) as world:
        sim = world.sim
        assert not adopt(world, protect)[1]
        succeed(world, "failover")
        world.nodes.reached.clear()  # work by hand leaves no record
        world.clear_cache()
        sim.dead = set() if is_repaired else {"private"}
        world.settle()
        pillar, (warning,) = adopt(world, protect)
        assert warning["data"] == {"network": "public", "private": "private", "link": 1}
        assert "degraded" in warning["remedy"]

        sim.dead = set()
        world.settle()
        world.nodes.sleep(600)
        layouts = pillar["layouts"]
        world.pillar.update(pillar, layouts={"nominal": layouts["degraded"], "degraded": layouts["nominal"]})
        for call, network in (("failback", "private"), ("failover", "public")):
            succeed(world, call)
            daemon = sim.daemons["pve1"]
            assert sim.rank_networks("pve1", daemon.links)[0] == sim.nets[daemon.published] == network
