"""Who reaches the nodes through Proxmox VE's firewall during a failover, and after the failback."""

import pytest
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run import followup_phases, forecast
from pve_corosync.tools import firewall_access

from tests.support.network_designs import CLUSTER_FW, DESIGNS, build_site

LAN = "192.168.7.0/24"
AWAY = "avoid-lan-via-cable"


@pytest.fixture
def site():
    with build_site(DESIGNS["home lab, cable as link 1"]) as built:
        yield built


def list_entries(site):
    entries = firewall_access.read_entries(site.backend.cluster_fw.encode())
    return {source: sorted(nodes) for source, nodes in entries.items()}


def prepare(site, layout=None):
    site.backend.request = build_request(load_config(site.pillar), layout)
    return site.backend.request, site.backend


def test_the_old_subnet_has_an_entry_from_the_failover_to_the_failback(site):
    assert LAN in forecast.forecast_phases(*prepare(site, AWAY))["primary network"]
    assert site.backend.cluster_fw == CLUSTER_FW
    assert site.type(f"salt-run corosync.failover {AWAY}")["retcode"] == 0
    assert list_entries(site) == {LAN: site.nodes}
    assert LAN in forecast.forecast_phases(*prepare(site))["primary network"]
    assert site.type("salt-run corosync.failback")["retcode"] == 0
    assert site.backend.cluster_fw == CLUSTER_FW


def test_the_entry_outlasts_the_move_of_the_names_until_the_firewall_is_reloaded(site):
    site.type(f"salt-run corosync.failover {AWAY}")
    request, backend = prepare(site)
    for name in site.nodes:
        backend.pve_node_names(name, request.layout.primary_addresses)
        backend.pve_node_restart_pve_cluster(name, request.layout.primary_addresses[name])
    assert list_entries(site) == {LAN: site.nodes}
    followup_phases.reload_services(request, backend)
    assert site.backend.cluster_fw == CLUSTER_FW


@pytest.mark.parametrize(
    "text",
    [
        "[OPTIONS]\nenable: 0\n",
        f"{CLUSTER_FW}policy_in: ACCEPT\n",
        f"{CLUSTER_FW}[IPSET management]\n192.168.0.0/16\n",
    ],
)
def test_a_firewall_that_locks_nobody_out_is_left_alone(site, text):
    site.backend.cluster_fw = text
    for command in (f"failover {AWAY}", "failback"):
        site.type(f"salt-run corosync.{command}")
        assert site.backend.cluster_fw == text


def test_with_an_alias_for_the_local_network_the_nodes_keep_access_to_each_other(site):
    site.backend.cluster_fw = before = f"{CLUSTER_FW}[ALIASES]\nlocal_network {LAN}\n"
    site.type(f"salt-run corosync.failover {AWAY}")
    assert set(list_entries(site)) == set(site.backend.published().values())
    site.type("salt-run corosync.failback")
    assert site.backend.cluster_fw == before


def test_a_failover_that_ends_on_a_third_network_leaves_no_entry():
    with build_site(DESIGNS["recommended"]) as site:
        site.type("salt-run corosync.failover avoid-lan-via-bulk")
        assert list_entries(site) == {LAN: site.nodes}
        site.pillar["layouts"]["nominal"]["primary"] = "ring1"
        assert site.type("salt-run corosync.failback")["retcode"] == 0
        assert site.backend.cluster_fw == CLUSTER_FW


def test_a_new_primary_network_in_the_pillar_keeps_nothing_open_and_the_preview_says_so(site):
    site.pillar["layouts"]["nominal"]["primary"] = "cable"
    assert LAN in forecast.forecast_phases(*prepare(site))["primary network"]
    assert site.type("salt-run corosync.failback")["retcode"] == 0
    assert site.backend.cluster_fw == CLUSTER_FW


def test_with_nftables_a_new_set_has_the_new_subnet_too(site):
    for name in site.nodes:
        site.sim.write_etc_pve(name, f"nodes/{name}/host.fw", "[OPTIONS]\nnftables: 1\n")
    assert site.type(f"salt-run corosync.failover {AWAY}")["retcode"] == 0
    assert list_entries(site) == {LAN: site.nodes, "10.2.0.0/24": site.nodes}
    site.type("salt-run corosync.failback")
    assert site.backend.cluster_fw == CLUSTER_FW
    site.backend.cluster_fw += "[IPSET management]\n203.0.113.7\n"
    site.type(f"salt-run corosync.failover {AWAY}")
    assert list_entries(site) == {LAN: site.nodes}


def test_with_nftables_the_alias_gets_an_entry_and_the_new_subnet_none(site):
    for name in site.nodes:
        site.sim.write_etc_pve(name, f"nodes/{name}/host.fw", "[OPTIONS]\nnftables: 1\n")
    site.backend.cluster_fw = before = f"{CLUSTER_FW}[ALIASES]\nlocal_network {LAN}\n"
    assert site.type(f"salt-run corosync.failover {AWAY}")["retcode"] == 0
    entries = list_entries(site)
    assert entries.pop(LAN) == site.nodes and sorted(entries) == ["10.2.0.1", "10.2.0.2", "10.2.0.3"]
    site.type("salt-run corosync.failback")
    assert site.backend.cluster_fw == before
