"""Real daemons under an armed watch: faults that leave the links up, and conditions that are no fault.

CALM_S is how long the watch must keep still.
"""

import collections
import contextlib
import json
import os
import time

import pytest
import yaml
from links import version
from phases import run, texts
from watching import acted, brought, forgotten, policy, said, watch

from lab import shell
from lab.cluster import Lab, wait_for
from lab.network import CARD, address
from lab.seed import MASTER, MORE_PILLAR
from lab.stability import StabilityMonitor

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]

CALM_S = int(os.environ.get("CALM_S", "300"))
#: the longest time without a write that leaves HA's watchdog a margin.
LONGEST_GAP_S = 40
DATACENTER = "/etc/pve/datacenter.cfg"
SINK = """
import socketserver
class Sink(socketserver.BaseRequestHandler):
    def handle(self):
        while self.request.recv(1 << 20): pass
socketserver.ThreadingTCPServer(("10.66.0.1", 5201), Sink).serve_forever()
"""
SOURCE = """
import socket
with socket.create_connection(("10.66.0.1", 5201)) as connection:
    for _ in range(100_000): connection.sendall(bytes(1 << 20))
"""


@pytest.fixture(scope="module")
def with_watch(lab_prefix):
    with Lab(f"{lab_prefix}-meas", nodes=3, networks=3) as booted, brought(booted) as lab:
        yield lab


@pytest.fixture
def lab(with_watch):
    with_watch.reset()
    with_watch.wait_minions()
    forgotten(with_watch)
    policy(with_watch, failover="auto", hold=5, primary_hold=10)
    run(with_watch, "corosync.watch_look")
    said(with_watch, "watch-healthy")
    return with_watch


def run_on_switch(lab, *words, stdin=None):
    return shell.run(["ip", "netns", "exec", lab.network.hub, *words], stdin=stdin).stdout


@contextlib.contextmanager
def jumbo_frames(lab, network):
    def set_mtu(size):
        for node in lab.nodes:
            run_on_switch(lab, "ip", "link", "set", f"{network[0]}-{node}", "mtu", size)
            lab.exec(node, ["ip", "link", "set", CARD[network], "mtu", size], check=True)

    set_mtu("9000")
    try:
        yield
    finally:
        set_mtu("1500")


def ask_status(lab):
    begun = time.monotonic()
    report = run(lab, "corosync.status")[1]
    print(f"status after {time.monotonic() - begun:.1f} s: {report['verdict']['text']}")
    return report


def list_limits(report):
    return [
        item["data"]["largest_packet"] for item in report["findings"] if item["code"] == "network-unstable"
    ]


def await_failover(lab, cause_fault, nodes=None):
    """Cause a fault, see the watch end it in time, and return what status said of it."""
    with StabilityMonitor(lab, nodes) as monitor:
        fault = time.time()
        cause_fault()
        report = ask_status(lab)
        acted(lab, "failover")
        problems = monitor.observe(10)
        gaps = {node: round(monitor.find_longest_gap(node, fault), 1) for node in monitor.nodes}
    print("seconds without a write:", gaps)
    print(time.ctime(fault), lab.salt_run("corosync.report").stdout)
    assert not problems and max(gaps.values()) < LONGEST_GAP_S
    return report


def test_a_link_that_passes_only_1450_bytes_is_left(lab):
    report = await_failover(lab, lambda: lab.drop_large_packets("vrack", 1450))
    assert list_limits(report) == [1450]


def test_migration_leaves_a_switch_without_jumbo_frames_and_does_not_return(lab):
    with jumbo_frames(lab, "third"):
        lab.write("pve1", DATACENTER, "migration: secure,network=10.67.0.0/24\n")
        assert ask_status(lab)["verdict"]["ok"]
        run(lab, "corosync.watch_look")  # it learns that it must poll this network
        report = await_failover(lab, lambda: lab.drop_large_packets("third", 1500))
        assert (report["retcode"], list_limits(report)) == (1, [1500])
        assert run(lab, "corosync.failback")[1]["result"] == "refused"
        assert "10.67." not in lab.read("pve1", DATACENTER)


