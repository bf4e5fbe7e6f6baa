"""The entries of a failover in cluster.fw, beside the administrator's and those of the firewall state."""

import pathlib

import pytest
from pve_corosync import addresses as ip
from pve_corosync.tools import firewall, firewall_access, hosts

from lab.standins.firewall_lib import ruleset

STORED = pathlib.Path(__file__).parents[2] / "compat/stored"
ON = b"[OPTIONS]\nenable: 1\n"
LAN = "10.66.0.0/24"
NETWORKS = {
    "lan": {"pve1": "10.66.0.1", "pve2": "10.66.0.2"},
    "wan": {"pve1": "192.0.2.1", "pve2": "192.0.2.2"},
    "rented": {"pve1": "198.51.101.10", "pve2": "198.51.102.10"},
}


def keep_for_both(data, old="lan", new="wan"):
    for node, address in NETWORKS[old].items():
        move = firewall_access.NameMove(node, NETWORKS[old], NETWORKS[new], ip.network(f"{address}/24"))
        data = firewall_access.keep(data, move)
    return data


def release_both(data):
    return firewall_access.release(firewall_access.release(data, ["pve1"]), ["pve2"])


def is_accepted(data, source, dest):
    rules = ruleset.list_rules(ruleset.parse(data.decode()), {}, ip.network(f"{dest}/24"), [])
    return ruleset.is_accepted(rules, "IN", source, dest, 8006)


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
    assert firewall_access.read_entries(during)[f"local_network {LAN}"] == NETWORKS["lan"]
    assert during.lower().count(b"[ipset management]") == 1 and keep_for_both(during) == during
    half = firewall_access.read_entries(firewall_access.release(during, ["pve1"]))
    assert half == dict.fromkeys(firewall_access.read_entries(during), {"pve2": "10.66.0.2"})
    assert release_both(during) == before


def test_the_firewall_state_changes_nothing_during_a_failover():
    during = keep_for_both(firewall.cluster_fw(ON, NETWORKS))
    assert firewall.same(firewall.cluster_fw(during, NETWORKS), during)
    assert release_both(firewall.remove(during)) == ON


def test_the_firewall_state_lists_no_address_twice_and_keeps_its_own_after_the_failback():
    during = firewall.cluster_fw(keep_for_both(ON + b"[IPSET management]\n203.0.113.7\n"), NETWORKS)
    assert ruleset.list_errors(during.decode()) == []
    assert firewall_access.find_uncovered(release_both(during), ["10.66.0.1", LAN]) == [LAN]


def test_an_address_that_the_administrator_accepts_or_excludes_gets_no_entry():
    data = ON + b"[IPSET management]\n10.0.0.0/8\n!192.0.2.0/24\nfd00::/64\n"
    sources = [LAN, "192.0.2.0/24", "198.51.100.0/24", "fd00::1", "fd01::/64"]
    assert firewall_access.find_uncovered(data, sources) == ["198.51.100.0/24", "fd01::/64"]


@pytest.mark.parametrize(("detected", "subnet"), [(LAN, LAN), ("127.0.0.0/8", None), ("", None)])
def test_the_local_network_is_the_detected_one(detected, subnet):
    output = f"local hostname: pve1\nnetwork auto detect: {detected}\nusing detected local_network: x\n"
    assert firewall_access.parse_local_network(output) == subnet


@pytest.mark.parametrize("before", [ON, ON + b"\n[RULES]\nIN DROP -source 198.51.101.66\n\n[group x]\n"])
def test_a_subnet_that_only_one_node_is_in_keeps_its_access_to_that_node_alone(before):
    during = keep_for_both(before, "rented", "lan")
    assert is_accepted(during, "198.51.101.77", "198.51.101.10")
    assert is_accepted(during, "198.51.101.66", "198.51.101.10") == (before == ON)
    assert not is_accepted(during, "198.51.101.77", "198.51.102.10")
    assert not is_accepted(during, "10.66.0.77", "10.66.0.1")
    assert is_accepted(during, "10.66.0.2", "10.66.0.1")
    assert release_both(during) == before
    assert release_both(firewall.remove(firewall.cluster_fw(during, NETWORKS))) == before


