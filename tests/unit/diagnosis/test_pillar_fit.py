"""The generated pillar has every network between the nodes, and a failover only where that helps. Status
warns of a pillar that does not fit, and of links on risky bonds."""

import contextlib
import json
from unittest import mock

import pytest
from pve_corosync.cluster.networks import substitutes
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config, parse_pillar
from pve_corosync.plan.request import build_request
from pve_corosync.run import checks
from pve_corosync.run.status import examine_cluster
from pve_corosync.tools import bonds, corosync

from tests.support.simulator import simulation
from tests.support.simulator.network_designs import DESIGNS, Design, Site, build_site
from tests.support.simulator.storage_site import render

pytestmark = pytest.mark.slow

LAN = {"vmbr0": "192.168.7.{}/24"}
RING = {"ring": "10.10.0.{}/24"}
ON_ONE_BOND = {"ring": ["nic2", "nic3"], "bulk": ["nic2", "nic3"], "vmbr0": ["eno1"]}


@contextlib.contextmanager
def build_cabled_site(networks, links, names="", datacenter_cfg="", storage_cfg="", **facts):
    """Yield a site with its generated pillar. Networks are ``{interface[:label]: address/prefix}``."""
    hosts = {network: pattern.partition("/")[0] for network, pattern in networks.items()}
    design = Design(links, names or links[0])
    with mock.patch.dict(simulation.NETS, hosts, clear=True), Site(design, 3, "bare") as site:
        sim = site.sim
        sim.interfaces = {network: network.partition(":")[0] for network in networks}
        sim.storage_cfg = storage_cfg

        def list_addresses(node):
            addresses = {}
            for network, pattern in networks.items():
                if (network, node) not in sim.gone:
                    addresses.setdefault(sim.interface(network), []).append(
                        pattern.format(sim.daemons[node].number)
                    )
            return addresses

        usual = sim.facts
        sim.addresses = list_addresses
        sim.facts = lambda name, group: usual(name, group) | facts
        site.backend.datacenter_cfg = datacenter_cfg
        site.head = site.adopt()
        yield site


def prepare(site):
    site.backend.request = build_request(load_config(site.pillar))
    return site.backend


def examine(site):
    backend = prepare(site)
    return examine_cluster("prod", parse_pillar(site.pillar), backend, backend.gather()[0])[0]


def fail_over(site, *networks):
    """Cut networks, and type the one command that status names."""
    site.sim.dead |= set(networks)
    assert site.type(examine(site)["verdict"]["command"])["retcode"] == 0
    assert site.has_quorum()


def list_findings(report, code):
    return [item for item in report["findings"] if item["code"] == code]


def list_networks(site, node="pve1"):
    return sorted(site.pillar["nodes"][node]["addresses"].values())


# ---- networks


@pytest.mark.parametrize(("failed", "left"), [("lo", "vmbr0"), ("vmbr0", "lo")])
def test_a_routed_ipv6_mesh_fails_over_and_takes_over(failed, left):
    networks = LAN | {"lo": "fd00::8{}/128"}
    migration = "migration: network=fd00::80/124,type=secure\n"
    with build_cabled_site(networks, ("vmbr0",), datacenter_cfg=migration) as site:
        site.sim.routed = {"lo"}
        fail_over(site, failed)
        assert {site.sim.nets[daemon.published] for daemon in site.sim.daemons.values()} == {left}
        assert ("fd00::" in site.backend.datacenter_cfg) == (left == "lo")


def test_a_cluster_without_ipv4_has_a_failover():
    with build_cabled_site({"eno2": "fd10::{}/64", "vmbr0": "2001:db8::{}/64"}, ("eno2",)) as site:
        assert site.pillar["layouts"]["degraded"]["primary"] == "vmbr0"
        fail_over(site, "eno2")


@pytest.mark.parametrize("is_used", [False, True])
def test_the_ipv6_addresses_beside_ipv4_are_a_network_if_something_uses_them(is_used):
    migration = "migration: network=fd07::/64\n" * is_used
    with build_cabled_site(LAN | {"vmbr0:6": "fd07::{}/64"}, ("vmbr0",), datacenter_cfg=migration) as site:
        assert list_networks(site) == ["192.168.7.1", *["fd07::1"] * is_used]
        assert "degraded" not in site.pillar["layouts"]


