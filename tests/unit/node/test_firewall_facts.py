"""Whether a node reports the ports of a public link as open, by the rules that the real nft lists."""

import subprocess

import pytest
from pve_corosync.cluster.node import Node
from pve_corosync.node import files, firewall_facts, firewall_files, subprocesses
from pve_corosync.tools import firewall_effect

from lab.patience import patient
from tests.support.needs import need

CHAIN = "table inet mine {{ chain in {{ type filter hook input priority 0; {}; }}; }}"


@pytest.mark.parametrize(
    ("rules", "filters"),
    [
        ("policy accept", False),
        ("tcp dport 22 ip saddr 192.0.2.66 reject", False),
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


@pytest.mark.parametrize(
    ("rules", "filters"),
    [
        ("-P INPUT ACCEPT\n-P FORWARD DROP\n-A INPUT -p tcp -j f2b-sshd\n", False),
        ("-P INPUT DROP\n", True),
        ("-P INPUT ACCEPT\n-A INPUT -j REJECT --reject-with icmp-port-unreachable\n", True),
    ],
)
def test_only_iptables_rules_that_cover_corosync_count_as_the_administrators_firewall(rules, filters):
    assert firewall_effect.has_own_iptables_rules(rules) == filters


@pytest.mark.parametrize(
    ("address", "cluster_fw", "nft_code", "is_open"),
    [
        ("198.51.100.1", b"", 0, True),
        ("198.51.100.1", b"", subprocesses.NOT_FOUND, True),
        ("198.51.100.1", b"", 1, False),
        ("198.51.100.1", b"[OPTIONS]\nenable: 1\n", 0, False),
        ("10.66.0.1", b"", 0, False),
    ],
    ids=["no rules", "no nft", "nft fails", "Proxmox VE's firewall", "private"],
)
def test_ports_are_open_only_if_that_is_known(tmp_path, monkeypatch, address, cluster_fw, nft_code, is_open):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(firewall_files, "read_host_options", lambda: {"enabled": True})
    monkeypatch.setattr(subprocesses, "run", lambda *_: subprocesses.Result(nft_code, "", "", 0.0))
    runtime = {"nodes": {"pve1": {"nodeid": 1, "addresses": {0: address}}}}
    node = Node("pve1", {"runtime": runtime, "quorum": {"quorate": True}, "pmxcfs": {"mounted": True}})
    assert firewall_facts.report_firewall(node, cluster_fw).get("has_open_ports", False) == is_open
