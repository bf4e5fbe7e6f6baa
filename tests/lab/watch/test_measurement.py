"""Real daemons under an armed watch: faults that leave the links up, and conditions that are no fault.

CALM_S is how long the watch must keep still.
"""

import contextlib
import json
import os
import time

import pytest

from lab import shell
from lab.cluster import Lab, wait_for
from lab.network import CARD, address
from lab.seed import MASTER, MORE_PILLAR
from lab.stability import StabilityMonitor
from tests.lab.support.links import version
from tests.lab.support.phases import run, texts
from tests.lab.support.watching import acted, await_first_check, brought, forgotten, policy, said, watch

pytestmark = [pytest.mark.nightly, pytest.mark.main_release, pytest.mark.timeout(1200)]

CALM_S = int(os.environ.get("CALM_S", "300"))
#: the longest time without a write that leaves HA's watchdog a margin.
LONGEST_GAP_S = 40
DATACENTER = "/etc/pve/datacenter.cfg"
MIGRATION = "migration: secure,network=10.67.0.0/24\n"
SINK = """
import socketserver
class Sink(socketserver.BaseRequestHandler):
    def handle(self):
        while self.request.recv(1 << 20): pass
socketserver.ThreadingTCPServer(("10.67.0.1", 5201), Sink).serve_forever()
"""
SOURCE = """
import socket
with socket.create_connection(("10.67.0.1", 5201)) as connection:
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
    policy(with_watch, failover="auto", hold=5, primary_hold=10, boot_grace=0)
    await_first_check(with_watch)
    return with_watch


def run_on_switch(lab, command):
    return shell.run(["ip", "netns", "exec", lab.network.hub, *command.split()]).stdout


@contextlib.contextmanager
def jumbo_frames(lab, network):
    def set_mtu(size):
        for node in lab.nodes:
            run_on_switch(lab, f"ip link set {network[0]}-{node} mtu {size}")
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


@pytest.mark.weekly
def test_migration_leaves_a_switch_without_jumbo_frames_and_does_not_return(lab):
    with jumbo_frames(lab, "third"):
        lab.write("pve1", DATACENTER, MIGRATION)
        assert ask_status(lab)["verdict"]["ok"]
        run(lab, "corosync.watch_look")  # it learns that it must poll this network
        report = await_failover(lab, lambda: lab.drop_large_packets("third", 1500))
        assert (report["retcode"], list_limits(report)) == (1, [1500])
        assert run(lab, "corosync.failback")[1]["result"] == "refused"
        assert "10.67." not in lab.read("pve1", DATACENTER)


@pytest.mark.weekly
def test_a_loss_of_30_percent_is_left_while_a_node_is_off(lab):
    lab.crash("pve3")
    said(lab, "watch-silent")
    time.sleep(15)  # the two others form a membership, and the watch comes to rest
    report = await_failover(lab, lambda: lab.lose_packets("vrack", 30), ["pve1", "pve2"])
    assert list_limits(report) == [None]


@pytest.mark.weekly
@pytest.mark.waits
def test_faults_of_3_seconds_on_the_only_link_move_nothing(lab):
    """They are far apart: a link that fails three times in two minutes is unstable."""
    before = version(lab, "pve1")
    with StabilityMonitor(lab):  # only with writes does Corosync resend anything
        for cause_fault in (lab.cut, lab.drop_large_packets, lambda name: lab.lose_packets(name, 30)):
            cause_fault("vrack")
            time.sleep(3)
            lab.heal()
            time.sleep(CALM_S / 3)
            assert (version(lab, "pve1"), watch(lab)["last"]) == (before, None)


def route_corosync(lab):
    """Have Corosync prefer the routed network, whose router reports 1,400 bytes. pve3 drops echoes there."""
    chain = 'type filter hook input priority 0; iifname "public0" icmp type { 0, 8 } drop;'
    lab.exec(
        "pve3", ["nft", "-f", "-"], stdin=f"table inet quiet {{ chain echoes {{ {chain} }}; }}", check=True
    )
    for node in lab.nodes:
        run_on_switch(lab, f"ip route replace {address(node, 'public')} dev p-{node} mtu lock 1400")
    pillar = json.loads(lab.read(MASTER, MORE_PILLAR))
    pillar["corosync"]["layouts"] = {"nominal": {"links": {1: {"network": "public", "priority": 20}}}}
    lab.write(MASTER, MORE_PILLAR, json.dumps(pillar))
    code, report = run(lab, "corosync.apply")
    assert code == 0, texts(report)


def saturate_migration_network(lab):
    """Have four TCP streams fill a port of 100 Mbit/s."""
    lab.write("pve1", DATACENTER, MIGRATION)
    run_on_switch(lab, "tc qdisc add dev t-pve1 root tbf rate 100mbit burst 32k latency 20ms")
    start = ["systemd-run", "--collect", f"--property=RuntimeMaxSec={CALM_S + 30}", "python3", "-c"]
    lab.exec("pve1", [*start, SINK], check=True)
    wait_for(lambda: ":5201" in lab.exec("pve1", ["ss", "-Hltn"]).stdout, 20, what="the receiver")
    for node in ("pve2", "pve3") * 2:
        lab.exec(node, [*start, SOURCE], check=True)


@pytest.mark.weekly
@pytest.mark.waits
def test_slight_loss_a_router_with_a_smaller_mtu_and_tcp_that_saturates_a_port_move_nothing(lab):
    """Each is on a network of its own. This test comes last, as it leaves the switch changed."""
    policy(lab, failover="auto", hold=5, boot_grace=0)
    route_corosync(lab)
    before = version(lab, "pve1")
    lab.lose_packets("vrack", 1)  # it has the names and the backup link
    saturate_migration_network(lab)
    with StabilityMonitor(lab) as monitor:
        begun = time.time()
        while time.time() < begun + CALM_S and not watch(lab)["last"]:
            print(run(lab, "corosync.watch_look")[1]["summary"])  # more often than the beacon would ask
            time.sleep(10)
        problems = monitor.list_problems(begun)
    queue = json.loads(run_on_switch(lab, "tc -s -j qdisc show dev t-pve1"))[0]
    print(queue)
    assert not any(list_limits(ask_status(lab)))
    assert (problems, version(lab, "pve1"), watch(lab)["last"]) == ([], before, None)
    assert queue["overlimits"] and queue["bytes"] > CALM_S * 10**7
    assert "mtu 1400" in lab.exec("pve1", ["ip", "route", "get", address("pve2", "public")]).stdout
