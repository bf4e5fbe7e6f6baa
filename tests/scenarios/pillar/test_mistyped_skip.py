"""A ``skip`` in the wrong case keeps planned changes off its node, and stops no rescue."""

import pytest

from tests.support.simulator.protected_cluster import list_errors, open_cluster, run, succeed
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("call", ["restart", "failover"])
def test_planned_work_is_refused_until_the_name_is_removed(call):
    with open_cluster("guide/3") as world:
        daemon = world.sim.daemons["pve3"]
        before = daemon.starts, daemon.local
        world.pillar["skip"] = ["PVE3", "gone"]
        succeed(world, "status")
        assert list_errors(run(world, call)) == ["skip-unknown"]
        assert (daemon.starts, daemon.local) == before
        world.pillar["skip"] = ["gone"]
        succeed(world, call)


@pytest.mark.parametrize("call", ["failover", "failover {}", "watch_look"])
@pytest.mark.parametrize(
    ("setup", "protect", "network"),
    [("guide/3", False, "private"), ("guide/3", True, "private"), ("recommended/3", False, "lan")],
)
def test_a_rescue_goes_on(setup, protect, network, call):
    with open_watched_cluster(setup, protect, primary_hold=5) as line:
        line.world.pillar["skip"] = ["PVE3"]
        line.cut_network(network)
        succeed(line.world, call.format("avoid-lan-via-bulk" if network == "lan" else "degraded"))
        assert not line.outsiders and line.sim.nets[line.sim.daemons["pve3"].published] != network
