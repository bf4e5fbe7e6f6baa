"""No name, address or port becomes text of its own in cluster.fw or in the table."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pve_corosync.tools import firewall, firewall_access, firewall_additions, firewall_table

from lab.standins.firewall_lib import ruleset

ON = b"[OPTIONS]\nenable: 1\n"
NETWORKS = {"lan": {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}}
ZONED = "fd00::1%x\nMARKER"
PARTS = [
    "\n",
    "\r",
    " ",
    "#",
    "[RULES]",
    "MARKER",
    "é",
    "✓",
    "# pve-corosync-failover: until a=b",
    "local network",
]
NAMES = st.lists(st.sampled_from(PARTS), max_size=4).map("".join)


@settings(derandomize=True, max_examples=60, deadline=None)
@given(NAMES, NAMES)
def test_any_name_of_a_node_or_a_network_stays_within_its_comment(node, network):
    data = firewall.cluster_fw(ON, {network: {node: "10.66.0.1"}})
    plain = firewall.cluster_fw(ON, {"lan": {"pve1": "10.66.0.1"}})
    assert ruleset.parse(data.decode()) == ruleset.parse(plain.decode())
    assert firewall.remove(data) == ON and firewall_access.read_entries(data) == {}
    [row] = firewall_additions.read_cluster_fw(data)["networks"].values()
    assert [*row.values()] == ["10.66.0.1"]


@settings(derandomize=True, max_examples=60, deadline=None)
@given(NAMES)
def test_any_name_in_the_entries_of_a_failover_stays_within_its_comment(node):
    move = firewall_access.NameMove(node, {node: "10.66.0.1"}, {node: "192.0.2.1"}, "10.66.0.0/24")
    data = firewall_access.keep(ON, move)
    assert ruleset.list_errors(data.decode()) == []
    assert firewall_access.release(data, [firewall.format_name(node)]) == ON


@pytest.mark.parametrize(
    "write",
    [
        lambda: firewall.cluster_fw(ON, {"lan": {"pve1": ZONED}}),
        lambda: firewall.cluster_fw(ON, NETWORKS, [ZONED]),
        lambda: firewall.host_fw(b"", [ZONED], [4505]),
        lambda: firewall_table.nft_wanted([ZONED]),
        lambda: firewall_table.nft_wanted(["10.66.0.1"], [ZONED]),
    ],
)
def test_an_address_with_a_zone_is_refused(write):
    with pytest.raises(firewall.FirewallError, match="has a zone"):
        write()


@pytest.mark.parametrize("port", ["22\nMARKER", 0, 65536, None])
def test_what_is_no_port_is_refused(port):
    with pytest.raises(firewall.FirewallError, match="is no port"):
        firewall.cluster_fw(ON, NETWORKS, ports=[port])
    with pytest.raises(firewall.FirewallError, match="is no port"):
        firewall_table.nft_wanted(["10.66.0.1"], ports=[port])


def test_more_ports_than_one_rule_may_have_are_split_and_read_back():
    ports = [*range(6000, 6030)]
    data = firewall.cluster_fw(ON, NETWORKS, ports=ports)
    assert ruleset.list_errors(data.decode()) == []
    assert firewall_additions.read_cluster_fw(data)["ports"] == ports


@pytest.mark.parametrize("entries", ["!10.66.0.2", "10.66.0.2", "192.0.2.0/24\n!192.0.2.7"])
def test_an_address_of_the_administrators_set_is_not_listed_again(entries):
    theirs = ON + f"[IPSET management]\n{entries}\n".encode()
    data = firewall.cluster_fw(theirs, NETWORKS, ["192.0.2.7"], close_ssh=True)
    assert ruleset.list_errors(data.decode()) == []


def test_the_rules_for_the_salt_masters_are_valid():
    text = firewall.host_fw(b"", ["192.0.2.10", "2001:db8::a"], [4505, 4506]).decode()
    assert text.count("IN ACCEPT") == 4 and ruleset.list_errors(text) == []
