"""Networks with a long round trip, on real daemons. Each test prints its figures."""

import time

import pytest

from lab.stability import StabilityMonitor
from tests.lab.support.links import files
from tests.lab.support.phases import run
from tests.lab.support.watching import acted, await_first_check, brought, forgotten, runs, watch

pytestmark = [pytest.mark.nightly, pytest.mark.main_release, pytest.mark.timeout(1200)]

HEALTHY_S = 30


def list_unstable(report):
    return [item["data"] for item in report["findings"] if item["code"] == "network-unstable"]


@pytest.mark.waits
@pytest.mark.parametrize(
    "steps_ms, limit_s",
    [
        pytest.param((500, 1000, 1400), 20, id="growing"),
        pytest.param((1400,), 50, id="sudden", marks=pytest.mark.weekly),
    ],
)
def test_the_watch_leaves_a_slow_ring_and_returns_only_after_the_delay(booted_three, steps_ms, limit_s):
    """A sudden delay takes the link down and costs the token, and no membership forms over it."""
    with brought(booted_three) as lab:
        forgotten(lab, failover="auto", hold=5, healthy_for=HEALTHY_S, boot_grace=0)
        await_first_check(lab)
        with StabilityMonitor(lab) as monitor:
            begun = time.time()
            for round_trip_ms in steps_ms:
                lab.delay("vrack", round_trip_ms)
                time.sleep(3)
            layout = acted(lab, "failover")["last"]["layout"]
            print(f"failed over after {time.time() - begun:.0f} s")
            away = files(lab)
            for _ in range(3):
                run(lab, "corosync.watch_look")
                print(watch(lab)["said"]["text"])
                time.sleep(HEALTHY_S / 2)
            code, report = run(lab, "corosync.failback")
            (slow,) = list_unstable(report)
            assert code and 1400 <= slow["round_trip_ms"] < 1600 and not slow["loss_percent"]
            assert (files(lab), watch(lab)["last"]["do"]) == (away, "failover")

            healed = time.time()
            lab.heal()
            acted(lab, "home")
            waited_s = time.time() - healed
            gap_s = max(monitor.find_longest_gap(node, begun) for node in lab.nodes)
        print(f"failed back {waited_s:.0f} s after the delay; {gap_s:.1f} s without a write")
        assert (len(runs(lab, layout)), len(runs(lab, "nominal"))) == (1, 1)
        assert waited_s > HEALTHY_S and gap_s < limit_s


@pytest.mark.waits
def test_the_watch_notices_a_steady_delay_that_loses_no_ping(booted_three):
    """The delay grows while no beacon runs, so that no ping in flight can look lost and cause the check."""
    with brought(booted_three) as lab:
        forgotten(lab, failover="auto", hold=5, boot_grace=0)
        await_first_check(lab)
        for node in lab.nodes:
            lab.exec(node, ["systemctl", "stop", "salt-minion"], check=True)
        with StabilityMonitor(lab) as monitor:
            begun = time.time()
            for round_trip_ms in (500, 1000, 1400):
                lab.delay("vrack", round_trip_ms)
                time.sleep(3)
            for node in lab.nodes:
                lab.exec(node, ["systemctl", "start", "salt-minion"], check=True)
            acted(lab, "failover")
            gap_s = max(monitor.find_longest_gap(node, begun) for node in lab.nodes)
        print(f"failed over after {time.time() - begun:.0f} s; {gap_s:.1f} s without a write")
        assert gap_s < 20


def test_a_failover_over_a_distant_network_passes_and_reports_no_loss(lab):
    lab.wait_minions()
    lab.delay("public", 120)
    code, probe = run(lab, "corosync.probe")
    assert code == 0 and not list_unstable(probe), probe
    assert {way["loss_percent"] for way in probe["ways"]} == {0}
    with StabilityMonitor(lab) as monitor:
        begun = time.time()
        lab.cut("vrack")
        time.sleep(5)
        code, failover = run(lab, "corosync.failover")
        gap_s = max(monitor.find_longest_gap(node, begun) for node in lab.nodes)
    print(f"the failover ended {time.time() - begun:.0f} s after the cut; {gap_s:.1f} s without a write")
    assert code == 0 and all(item["ok"] for item in failover["checklist"]), failover
    status = run(lab, "corosync.status")[1]
    assert not list_unstable(failover) and not list_unstable(status)
    (traffic,) = status["traffic"]
    assert traffic["network"] == "public" and 120 <= traffic["round_trip_ms"] < 140


def test_a_rescue_goes_over_a_network_that_is_too_slow_for_a_planned_move(lab):
    lab.wait_minions()
    lab.delay("public", 700)
    code, planned = run(lab, "corosync.failover")
    assert code and [row["network"] for row in list_unstable(planned)] == ["public"], planned
    with StabilityMonitor(lab) as monitor:
        begun = time.time()
        lab.cut("vrack")
        time.sleep(5)
        code, rescue = run(lab, "corosync.failover")
        gap_s = max(monitor.find_longest_gap(node, begun) for node in lab.nodes)
    print(f"the failover ended {time.time() - begun:.0f} s after the cut; {gap_s:.1f} s without a write")
    assert code == 0, (rescue["summary"], rescue["findings"])