OLD_SET = (
    b"[IPSET management] # pve-corosync\n10.66.0.0/24 # pve-corosync: local network\n"
    b"192.0.2.1 # pve-corosync: pve1 on wan\n192.0.2.2 # pve-corosync: pve2 on wan\n\n"
)


@pytest.mark.parametrize("before", [ON + OLD_SET, keep_for_both(ON + OLD_SET)], ids=["at home", "failover"])
def test_the_set_management_of_an_earlier_release_stays_for_the_rules_of_other_files(before):
    data = firewall.cluster_fw(before, NETWORKS, ["203.0.113.7"])
    assert firewall_access.find_uncovered(data, ["10.66.0.2", "192.0.2.2", "203.0.113.7"]) == []
    assert firewall.same(firewall.cluster_fw(data, NETWORKS, ["203.0.113.7"]), data)


def test_the_state_does_not_take_over_the_set_management_of_a_failover():
    data = release_both(firewall.cluster_fw(keep_for_both(ON), NETWORKS))
    assert firewall.same(data, firewall.cluster_fw(ON, NETWORKS))


def test_the_state_lists_the_subnet_of_the_names_only_in_a_set_of_an_earlier_release():
    lan, wan = (NETWORKS[name].values() for name in ("lan", "wan"))
    find = firewall_access.find_lasting_subnet
    data = ON + OLD_SET
    assert find(data, lan, "10.66.0.0/16") == LAN, "a node with another mask agrees"
    assert find(keep_for_both(data), wan, "192.0.2.0/24") == LAN
    assert find(data, wan, "192.0.2.0/24") == "192.0.2.0/24", "after a move for good"
    assert find(data, NETWORKS["rented"].values(), "198.51.101.0/24") is None
    assert find(data + b"203.0.113.7\n", lan, LAN) is None and find(ON, lan, LAN) is None


def test_the_administrators_rules_come_before_the_access_of_the_pillars_management():
    data = firewall.cluster_fw(ON + b"[RULES]\nIN DROP -source 203.0.113.66\n", NETWORKS, ["203.0.113.0/24"])
    assert is_accepted(data, "203.0.113.7", "10.66.0.1") and not is_accepted(
        data, "203.0.113.66", "10.66.0.1"
    )


def read_stored(pattern, folder="de1d39f4-node"):
    return min((STORED / folder).glob(pattern)).read_bytes()


@pytest.mark.parametrize("has_second_failover", [False, True])
def test_what_a_failover_of_0_5_0_left_is_undone(has_second_failover):
    cluster_fw, hosts_file = read_stored("etc/pve/firewall/cluster.fw"), read_stored("etc/hosts")
    if has_second_failover:
        cluster_fw = keep_for_both(cluster_fw, "rented", "wan")
        hosts_file = hosts.move(hosts_file, NETWORKS["wan"])
        assert is_accepted(cluster_fw, "10.66.0.77", "10.66.0.1")
        assert not is_accepted(cluster_fw, "198.51.101.77", "198.51.101.10")
    assert firewall_access.find_end(cluster_fw, "pve2") == "10.66.0.2"
    assert release_both(cluster_fw) == read_stored("var/lib/pve-corosync/backups/cluster.fw.*")
    assert hosts.move(hosts_file, NETWORKS["lan"]) == read_stored("var/lib/pve-corosync/backups/hosts.*")


def test_the_rules_of_earlier_releases_are_replaced_and_removed():
    folder = "de1d39f4-node-after-failback"
    cluster_fw = read_stored("etc/pve/firewall/cluster.fw", folder)
    assert firewall.same(
        firewall.cluster_fw(cluster_fw, NETWORKS), firewall.cluster_fw(ON + OLD_SET, NETWORKS)
    )
    assert firewall.remove(cluster_fw) == ON
    assert firewall.remove(read_stored("etc/pve/nodes/pve1/host.fw", folder)) == b""
