"""Leaving a network that loses packets, and not returning to it, on real daemons.

The verdict comes from Corosync's memberships and from real writes (``lab.stability``), never from a report.
"""

import json
import subprocess
import time

import pytest

from lab.cluster import MASTER, wait_for
from lab.consoles import type_in_turn
from lab.network import address
from lab.seed import MORE_PILLAR
from lab.stability import StabilityMonitor
from tests.lab.support.highstates import all_unmet, highstate
from tests.lab.support.links import addresses, files
from tests.lab.support.phases import codes, fail_back_while_connected, reach_failover, run
from tests.support.repeats import repeat_weekly

nightly = pytest.mark.nightly

#: how long a cluster must be stable, and how long a fault lasts before the operator types.
STABLE_S = 60
NOTICE_S = 8
FAULTS = {
    "20 % loss": lambda lab: lab.lose_packets("vrack", 20),
    "30 % loss": lambda lab: lab.lose_packets("vrack", 30),
    "40 % loss": lambda lab: lab.lose_packets("vrack", 40),
    "one bad cable": lambda lab: lab.lose_packets("vrack", 20, "pve2"),
    "large packets dropped": lambda lab: lab.drop_large_packets("vrack"),
}


@pytest.fixture
def three(booted_three):
    booted_three.write(MASTER, MORE_PILLAR, "{}")
    booted_three.reset()
    return booted_three


def type_command(lab, *words):
    done = lab.salt_run(*words, timeout=400)
    print(f"$ salt-run {' '.join(words)}", done.stderr, done.stdout, sep="\n")
    return done.returncode


def enable_firewall(lab, program):
    """Turn on one of Proxmox VE's two firewalls, with the rules of the state."""
    lab.write("pve1", "/etc/pve/firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
    for node in lab.nodes if program == "proxmox-firewall" else ():
        lab.write(node, f"/etc/pve/nodes/{node}/host.fw", "[OPTIONS]\nnftables: 1\n")

    def read_rules():
        return [lab.exec(node, ["nft", "list", "table", "ip", "pvefw"]).stdout for node in lab.nodes]

    wait_for(lambda: all(read_rules()), 60, what="the firewall to start")
    for node in lab.nodes:  # the firewall drops a connection that is older than its rules
        lab.exec(node, ["lab-reset", "minion"], check=True)
    lab.wait_minions()
    assert all_unmet(highstate(lab, "pve*", "corosync.firewall")) == {}
    rule = f"saddr {address('pve1', 'public')} "
    wait_for(lambda: all(rule in rules for rules in read_rules()), 60, what="the rules to be loaded")


def begin_fault(lab, fault):
    FAULTS[fault](lab)
    time.sleep(NOTICE_S)


def list_blocking_nodes(lab):
    words = ["nft", "list", "table", "inet", "pve_corosync_block"]
    return [node for node in lab.nodes if "expires" in lab.exec(node, words).stdout]


def list_networks(lab):
    """Return the networks of the links in the one file that all nodes have."""
    links = sorted(addresses(lab).items())
    return [net for _, ends in links for net in lab.networks if address("pve1", net) in ends]


def check_failover(lab, fault, *words, stable_s=STABLE_S):
    with StabilityMonitor(lab) as monitor:
        begin_fault(lab, fault)
        typed = time.time()
        code = type_command(lab, *words)
        assert monitor.observe(stable_s) == []
        print(f"writes without a stall after {monitor.find_first_lasting_write(typed, 10) - typed:.1f} s")
    assert code == 0 and not list_blocking_nodes(lab)


@pytest.mark.nightly
@pytest.mark.weekly
def test_two_nodes_leave_a_network_that_loses_packets(lab):
    check_failover(lab, "30 % loss", "corosync.failover", stable_s=15)
    assert list_networks(lab) == ["public", "vrack"]


@nightly
@pytest.mark.main_release
@pytest.mark.parametrize(
    ("fault", "command", "firewall"),
    [
        ("20 % loss", "corosync.failover", "proxmox-firewall"),
        pytest.param("40 % loss", "state.orchestrate orch.failover", None, marks=pytest.mark.weekly),
        pytest.param("large packets dropped", "corosync.failover", "pve-firewall", marks=pytest.mark.weekly),
        pytest.param("one bad cable", "corosync.failover", None, marks=pytest.mark.weekly),
    ],
)
def test_a_failover_leaves_the_only_link(three, fault, command, firewall):
    if firewall:
        enable_firewall(three, firewall)
    check_failover(three, fault, *command.split())


@nightly
@pytest.mark.weekly
@pytest.mark.main_release
def test_a_failover_leaves_the_preferred_of_two_links(three):
    backup = {"corosync": {"layouts": {"nominal": {"links": {1: {"network": "public"}}}}}}
    three.write(MASTER, MORE_PILLAR, json.dumps(backup))
    assert type_command(three, "corosync.apply") == 0
    check_failover(three, "30 % loss", "corosync.failover")


@nightly
@pytest.mark.main_release
@pytest.mark.weekly
def test_no_failback_to_an_unstable_network(three):
    reach_failover(three)
    before = files(three)
    with StabilityMonitor(three) as monitor:
        for fault in ("large packets dropped", "one bad cable"):
            three.heal()
            begin_fault(three, fault)
            code, report = run(three, "corosync.failback")
            assert code == 1 and "network-unstable" in codes(report) and files(three) == before

        code, report = fail_back_while_connected(three, "force=network-unstable")
        assert monitor.observe(STABLE_S) == []
    assert code == 1 and {"writes-stalled", "went-back"} <= set(codes(report, None)), report
    assert list_networks(three) == ["public", "vrack"] and not list_blocking_nodes(three)

    three.heal()
    wait_for(lambda: all(map(three.connected, three.nodes)), 60, what="the link to come back")
    assert type_command(three, "state.orchestrate", "orch.nominal") == 0
    assert list_networks(three) == ["vrack"]


@nightly
@pytest.mark.weekly
@pytest.mark.main_release
def test_the_consoles_leave_a_network_that_loses_packets(three):
    type_command(three, "corosync.status")  # the nodes keep their pillar
    with StabilityMonitor(three) as monitor:
        begin_fault(three, "30 % loss")
        screens = type_in_turn(three, ["salt-call", "--local", "corosync.apply", "degraded=True"])
        print(*(f"{node}: {screen}" for node, (_, screen) in screens.items()), sep="\n")
        assert monitor.observe(STABLE_S) == []
    assert list_networks(three) == ["public", "vrack"] and not list_blocking_nodes(three)


@nightly
@pytest.mark.main_release
@pytest.mark.parametrize("kills_minions", repeat_weekly(False, True), ids=["master", "master and minions"])
def test_the_block_ends_if_the_run_is_killed(three, kills_minions):
    with StabilityMonitor(three) as monitor:
        begin_fault(three, "large packets dropped")
        words = three.command(MASTER, ["salt-run", "corosync.failover"])
        with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
            try:
                wait_for(lambda: list_blocking_nodes(three) == three.nodes, 60, what="the block")
            finally:
                three.crash(MASTER)
        for node in three.nodes if kills_minions else ():
            three.exec(node, ["lab-reset", "minion"], check=True)
        wait_for(lambda: not list_blocking_nodes(three), 60, what="the block to end")
        if not kills_minions:  # the nodes have finished the step
            assert monitor.observe(STABLE_S) == []
        three.boot(MASTER)
        three.wait_minions()
        code = type_command(three, "corosync.failover")
        assert monitor.observe(15) == []
    assert code == 0 and list_networks(three) == ["public", "vrack"]
