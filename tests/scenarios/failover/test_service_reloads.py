"""Every way to move the node names reloads each node's firewall once, and keeps its certificate."""

import pytest

from tests.support.simulator.network_designs import DESIGNS, build_site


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
        assert not site.list_calls("pve_certs.update")
        assert not any(kwarg.get("always") for _node, kwarg in site.list_calls("corosync.refresh_services"))


def test_a_console_moves_all_names_then_renews_all_certificates_then_reloads():
    functions = ["pve_node.publish_address", "pve_certs.update", "corosync.refresh_services"]
    with build_site(DESIGNS["guide"]) as site:
        site.pillar["certificates"] = "renew"
        assert site.type("salt-run corosync.failover")["retcode"] == 0
        site._calls.clear()
        WAYS["console"](site)
        called = [function for function, _node, _kwarg in site._calls if function in functions]
        assert called == [function for function in functions for _node in site.nodes]