def test_two_routed_networks_on_the_loopback_are_both_listed():
    networks = LAN | {"lo:a": "10.1.0.{}/32", "lo:b": "10.2.0.{}/32"}
    with build_cabled_site(networks, ("vmbr0",), datacenter_cfg="migration: network=10.2.0.0/24\n") as site:
        assert list_networks(site) == ["10.1.0.1", "10.2.0.1", "192.168.7.1"]


def test_a_network_between_some_nodes_is_listed_and_replaces_none():
    with build_cabled_site(LAN | RING, ("vmbr0",)) as site:
        site.sim.gone.add(("ring", "pve3"))
        site.adopt()
        assert (list_networks(site), list_networks(site, "pve3")) == (
            ["10.10.0.1", "192.168.7.1"],
            ["192.168.7.3"],
        )
        assert "degraded" not in site.pillar["layouts"]
        assert examine(site)["retcode"] == 0


def test_status_warns_of_a_migration_network_that_the_pillar_lacks():
    with build_site(DESIGNS["home lab"], pillar="bare") as site:
        assert not list_findings(examine(site), "network-unlisted")
        removed = {name: row["addresses"].pop("cable") for name, row in site.pillar["nodes"].items()}
        report = examine(site)
        (warning,) = list_findings(report, "network-unlisted")
        assert warning["data"] == {"subnet": "10.2.0.0/24", "addresses": removed}
        assert warning["text"] in render("status", report) and report["retcode"] == 0


# ---- the layout to fail over to


@pytest.mark.parametrize("name", DESIGNS)
def test_a_generated_failover_moves_something_off_the_first_network(name):
    design = DESIGNS[name]
    first = design.links[0]
    with build_site(design) as site:
        is_needed = len(design.links) == 1 or first not in design.dedicated
        assert site.pillar["layouts"]["degraded"]["links"][0]["network"] != first
        assert not list_findings(examine(site), "layout-stale")
        if is_needed:
            site.sim.dead.add(first)
            assert examine(site)["verdict"]["command"] == "salt-run corosync.failover"


@pytest.mark.parametrize("has_degraded", [True, False])
@pytest.mark.parametrize(
    "facts", [{"cards": ON_ONE_BOND}, {"gateway": "vmbr0"}], ids=["cards", "default route"]
)
def test_generator_and_status_avoid_a_vlan_on_the_same_bond(facts, has_degraded):
    with build_cabled_site(LAN | RING | {"bulk": "10.20.0.{}/24"}, ("ring",), **facts) as site:
        assert site.pillar["layouts"]["degraded"]["primary"] == "vmbr0"
        if not has_degraded:
            del site.pillar["layouts"]["degraded"]
        assert examine(site)["verdict"]["next"]["layout"] in ("degraded", "avoid-ring-via-vmbr0")
        fail_over(site, "ring", "bulk")


def test_a_second_link_on_the_same_cards_is_no_reason_to_omit_the_failover():
    networks = LAN | RING | {"bulk": "10.20.0.{}/24"}
    with build_cabled_site(networks, ("ring", "bulk"), "vmbr0", cards=ON_ONE_BOND) as site:
        assert site.pillar["layouts"]["degraded"]["links"][0] == {"network": "vmbr0"}


def test_the_names_do_not_go_to_a_dedicated_ring_while_another_network_is_in_use():
    with build_site(Design(("lan", "ring1"), "lan", "bulk")) as site:
        degraded = site.pillar["layouts"]["degraded"]
        assert degraded == {"links": {0: {"network": "ring1"}, 1: {"network": "lan"}}, "primary": "bulk"}
        fail_over(site, "lan")


def test_cables_that_lead_only_to_a_nas_replace_no_network():
    storages = "".join(f"nfs: nas{n}\n\tserver 10.60.{n}.1\n\tnodes pve{n}\n\n" for n in (1, 2, 3))
    cables = {"cable": "10.60.{}.2/30"}
    with build_cabled_site(RING | cables, ("ring",), storage_cfg=storages) as site:
        assert format_message("adopted-failover/none", first="ring") in site.head
    with build_cabled_site(RING | cables | LAN, ("ring",), storage_cfg=storages) as site:
        backend = prepare(site)
        assert substitutes.list_substitutes(backend.request.view(backend.gather()[0]), "ring") == ["vmbr0"]
        fail_over(site, "cable", "ring")


