"""The remedy for a node that ssh does not reach goes by ssh's error, and by the node's firewall rules."""

import pytest
from pve_corosync.tools import ssh
from pve_corosync.verification.ssh_refusal import check_refusals, describe_refusal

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
        (RESET, "dropped"),
        ("Connection closed by 198.51.100.2 port 22", "dropped"),
        ("exit code 255, no text", "dropped"),
        ("exit code 1, no text", ""),
        ("Connection timed out during banner exchange", ""),
        ("no answer in time", ""),
    ],
)
def test_the_cause_is_read_from_the_error(error, cause):
    assert ssh.classify_login_error(error) == cause
    assert ssh.is_refusal(error) == (cause in ("login", "host-key", "dropped"))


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


def check(error, dead=(), primary="vrack"):
    """Return the checklist's warnings on a cluster with its names on the vRack, if pve1 has this error."""
    backend = cluster(dead=dead)
    observed = backend.gather()[0]
    exit_facts = {"ssh": {"pve2": {"ok": False, "error": error}, "pve3": None}}
    observed = observed.with_nodes(observed.node("pve1").with_facts(exit=exit_facts))
    layout = next(row for row in backend.request.config.layouts.values() if row.primary == primary)
    return check_refusals(observed.toward(layout))


def test_the_checklist_warns_of_a_failed_login_with_the_port_that_ssh_has_used():
    (item,) = check(SILENT.replace("port 22", "port 2222"))
    assert (item["severity"], item["data"]["node"]) == ("warning", "pve2")
    assert "2222" in item["remedy"]


def test_the_checklist_blames_ssh_neither_for_a_missing_answer_nor_for_the_network_or_the_names():
    assert check("not reported") == []
    assert check(SILENT, dead=("vrack",)) == []
    assert check(DENIED, primary="public") == []
