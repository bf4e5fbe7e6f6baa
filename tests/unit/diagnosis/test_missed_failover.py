"""A node that was off during a failover returns."""

import pytest

from tests.support.simulator.network_designs import DESIGNS, build_site


def fail_over_without_pve3(site, network):
    site.sim.harm("pve3", "it is off")
    site.sim.dead = {network}
    assert site.type(site.status()["verdict"]["command"])["retcode"] == 0


def bring_back_pve3(site):
    """Boot it with the file of the others, as ``rejoin=True`` does."""
    daemon, peer = site.sim.daemons["pve3"], site.sim.daemons["pve1"]
    daemon.off, daemon.local, daemon.cluster = False, peer.local, peer.cluster
    site.sim.silent.discard("pve3")
    daemon.start(daemon.local)


@pytest.mark.parametrize(
    "design, network", [("guide", "private"), ("rented", "public"), ("home lab, cable as link 0", "cable")]
)
def test_after_the_repair_one_failback_is_enough_for_a_node_that_missed_the_failover(design, network):
    with build_site(DESIGNS[design], 3) as site:
        before = site.state()
        fail_over_without_pve3(site, network)
        site.sim.dead = set()
        bring_back_pve3(site)
        command = site.status()["verdict"]["command"]
        assert command == "salt-run corosync.failback"
        assert site.type(command)["retcode"] == 0
        assert site.state() == before and site.status()["verdict"]["kind"] == "healthy"
        assert "pve3" not in dict(site.list_calls("pve_node.publish_address"))


def test_before_the_repair_a_node_that_missed_the_failover_follows_it():
    with build_site(DESIGNS["rented"], 3) as site:
        fail_over_without_pve3(site, "public")
        bring_back_pve3(site)
        site.type(site.status()["verdict"]["command"])
        assert site.traffic()["names"] == "private"
