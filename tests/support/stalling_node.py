"""Faults by which pve3 stalls the writes of a lab with three nodes, for a lab test and ``tests/bench stall``.

Each ``play_`` function returns the longest time in which pve1 or pve2 completed no write.
"""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

from pve_corosync.tools.packets import PORTS

from lab.cluster import wait_for
from lab.network import PUBLIC
from lab.stability import StabilityMonitor

NODE, MAJORITY = "pve3", ["pve1", "pve2"]
PERCENT = 30
#: a try fails if the node has not been stopped after so many seconds.
LIMIT_S = 150
CLOSED_PORTS = (
    "table inet closed { chain tests { type filter hook input priority 0;"
    f" udp dport {min(PORTS)}-{max(PORTS)} drop; }}; }}"
)
DROP_IN, GO = "/run/systemd/system/corosync.service.d/hold.conf", "/run/start-corosync"
HOLD = f"[Service]\nExecStartPre=/bin/sh -c 'until test -e {GO}; do sleep 0.05; done'\n"


def is_stopped(lab):
    return lab.exec(NODE, ["pgrep", "-x", "corosync"]).returncode != 0


def await_step_back(lab, monitor, since):
    """Wait until the node is stopped and the others write steadily; return their longest time without."""

    def is_over():
        return all(monitor.find_longest_gap(node, time.time() - 4) < 2 for node in MAJORITY) and is_stopped(
            lab
        )

    wait_for(is_over, LIMIT_S, every=1, what=f"the stop of {NODE}, and steady writes")
    return max(monitor.find_longest_gap(node, since) for node in MAJORITY)


def play_failover(lab):
    """Under an armed watch, the node loses its only link. Its public cable turns lossy in the first step."""

    def read_file():
        return lab.read(NODE, "/etc/corosync/corosync.conf")

    before = read_file()
    with StabilityMonitor(lab, MAJORITY) as monitor:
        since = time.time()
        lab.cut("vrack", NODE)
        wait_for(lambda: read_file() != before, LIMIT_S, every=0.05, what="the watch's first step")
        lab.lose_packets(PUBLIC, PERCENT, NODE)
        return await_step_back(lab, monitor, since)


def play_console(lab, lose_packets):
    """The node has lost its only link. A member's console fails over, and the public network turns lossy."""

    def read_file():
        return lab.read(MAJORITY[0], "/etc/corosync/corosync.conf")

    lab.cut("vrack", NODE)
    wait_for(lambda: not lab.quorate(NODE) and all(map(lab.writable, MAJORITY)), LIMIT_S, what="the majority")
    before = read_file()
    with StabilityMonitor(lab, MAJORITY) as monitor, ThreadPoolExecutor(1) as pool:
        since = time.time()
        words = ["salt-call", "--local", "corosync.failover"]
        command = pool.submit(lab.exec, MAJORITY[0], words, timeout=2 * LIMIT_S)
        wait_for(lambda: command.done() or read_file() != before, LIMIT_S, every=0.05, what="the first step")
        lose_packets()
        assert "went-back" in command.result().stdout, command.result().stdout
        return await_step_back(lab, monitor, since)


@contextlib.contextmanager
def close_test_ports(lab):
    lab.exec(NODE, ["nft", "-f", "-"], stdin=CLOSED_PORTS, check=True)
    try:
        yield
    finally:
        lab.exec(NODE, ["nft", "delete", "table", "inet", "closed"])


def rejoin(lab):
    words = ["salt-call", "--local", "corosync.apply", "rejoin=True", "progress=True"]
    return lab.exec(NODE, words, timeout=2 * LIMIT_S)


def rejoin_over_lossy_cable(lab):
    lab.lose_packets("vrack", PERCENT, NODE)
    with close_test_ports(lab):
        for _try in range(5):  # the loss can also fail an SSH login, and the start is then refused
            done = rejoin(lab)
            if "alone-not-started" not in done.stdout:
                break
    return done


def rejoin_as_cable_turns_lossy(lab):
    """Hold the start of Corosync until the cable is lossy.

    If SSH has no other path, an earlier loss fails the logins before the start, which is then refused.
    """

    def is_starting():
        return lab.exec(NODE, ["systemctl", "is-active", "corosync"]).stdout.strip() == "activating"

    script = f"mkdir -p $(dirname {DROP_IN}) && cat > {DROP_IN} && systemctl daemon-reload"
    lab.exec(NODE, ["sh", "-c", script], stdin=HOLD, check=True)
    try:
        with ThreadPoolExecutor(1) as pool:
            command = pool.submit(rejoin, lab)
            wait_for(lambda: command.done() or is_starting(), LIMIT_S, every=0.1, what="Corosync's start")
            lab.lose_packets("vrack", PERCENT, NODE)
            lab.exec(NODE, ["touch", GO], check=True)
            return command.result()
    finally:
        lab.exec(NODE, ["sh", "-c", f"rm -f {DROP_IN} {GO} && systemctl daemon-reload"])


def play_rejoin(lab, type_rejoin=rejoin_over_lossy_cable):
    """The node rejoins from its console, and its cable loses packets."""
    lab.exec(NODE, ["systemctl", "stop", "corosync"], check=True)
    with StabilityMonitor(lab, MAJORITY) as monitor:
        since = time.time()
        done = type_rejoin(lab)
        assert "stepped-back" in done.stdout and is_stopped(lab), done.stdout + done.stderr
        return await_step_back(lab, monitor, since)


def play_lossy_cable(lab, at=NODE):
    """Under an armed watch, the node's last link turns lossy; with ``at=None``, between all nodes."""
    with StabilityMonitor(lab, MAJORITY) as monitor:
        since = time.time()
        lab.lose_packets("vrack", PERCENT, at)
        return await_step_back(lab, monitor, since)


def play_reboot(lab):
    """HA resets the node that the watch has stopped. It boots, and joins over the same cable."""
    with StabilityMonitor(lab, MAJORITY) as monitor:
        since = time.time()
        lab.crash(NODE)
        lab.boot(NODE)
        return await_step_back(lab, monitor, since)
