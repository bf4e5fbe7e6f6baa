"""Faults on real daemons that ping does not show, and short pauses that look like one. The watch is armed."""

import contextlib
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from lab import base, host
from lab.cluster import wait_for
from lab.network import address
from lab.stability import StabilityMonitor
from tests.support.chased_lab import ChasedLab, Fault

pytestmark = pytest.mark.nightly

#: how much longer a loss that ping does not show may stop the writes, and the seconds that one try scatters.
FACTOR, SCATTER_S = 1.3, 4
LOSS = Fault("loss", 30, None)
RULES = "table ip evidence { chain input { type filter hook input priority -30; %s; }; }\n"


@pytest.fixture(scope="module")
def booted(lab_prefix):
    with ChasedLab(
        f"{lab_prefix}-evidence", os.environ.get("LAB_SUITES", base.SUITES[0]).split()[0], host.REPO
    ) as lab:
        yield lab


@contextlib.contextmanager
def watched(lab):
    """Yield the monitor of a healthy cluster whose watch has seen nothing yet."""
    lab.await_watch()
    try:
        with StabilityMonitor(lab) as monitor:
            yield monitor
    finally:
        load_rules(lab, lambda _node: "add table ip evidence\ndelete table ip evidence\n")
        if lab.read_runs() or lab.faulty:
            lab.start_over()


def load_rules(lab, get_script):
    def load(node):
        lab.exec(node, ["nft", "-f", "-"], stdin=get_script(node), check=True)

    with ThreadPoolExecutor() as pool:
        list(pool.map(load, lab.nodes))


def measure_gap(lab, monitor, network, since):
    """Wait until Corosync has left a network and writes pass; return the longest time without a write."""
    wait_for(lambda: lab.list_networks_by_rank()[0] != network, 90, every=0.5, what=f"leaving {network}")
    left = time.time()
    wait_for(lambda: monitor.find_first_lasting_write(left), 60, every=0.5, what="writes")
    time.sleep(4)
    for rows in lab.read_runs():
        print(
            [
                (round(row["time"] - since, 1), row["event"], *filter(None, [row.get("layout")]))
                for row in rows
            ]
        )
    return max(monitor.find_longest_gap(node, since) for node in lab.nodes)


def assert_similar(unseen, seen):
    print(f"longest time without a write: {unseen:.1f} s, and {seen:.1f} s if ping sees the loss")
    assert unseen <= min(SAFE_LOSS, FACTOR * seen + SCATTER_S)


def test_pauses_of_two_seconds_move_nothing(booted):
    send = "systemctl kill --kill-whom=main corosync --signal"
    with watched(booted):
        for _ in range(5):
            booted.exec("pve3", ["sh", "-c", f"{send} STOP; sleep 2; {send} CONT"], check=True)
            time.sleep(13)
        log = booted.exec("pve1", ["journalctl", "-t", "corosync", "--since=-80s", "--grep=is down"]).stdout
        assert booted.read_runs() == [] and not booted.read_watch()["goal"]
    assert log.count("is down") >= 3, "pauses that take no link down show nothing"


def test_a_loss_of_udp_alone_costs_little_more_than_one_that_ping_sees(booted):
    def measure(protocols):
        loss = f"meta l4proto {{ {protocols} }} numgen random mod 100 < {LOSS.value} drop"
        with watched(booted) as monitor:
            fault = time.time()
            load_rules(booted, lambda node: RULES % f"ip daddr {address(node, 'vrack')} {loss}")
            return measure_gap(booted, monitor, "vrack", fault)

    assert_similar(measure("udp"), measure("udp, icmp"))


def test_a_firewall_that_drops_ping_hardly_delays_the_escape_from_a_lossy_substitute(booted):
    def has_made_first_step():
        return any(row["event"] == "step 1 ended" for rows in booted.read_runs() for row in rows)

    def measure(echoes):
        with watched(booted) as monitor:
            load_rules(booted, lambda _node: RULES % f"icmp type echo-request {echoes}")
            booted.inject("vrack", Fault("cut", 0, None))
            wait_for(has_made_first_step, 60, every=0.05, what="the first step")
            substitute = next(name for name in booted.list_networks_by_rank() if name != "vrack")
            fault = time.time()
            booted.inject(substitute, LOSS)
            return measure_gap(booted, monitor, substitute, fault)

    assert_similar(measure("drop"), measure("accept"))
