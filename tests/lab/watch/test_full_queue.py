"""An armed watch beside a backup: TCP streams fill a switch's queue on the ring, and echoes are filtered.

Single lost pings take one link down again and again. CALM_S is how long the watch must keep still.
"""

import collections
import contextlib
import json
import os
import time

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from lab import shell
from lab.cluster import wait_for
from lab.network import CARD, address
from lab.stability import StabilityMonitor
from tests.lab.support.links import addresses, files
from tests.lab.support.no_spare import assert_no_node_is_stopped
from tests.lab.support.phases import PUBLIC, run
from tests.lab.support.watching import acted, await_first_check, brought, forgotten, policy, watch

pytestmark = [pytest.mark.nightly, pytest.mark.waits, pytest.mark.main_release, pytest.mark.timeout(1200)]

CALM_S = int(os.environ.get("CALM_S", "300"))
#: at 20, the queue stays full for seconds and drops Totem's retransmits again and again. pve1 then goes over
#: 20 s without a write, so a failover is right.
MBIT = 100
PORT = "v-pve1"
SENDERS = ("pve2", "pve3")
SINK = f"""
import socketserver
class Sink(socketserver.BaseRequestHandler):
    def handle(self):
        while self.request.recv(1 << 20): pass
socketserver.ThreadingTCPServer(("{address("pve1", "vrack")}", 5201), Sink).serve_forever()
"""
SOURCE = f"""
import socket
with socket.create_connection(("{address("pve1", "vrack")}", 5201)) as connection:
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")
    for _ in range(10_000): connection.sendall(bytes(1 << 20))
"""
NO_ECHOES = "table inet quiet { chain echoes { type filter hook input priority 0; icmp type 8 drop; }; }"
#: a slower queue takes a ping or pong of knet about this often. Totem's packets are all larger.
LOST_PINGS = (
    f"add rule inet quiet echoes ip saddr {address('pve3', 'vrack')} udp dport 5405 udp length < 100"
    " numgen inc mod 31 0 drop"
)


@pytest.fixture
def lab(booted_three):
    """Three nodes that drop echoes, as Proxmox VE's firewall does, under an armed watch."""
    with brought(booted_three) as lab, contextlib.ExitStack() as undo:
        for node in lab.nodes:
            lab.exec(node, ["nft", "-f", "-"], stdin=NO_ECHOES, check=True)
            undo.callback(lab.exec, node, ["nft", "delete", "table", "inet", "quiet"])
        forgotten(lab)
        policy(lab, failover="auto", hold=5, primary_hold=10, home="ask", boot_grace=0)
        await_first_check(lab)
        yield lab


def run_on_switch(lab, command):
    return shell.run(["ip", "netns", "exec", lab.network.hub, *command.split()]).stdout


@contextlib.contextmanager
def fill_queue(lab, mbit=MBIT):
    """Have four TCP streams fill a tail-drop queue of 100 packets at the port of pve1."""

    def start(node, unit, program):
        limit = f"--property=RuntimeMaxSec={CALM_S + 300}"
        lab.exec(node, ["systemd-run", "--collect", "-u", unit, limit, "python3", "-c", program], check=True)
        undo.callback(lab.exec, node, ["systemctl", "stop", unit])

    def limit_segments(node, count):
        lab.exec(node, ["ip", "link", "set", CARD["vrack"], "gso_max_segs", str(count)], check=True)

    with contextlib.ExitStack() as undo:
        run_on_switch(lab, f"tc qdisc add dev {PORT} root handle 1: tbf rate {mbit}mbit burst 4k limit 1m")
        undo.callback(run_on_switch, lab, f"tc qdisc del dev {PORT} root")
        run_on_switch(lab, f"tc qdisc add dev {PORT} parent 1: pfifo limit 100")
        start("pve1", "backup-sink", SINK)
        wait_for(lambda: ":5201" in lab.exec("pve1", ["ss", "-Hltn"]).stdout, 20, what="the receiver")
        for node in SENDERS:
            limit_segments(node, 1)  # the queue must count packets as they are on a cable
            undo.callback(limit_segments, node, 65535)
            start(node, "backup-1", SOURCE)
            start(node, "backup-2", SOURCE)
        yield


def test_a_full_queue_moves_nothing_and_real_loss_beside_it_is_left(lab):
    before = files(lab)
    results = collections.Counter()
    lab.exec("pve1", ["nft", "-f", "-"], stdin=LOST_PINGS, check=True)
    with fill_queue(lab), StabilityMonitor(lab) as monitor:
        begun = time.time()
        while time.time() < begun + CALM_S:
            report = run(lab, "corosync.watch_look")[1]  # more often than the beacon would ask
            said = watch(lab)["said"]
            print(f"{time.time() - begun:.0f} s: {said['text']}")
            results[said["code"] if report["result"] == "already" else report["result"]] += 1
            time.sleep(10)
        queue = json.loads(run_on_switch(lab, f"tc -s -j qdisc show dev {PORT}"))[0]
        gap_s = max(monitor.find_longest_gap(node, begun) for node in lab.nodes)
        print(f"{results}; {queue['drops']} of {queue['packets']} dropped; {gap_s:.1f} s without a write")
        assert (files(lab), watch(lab)["last"]) == (before, None)
        assert gap_s < SAFE_LOSS and results["watch-healthy"]
        assert results["watch-backup-dead"], "the link has not failed often enough to count as unstable"
        assert queue["drops"] > queue["packets"] / 1000 and 8 * queue["bytes"] > 0.8 * CALM_S * MBIT * 10**6

        fault = time.time()
        lab.lose_packets("vrack", 30)
        acted(lab, "failover")
        problems = monitor.observe(10)
        gap_s = max(monitor.find_longest_gap(node, fault) for node in lab.nodes)
    print(f"with 30 % loss: {gap_s:.1f} s without a write")
    assert PUBLIC["pve1"] in addresses(lab)[0]
    assert not problems and gap_s < SAFE_LOSS


@pytest.mark.weekly
def test_without_a_spare_network_no_node_is_stopped_for_its_full_queue(lab):
    assert_no_node_is_stopped(lab, fill_queue(lab, mbit=20))
