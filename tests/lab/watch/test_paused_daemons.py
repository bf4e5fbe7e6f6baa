"""Real daemons that stand still on a sound network: status names them, and the watch moves nothing."""

import contextlib
import time

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from lab.cluster import wait_for
from lab.stability import StabilityMonitor
from tests.lab.support.links import addresses, version
from tests.lab.support.no_spare import assert_no_node_is_stopped
from tests.lab.support.phases import PUBLIC, run
from tests.lab.support.watching import acted, await_first_check, brought, forgotten, policy, watch
from tests.support.repeats import repeat_weekly

pytestmark = pytest.mark.nightly

UNIT = "pause-daemon"


@pytest.fixture(scope="module")
def with_watch(booted_three):
    with brought(booted_three) as lab:
        yield lab


@pytest.fixture
def lab(with_watch):
    """Three healthy nodes, and an armed watch with the default hold that has seen nothing yet."""
    with_watch.reset()
    forgotten(with_watch)
    policy(with_watch, failover="auto", hold=5, boot_grace=0)
    await_first_check(with_watch)
    return with_watch


@contextlib.contextmanager
def keep_pausing(lab, nodes, service, stopped_s):
    """Stop a service's daemon again and again, with one second between."""
    send = f"systemctl kill --kill-whom=main {service} --signal"
    loop = f"for n in $(seq 60); do {send} STOP; sleep {stopped_s}; {send} CONT; sleep 1; done"
    for node in nodes:
        lab.exec(node, ["systemd-run", "--collect", f"--unit={UNIT}", "sh", "-c", loop], check=True)
    try:
        yield
    finally:
        for node in nodes:
            lab.exec(node, ["sh", "-c", f"systemctl stop {UNIT}; {send} CONT"], check=True)


def ask_status(lab, times):
    """Return the verdicts of some screens, none of which may blame a network."""
    verdicts = []
    for _ in range(times):
        report = run(lab, "corosync.status")[1]
        verdicts.append(report["verdict"])
        print(report["verdict"]["text"], report["verdict"]["command"], sep="\n  ")
        assert "network-unstable" not in [item["code"] for item in report["findings"]]
        assert all({"DOWN", "UNSTABLE"}.isdisjoint(row.values()) for row in report["networks"].values())
    return verdicts


def assert_left_in_time(lab, break_network, acts=("failover",)):
    with StabilityMonitor(lab) as monitor:
        fault = time.time()
        break_network()
        assert acted(lab, *acts)["failovers"] == 1
        gaps = {node: monitor.find_longest_gap(node, fault) for node in lab.nodes}
    print(f"longest time without a write: {gaps}")
    assert max(gaps.values()) < SAFE_LOSS, gaps
    assert PUBLIC["pve1"] in addresses(lab)[0]


@pytest.mark.parametrize("fault", repeat_weekly("loss", "cut"))
def test_a_corosync_that_keeps_pausing_is_named_and_hides_no_fault(lab, fault):
    before = version(lab, "pve1")
    with keep_pausing(lab, ["pve3"], "corosync", 6):
        time.sleep(8)
        verdicts = ask_status(lab, 2)
        # while a membership forms between two pauses, it only waits
        wait_for(
            lambda: watch(lab)["said"]["remedy"] == verdicts[0]["command"], 60, what="the watch's advice"
        )
    assert {row["kind"] for row in verdicts} == {"paused"}
    assert all("pve3" in row["command"] and "pve1" not in row["command"] for row in verdicts)
    assert (watch(lab)["failovers"], version(lab, "pve1")) == (0, before)
    assert_left_in_time(
        lab,
        lambda: lab.cut("vrack") if fault == "cut" else lab.lose_packets("vrack", 30),
        acts=("failover", "go-on"),  # a run that ends within 45 s of the last pause is repeated
    )


@pytest.mark.weekly
def test_every_pmxcfs_that_keeps_pausing_is_named_and_hides_no_fault(lab):
    before = version(lab, "pve1")
    with keep_pausing(lab, lab.nodes, "pve-cluster", 60):
        verdicts = ask_status(lab, 1)
        decisions = [run(lab, "corosync.watch_look")[1].get("decision") for _ in range(2)]
    print(decisions)
    assert [row["kind"] for row in verdicts] == ["read-only"] and "pmxcfs" in verdicts[0]["command"]
    assert {row["remedy"] for row in decisions if row} == {verdicts[0]["command"]}
    assert (watch(lab)["failovers"], version(lab, "pve1")) == (0, before)
    assert_left_in_time(lab, lambda: lab.lose_packets("vrack", 30))


@pytest.mark.weekly
@pytest.mark.parametrize(("service", "stopped_s"), [("corosync", 6), ("pve-cluster", 20)])
def test_without_a_spare_network_no_node_is_stopped_for_its_pauses(lab, service, stopped_s):
    """A slow disk holds pmxcfs up in the same way."""
    assert_no_node_is_stopped(lab, keep_pausing(lab, ["pve3"], service, stopped_s))