def test_a_loss_of_30_percent_is_left_while_a_node_is_off(lab):
    lab.crash("pve3")
    said(lab, "watch-silent")
    time.sleep(15)  # the two others form a membership, and the watch comes to rest
    report = await_failover(lab, lambda: lab.lose_packets("vrack", 30), ["pve1", "pve2"])
    assert list_limits(report) == [None]


def prefer_third_network(lab):
    """Leave the names and a backup link on the vRack."""
    pillar = json.loads(lab.read(MASTER, MORE_PILLAR))
    links = {0: {"network": "vrack", "priority": 10}, 1: {"network": "third", "priority": 20}}
    pillar["corosync"]["layouts"] = {"nominal": {"links": links}}
    lab.write(MASTER, MORE_PILLAR, yaml.safe_dump(pillar))
    code, report = run(lab, "corosync.apply")
    assert code == 0, texts(report)


def assert_watch_keeps_still(lab):
    """Have it check far more often than the beacon would; return how often it gave each answer."""
    before = version(lab, "pve1")
    results = collections.Counter()
    with StabilityMonitor(lab) as monitor:
        begun = time.time()
        while time.time() < begun + CALM_S:
            results[run(lab, "corosync.watch_look")[1]["result"]] += 1
            time.sleep(10)
        problems = monitor.list_problems(begun)
    print(results)
    assert {*results} <= {"watch-healthy", "watch-backup-dead", "already"}
    assert (problems, version(lab, "pve1"), watch(lab)["last"]) == ([], before, None)
    return results


@pytest.mark.weekly
def test_slight_loss_on_the_backup_link_and_the_names_moves_nothing(lab):
    prefer_third_network(lab)
    lab.lose_packets("vrack", 1)
    assert_watch_keeps_still(lab)


@pytest.mark.weekly
def test_a_network_that_tcp_saturates_moves_nothing(lab):
    """Four streams fill a port of 100 Mbit/s."""
    prefer_third_network(lab)
    run_on_switch(lab, *"tc qdisc add dev v-pve1 root tbf rate 100mbit burst 32k latency 20ms".split())
    start = ["systemd-run", "--collect", f"--property=RuntimeMaxSec={CALM_S + 20}", "python3", "-c"]
    try:
        lab.exec("pve1", [*start, SINK], check=True)
        wait_for(lambda: ":5201" in lab.exec("pve1", ["ss", "-Hltn"]).stdout, 20, what="the receiver")
        for node in ("pve2", "pve3") * 2:
            lab.exec(node, [*start, SOURCE], check=True)
        assert_watch_keeps_still(lab)
        queue = json.loads(run_on_switch(lab, *"tc -s -j qdisc show dev v-pve1".split()))[0]
        print(queue)
        assert queue["overlimits"] and queue["bytes"] > CALM_S * 10**7
    finally:
        run_on_switch(lab, *"tc qdisc del dev v-pve1 root".split())


@pytest.mark.weekly
def test_a_router_that_reports_a_smaller_mtu_is_no_fault(lab):
    """Corosync and the names are on the routed network. The firewall of pve3 drops echoes."""
    rule = "table inet quiet { chain in { type filter hook input priority 0; icmp type {0, 8} drop; }; }"
    lab.exec("pve3", ["nft", "-f", "-"], stdin=rule, check=True)
    for node in lab.nodes:
        route = [address(node, "public"), "dev", f"p-{node}", "mtu", "lock", "1400"]
        run_on_switch(lab, "ip", "route", "replace", *route)
    pillar = json.loads(lab.read(MASTER, MORE_PILLAR))
    pillar["corosync"]["layout"] = "degraded"
    lab.write(MASTER, MORE_PILLAR, json.dumps(pillar))
    code, report = run(lab, "corosync.failover", "degraded")
    assert code == 0, texts(report)
    assert "watch-backup-dead" not in assert_watch_keeps_still(lab)
    assert list_limits(ask_status(lab)) == []
    assert "mtu 1400" in lab.exec("pve1", ["ip", "route", "get", address("pve2", "public")]).stdout