@pytest.mark.parametrize(
    ("answer", "is_alarm", "has_doubt"),
    [
        ({"storages": {"nas": True}}, False, False),
        ({"storages": None}, False, True),
        ({"storages": {"nas": False}}, True, False),
        ({"storages": None, "problems": {"storages": "no answer in time"}}, True, False),
    ],
    ids=["active", "not reported", "inactive", "hangs"],
)
def test_proxmox_decides_on_a_storage_network_that_connects_no_nodes(answer, is_alarm, has_doubt):
    networks = RING | LAN | {"cable": "10.60.0.{}/24"}
    with build_cabled_site(networks, ("ring",), storage_cfg="nfs: nas\n\tserver 10.60.0.50\n") as site:
        assert site.pillar["layouts"]["degraded"]["primary"] == "vmbr0"
        site.sim.dead.add("cable")
        usual = site.backend.corosync_exit_facts
        site.backend.corosync_exit_facts = lambda name, primary: usual(name, primary) | answer
        report = examine(site)
        assert bool(report["retcode"]) == is_alarm
        doubt = format_message("users-doubt", network="cable", storages=["nas"])
        assert (doubt in report["verdict"]["also"]) == has_doubt


def test_no_second_link_is_recommended_on_a_network_that_is_down():
    networks = RING | {"cable": "10.60.0.{}/24"}
    with build_cabled_site(networks, ("ring",), storage_cfg="nfs: nas\n\tserver 10.60.0.50\n") as site:
        assert list_findings(examine(site), "link-alone")
        site.sim.dead.add("cable")
        assert not list_findings(examine(site), "link-alone")


def test_status_warns_that_the_failover_leads_onto_the_ring_that_has_moved():
    with build_cabled_site(LAN | RING, ("vmbr0",)) as site:
        site.pillar["layouts"]["nominal"]["links"] = {0: {"network": "ring"}}
        site.type("salt-run corosync.failback")
        report = examine(site)
        (warning,) = list_findings(report, "layout-stale")
        assert warning["data"] == {"layout": "degraded", "network": "ring"}
        assert warning["text"] in render("status", report) and report["retcode"] == 0


@pytest.mark.parametrize(("spare", "warnings"), [("ring", 1), ("bulk", 1), ("vmbr0", 0)])
def test_status_warns_of_a_failover_onto_the_same_network_or_cards(spare, warnings):
    networks = LAN | RING | {"bulk": "10.20.0.{}/24"}
    with build_cabled_site(networks, ("ring",), "vmbr0", cards=ON_ONE_BOND) as site:
        site.pillar["layouts"]["degraded"]["links"] = {0: {"network": spare}}
        assert len(list_findings(examine(site), "layout-stale")) == warnings


# ---- bonds


def describe_bond(mode, rate="slow", cards=("nic2", "nic3")):
    """Return the facts of a node whose ``ring`` is a VLAN on a bond."""
    rows = [
        {
            "ifname": "bond0",
            "linkinfo": {"info_kind": "bond", "info_data": {"mode": mode, "ad_lacp_rate": rate}},
        }
    ]
    rows += [{"ifname": card, "master": "bond0"} for card in cards]
    text = json.dumps([*rows, {"ifname": "ring", "link": "bond0"}])
    return {"bonds": bonds.parse_bonds(text), "cards": corosync.ip_cards(text)}


@pytest.mark.parametrize(
    ("facts", "is_risky"),
    [
        (describe_bond("balance-rr"), True),
        (describe_bond("balance-alb"), True),
        (describe_bond("802.3ad"), True),
        (describe_bond("802.3ad", "fast"), False),
        (describe_bond("active-backup"), False),
        (describe_bond("balance-rr", cards=["nic2"]), False),
    ],
)
def test_status_recommends_another_bond_for_a_link(facts, is_risky):
    with build_cabled_site(LAN | RING, ("vmbr0", "ring"), **facts) as site:
        report = examine(site)
        tips = list_findings(report, "link-bond")
        assert [(tip["data"]["link"], tip["data"]["nodes"]) for tip in tips] == [(1, site.nodes)] * is_risky
        assert all(tip["remedy"] in render("status", report) for tip in tips) and report["retcode"] == 0


@pytest.mark.parametrize(("links", "is_new"), [(("vmbr0",), True), (("vmbr0", "ring"), False)])
def test_the_preview_of_a_new_link_has_the_recommendation(links, is_new):
    with build_cabled_site(LAN | RING, links, **describe_bond("802.3ad")) as site:
        site.pillar["layouts"]["nominal"]["links"][1] = {"network": "ring"}
        backend = prepare(site)
        report = checks.report_plan(backend.request, backend)
        tips = list_findings(report, "link-bond")
        assert len(tips) == is_new and report["retcode"] == 0
        assert all(tip["text"] in render("plan", report) for tip in tips)
