"""A network is promised as a substitute only if it can outlive the one that fails."""

import json
from unittest import mock

import pytest
from pve_corosync import pillar_generator
from pve_corosync.diagnosis import verdict
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.tools import corosync

from tests.support.builders.clusters import as_cluster
from tests.support.simulator import simulation

NODES = ("pve1", "pve2", "pve3")
#: the interfaces of each node, as ``ip -d -j addr`` lists them.
INTERFACES = [
    {"ifname": "nic0", "master": "vmbr0"},
    {"ifname": "nic1", "addr_info": [{"local": "10.9.0.1", "prefixlen": 24}]},
    {"ifname": "vmbr0", "linkinfo": {"info_kind": "bridge"}},
    {"ifname": "vmbr0.10", "link": "vmbr0", "linkinfo": {"info_kind": "vlan"}},
    {"ifname": "vlan20", "link": "vmbr0", "linkinfo": {"info_kind": "vlan"}},
    {"ifname": "tailscale0", "linkinfo": {"info_kind": "tun"}},
    {"ifname": "mesh", "linkinfo": {"info_kind": "wireguard"}},
    {"ifname": "overlay", "linkinfo": {"info_kind": "vxlan", "info_data": {"link": "nic1"}}},
    {"ifname": "vmbr0.30", "link": "vmbr0", "master": "vmbr3", "linkinfo": {"info_kind": "vlan"}},
    {"ifname": "vmbr3", "linkinfo": {"info_kind": "bridge"}},
    {"ifname": "tap100i0", "master": "vmbr3", "linkinfo": {"info_kind": "tun"}},
    {"ifname": "vmbr3.5", "link": "vmbr3", "linkinfo": {"info_kind": "vlan"}},
    {"ifname": "pr_vnet", "link": "ln_vnet", "master": "vmbr3", "linkinfo": {"info_kind": "veth"}},
    {"ifname": "ln_vnet", "link": "pr_vnet", "master": "vnet", "linkinfo": {"info_kind": "veth"}},
    {"ifname": "vnet", "linkinfo": {"info_kind": "bridge"}},
    {
        "ifname": "vx1",
        "master": "evpn",
        "linkinfo": {"info_kind": "vxlan", "info_data": {"local": "10.9.0.1"}},
    },
    {"ifname": "evpn", "linkinfo": {"info_kind": "bridge"}},
    {"ifname": "gre1", "master": "tunnels", "linkinfo": {"info_kind": "gretap"}},
    {"ifname": "gre2", "master": "tunnels", "linkinfo": {"info_kind": "gretap"}},
    {"ifname": "tunnels", "linkinfo": {"info_kind": "bridge"}},
    {"ifname": "vmbr0.40", "link": "vmbr0", "master": "both", "linkinfo": {"info_kind": "vlan"}},
    {"ifname": "nic2", "master": "both"},
    {"ifname": "both", "linkinfo": {"info_kind": "bond"}},
]


def forecast(links, spares):
    """Return the generated pillar and the forecast. Each network is named like its interface."""
    networks = {name: f"10.{number}.0.{{}}" for number, name in enumerate([*links, *spares])}
    with mock.patch.dict(simulation.NETS, networks, clear=True):
        sim = simulation.Sim(dict(enumerate(links)), NODES)
        sim.interfaces = {name: name for name in networks}
        observed = sim.observed()
    text = json.dumps(INTERFACES)
    for facts in observed["nodes"].values():
        facts |= {"gateway": "vmbr0", "cards": corosync.ip_cards(text)}
        facts |= {"underlays": corosync.find_underlays(text)}
    pillar = pillar_generator.adopt(observed["nodes"], "pve*")[0]
    return pillar, verdict.verdict(as_cluster(observed), load_config(pillar).layouts, "nominal")["next"]


@pytest.mark.parametrize(
    ("link", "spare"),
    [
        ("vmbr0", "tailscale0"),
        ("vmbr0", "mesh"),
        ("vmbr0", "vmbr0.10"),
        ("vmbr0", "vlan20"),
        ("nic1", "overlay"),
        ("vmbr0", "vmbr3"),
        ("vmbr0", "vmbr3.5"),
        ("vmbr0", "vnet"),
        ("vmbr0", "tunnels"),
        ("nic1", "evpn"),
    ],
)
def test_no_failover_is_promised_onto_what_runs_over_the_failed_network(link, spare):
    pillar, outage = forecast([link], [spare])
    assert [*pillar["layouts"]] == ["nominal"] and (outage["ok"], outage["layout"]) == (None, "")


@pytest.mark.parametrize(
    ("link", "spares"),
    [
        ("vmbr0", ["mesh", "nic1"]),
        ("nic1", ["overlay", "mesh"]),
        ("vmbr0", ["vnet", "evpn"]),
        ("vmbr0", ["vmbr3", "both"]),
    ],
)
def test_the_substitute_is_the_network_that_outlives_the_link(link, spares):
    pillar, outage = forecast([link], spares)
    assert pillar["layouts"]["degraded"]["primary"] == spares[-1] and outage["ok"]


def test_a_second_link_in_a_tunnel_over_the_first_does_not_keep_quorum():
    outage = forecast(["vmbr0", "mesh"], [])[1]
    assert (outage["network"], outage["lost"], outage["ok"]) == ("vmbr0", [*NODES], None)


@pytest.mark.parametrize("spare", ["vmbr0", "vnet", "tunnels"])
def test_the_promise_of_a_vlan_beside_the_link_names_their_card(spare):
    outage = forecast(["vlan20"], [spare])[1]
    fields = {"network": "vlan20", "networks": [spare], "cards": ["nic0"]}
    assert outage["text"] == format_message("network-fails/cards", **fields)


@pytest.mark.parametrize("prefix", [30, 24])
def test_the_ends_of_three_cables_are_not_one_network(prefix):
    observed = simulation.Sim({0: "vrack"}, NODES).observed()
    for number, facts in enumerate(observed["nodes"].values()):
        before = (number - 1) % len(NODES)
        facts["addresses"] |= {"nic2": [f"10.12.{number}.1/{prefix}"], "nic3": [f"10.12.{before}.2/{prefix}"]}
    nodes = pillar_generator.adopt(observed["nodes"], "pve*")[0]["nodes"].values()
    for network in {name for row in nodes for name in row["addresses"]}:
        addresses = [row["addresses"][network] for row in nodes if network in row["addresses"]]
        assert len({address.rpartition(".")[0] for address in addresses}) == 1
