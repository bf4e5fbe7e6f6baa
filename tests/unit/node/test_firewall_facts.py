"""Whether a node reports the ports of a public link as open, by the rules that the real nft lists."""

import subprocess

import pytest
from pve_corosync.cluster.node import Node
from pve_corosync.node import files, firewall_facts, firewall_files, own_table, subprocesses
from pve_corosync.tools import firewall, firewall_effect

from lab.patience import patient
from tests.support.needs import need

CHAIN = "table inet mine {{ chain in {{ type filter hook input priority 0; {}; }}; }}"


@pytest.mark.parametrize(
    ("rules", "filters"),
    [
        ("policy accept", False),
        ("tcp dport 22 ip saddr 192.0.2.66 reject", False),
        ("udp dport 5405-5412 ip saddr 10.66.0.0/24 accept", False),
        ("policy drop", True),
        ("tcp dport 22 accept; counter reject", True),
        ("udp dport 5405-5412 ip saddr != 192.0.2.0/24 drop", True),
    ],
)
def test_only_nft_rules_that_cover_corosync_count_as_the_administrators_firewall(rules, filters):
    need("nft", network=True)
    command = ["unshare", "-n", "sh", "-ec", "nft -f -; nft -j -t list ruleset"]
    listing = subprocess.check_output(command, input=CHAIN.format(rules), text=True, timeout=patient(20))
    assert firewall_effect.has_own_nft_rules(listing) == filters
    for table in ("pve_corosync", "proxmox-firewall"):
        assert not firewall_effect.has_own_nft_rules(listing.replace("mine", table))


@pytest.mark.parametrize(
    ("rules", "filters"),
    [
        ("-P INPUT ACCEPT\n-P FORWARD DROP\n-A INPUT -p tcp -j f2b-sshd\n", False),
        ("-P INPUT ACCEPT\n-A INPUT -p udp -m udp --dport 5405 -j ACCEPT\n", False),
        ("-P INPUT ACCEPT\n-A INPUT -p udp -m udp --dport 5405:5412 -j DROP\n", True),
        ("-P INPUT DROP\n", True),
        ("-P INPUT ACCEPT\n-A INPUT -j REJECT --reject-with icmp-port-unreachable\n", True),
    ],
)
def test_only_iptables_rules_that_cover_corosync_count_as_the_administrators_firewall(rules, filters):
    assert firewall_effect.has_own_iptables_rules(rules) == filters


ON = b"[OPTIONS]\nenable: 1\n"
WITH_RULES = firewall.cluster_fw(ON, {"public": {"pve1": "198.51.100.1"}})
PORT_FACTS = {
    "no rules": ({}, True, True),
    "no nft": ({"nft_code": subprocesses.NOT_FOUND}, True, True),
    "nft fails": ({"nft_code": 1}, True, False),
    "our table was flushed": ({"has_table": True}, True, True),
    "nft lists our table too late": ({"has_table": True, "nft_code": None}, False, False),
    "Proxmox VE's firewall": ({"cluster_fw": ON}, True, False),
    "its policy accepts": ({"cluster_fw": ON + b"policy_in: ACCEPT\n"}, True, True),
    "it has our rules": ({"cluster_fw": WITH_RULES}, False, False),
    "our rules lack the port": ({"cluster_fw": WITH_RULES, "port": "5500"}, True, False),
    "proxmox-firewall": ({"cluster_fw": WITH_RULES, "nftables": True}, True, True),
    "private": ({"address": "10.66.0.1"}, False, False),
    "a public host name": ({"address": "one.example", "joined": ["198.51.100.1"]}, True, True),
    "a private host name": ({"address": "one.example", "joined": ["10.66.0.1"]}, False, False),
    "no quorum": ({"quorate": False}, False, False),
}


@pytest.mark.parametrize(("given", "lacks_rules", "is_open"), PORT_FACTS.values(), ids=PORT_FACTS)
def test_ports_are_open_only_if_that_is_known(tmp_path, monkeypatch, given, lacks_rules, is_open):
    host = {"enabled": True, "nftables": given.get("nftables", False)}
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(firewall_files, "read_host_options", lambda: host)
    monkeypatch.setattr(
        subprocesses, "run", lambda *_, **__: subprocesses.Result(given.get("nft_code", 0), "", "", 0.0)
    )
    monkeypatch.setattr(own_table, "has_file", lambda: given.get("has_table", False))
    runtime = {"nodes": {"pve1": {"nodeid": 1, "addresses": {0: given.get("address", "198.51.100.1")}}}}
    runtime["interfaces"] = {0: {"mcastport": given.get("port")}}
    runtime["members"] = {1: given.get("joined")}
    quorum = {"quorate": given.get("quorate", True)}
    node = Node("pve1", {"runtime": runtime, "quorum": quorum, "pmxcfs": {"mounted": True}})
    node = node.with_facts(**firewall_facts.report_firewall(node, given.get("cluster_fw", b"")))
    assert (node.lacks_port_rules, node.has_open_ports) == (lacks_rules, is_open)
