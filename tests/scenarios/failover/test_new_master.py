"""A master without the old one's files finishes its failover, by what status shows."""

import pytest

from tests.support.incidents.world import Killed
from tests.support.simulator.failback_site import FAILBACK, FAILOVER, is_stable, list_links, open_site, run
from tests.support.simulator.relapse import Relapse

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("changes", [1, 3, 5, 6])
def test_status_leads_a_new_master_through_an_interrupted_failover(changes):
    with open_site() as world:
        world.sim.dead.add("private")
        world.settle()
        Relapse(world, changes, "cut", network="unused", end=Killed)
        assert run(world, FAILOVER)["result"] == "interrupted"
        world.clear_cache()
        for _ in range(2):
            report = world.run("corosync.status")
            for name, txn in list(world.nodes.busy.items()):
                assert f"corosync.finish {txn}" in str(report["findings"])
                world.nodes.corosync_finish(name, txn)
            if report["verdict"]["command"].startswith(FAILOVER):
                assert run(world, report["verdict"]["command"])["retcode"] == 0
        assert is_stable(world) and world.run("corosync.verify", "degraded")["retcode"] == 0
        world.sim.repair("private")
        world.settle()
        assert run(world, FAILBACK)["retcode"] == 0 and list_links(world) == ["private"]
