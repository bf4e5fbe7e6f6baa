"""Every way to move the node names reloads each node's services once, after its certificate."""

import pytest

from tests.support.network_designs import DESIGNS, build_site


def fail_back_by_highstate(site):
    site.pillar["failback"] = "auto"
    site.highstate()


WAYS = {
    "master": lambda site: site.type("salt-run corosync.failback"),
    "console": lambda site: site.type("salt-call --local corosync.apply nominal names=True", "pve1"),
    "highstate": fail_back_by_highstate,
}


@pytest.mark.parametrize("way", WAYS)
def test_a_failback_reloads_once(way):
    with build_site(DESIGNS["guide"]) as site:
        assert site.type("salt-run corosync.failover")["retcode"] == 0
        site.backend.reloads.clear()
        site.backend.sleep(3600)
        WAYS[way](site)
        assert site.traffic()["names"] == "private"
        assert sorted(site.backend.reloads) == site.nodes
        assert not any(map(site.backend.pve_node_services_due, site.nodes))
        assert all(kwarg.get("reload") is False for _node, kwarg in site.list_calls("pve_certs.update"))
