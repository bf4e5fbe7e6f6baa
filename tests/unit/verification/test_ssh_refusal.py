"""The remedy for a node that ssh does not reach goes by ssh's error, and by the node's firewall rules."""

import pytest
from pve_corosync.tools import ssh
from pve_corosync.verification.ssh_refusal import describe_refusal

from tests.support.simulator.simulated_cluster import cluster

ADDRESSES = {"pve1": "198.51.100.1", "pve2": "198.51.100.2"}
CONNECT = "ssh: connect to host 198.51.100.2 port 22: "
DENIED = "root@198.51.100.2: Permission denied (publickey,password)."
REFUSED = f"{CONNECT}Connection refused"
SILENT = f"{CONNECT}Connection timed out"
RESET = "kex_exchange_identification: read: Connection reset by peer"
STATE = "state.apply corosync.firewall"


def advise(error, **facts):
    backend = cluster(dead=())
    observed = backend.request.view(backend.gather()[0])
    observed = observed.with_nodes(observed.node("pve2").with_facts(**facts))
    return describe_refusal(observed, "pve2", ADDRESSES, {"pve1": error}, {"port": 22, "current": 22})[
        "remedy"
    ]


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        (f"Authorized use only; {DENIED}", "login"),
        ("Received disconnect from 198.51.100.2 port 22:2: Too many authentication failures", "login"),
        ("Host key verification failed.", "host-key"),
        (REFUSED, "closed"),
        (SILENT, "silent"),
        (f"{CONNECT}No route to host", "silent"),
        (RESET, ""),
    ],
)
def test_the_cause_is_read_from_the_error(error, cause):
    assert ssh.classify_login_error(error) == cause


def test_each_cause_has_its_own_remedy_with_the_commands_that_find_a_ban():
    remedies = {advise(error) for error in (DENIED, REFUSED, SILENT, RESET)}
    assert len(remedies) == 4
    for remedy in remedies:
        assert "journalctl -u ssh" in remedy and "fail2ban-client banned" in remedy and STATE not in remedy


@pytest.mark.parametrize(
    ("error", "facts", "can_help"),
    [
        (SILENT, {"pve_firewall_peers": []}, True),
        (REFUSED, {"pve_firewall_peers": ["10.66.0.1"]}, True),
        (SILENT, {"pve_firewall_peers": ["198.51.100.1"]}, False),
        (SILENT, {"restrictions": [{"service": "ssh", "sources": ["10.66.0.0/24"]}]}, True),
        (SILENT, {"restrictions": [{"service": "ssh", "sources": ["198.51.100.0/24"]}]}, False),
        (DENIED, {"pve_firewall_peers": []}, False),
    ],
)
def test_the_firewall_state_is_named_only_if_it_can_help(error, facts, can_help):
    assert (STATE in advise(error, **facts)) == can_help
