"""The entries of a failover in cluster.fw, beside the administrator's and those of the firewall state."""

import pytest
from pve_corosync.tools import firewall, firewall_access

ON = b"[OPTIONS]\nenable: 1\n"
LAN = "10.66.0.0/24"
NETWORKS = {
    "lan": {"pve1": "10.66.0.1", "pve2": "10.66.0.2"},
    "wan": {"pve1": "192.0.2.1", "pve2": "192.0.2.2"},
}


def keep_for_both(data, sources=(LAN,)):
    for node, address in NETWORKS["lan"].items():
        data = firewall_access.keep(data, node, sources, address)
    return data


def release_both(data):
    return firewall_access.release(firewall_access.release(data, "pve1"), "pve2")


@pytest.mark.parametrize(
    "before",
    [
        ON,
        ON.rstrip(),
        b"# caf\xe9\n" + ON + b"\n[IPSET management] # ours\n\n203.0.113.0/24 # office\n\n[RULES]\n",
        ON + b"[ipset Management]",
        firewall.cluster_fw(ON, NETWORKS, ["203.0.113.7"], close_ssh=True),
    ],
)
def test_an_entry_stays_until_its_last_node_is_back_and_leaves_no_trace(before):
    during = keep_for_both(before)
    assert firewall_access.read_entries(during) == {LAN: NETWORKS["lan"]}
    assert during.lower().count(b"[ipset management]") == 1 and keep_for_both(during) == during
    half = firewall_access.release(during, "pve1")
    assert firewall_access.read_entries(half) == {LAN: {"pve2": "10.66.0.2"}}
    assert release_both(during) == before


def test_the_firewall_state_changes_nothing_during_a_failover():
    during = keep_for_both(firewall.cluster_fw(ON, NETWORKS))
    assert firewall.same(firewall.cluster_fw(during, NETWORKS), during)
    assert release_both(firewall.remove(during)) == ON


def test_the_firewall_state_lists_no_address_twice_and_keeps_its_own_after_the_failback():
    during = firewall.cluster_fw(keep_for_both(ON, [LAN, "192.0.2.2"]), NETWORKS)
    management = during.partition(b"[IPSET management]")[2].partition(b"[")[0]
    assert management.count(b"192.0.2.2 #") == 1
    assert firewall_access.find_uncovered(release_both(during), ["10.66.0.1", LAN]) == [LAN]


def test_what_the_administrator_accepts_or_excludes_gets_no_entry():
    data = ON + b"[IPSET management]\n10.0.0.0/8\n!192.0.2.0/24\nfd00::/64\n"
    sources = [LAN, "192.0.2.0/24", "198.51.100.0/24", "fd00::1", "fd01::/64"]
    assert firewall_access.find_uncovered(data, sources) == ["198.51.100.0/24", "fd01::/64"]


@pytest.mark.parametrize(("detected", "subnet"), [(LAN, LAN), ("127.0.0.0/8", None), ("", None)])
def test_the_local_network_is_the_detected_one(detected, subnet):
    output = f"local hostname: pve1\nnetwork auto detect: {detected}\nusing detected local_network: x\n"
    assert firewall_access.parse_local_network(output) == subnet
