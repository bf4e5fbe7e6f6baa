"""Nobody types: the watch on real daemons, from the beacon and the reactor to the whole way and back."""

import json
import time

import pytest

from lab.cluster import wait_for
from lab.seed import MASTER, MORE_PILLAR
from tests.lab.support.highstates import stays
from tests.lab.support.links import DEGRADED, NOMINAL, addresses, healthy, version
from tests.lab.support.phases import PUBLIC, VRACK, arm_ha, ha_touched, members, run, watchdog_open
from tests.lab.support.watching import (
    acted,
    await_first_check,
    brought,
    forgotten,
    in_force,
    policy,
    restart_master,
    runs,
    said,
    watch,
)

pytestmark = pytest.mark.waits


@pytest.fixture(scope="module")
def with_watch(booted_lab):
    """The cluster with its watch."""
    with brought(booted_lab) as lab:
        yield lab


@pytest.fixture
def watched(with_watch, lab):
    """The watch of a healthy cluster, which has seen nothing yet."""
    forgotten(lab)
    return lab


@pytest.mark.nightly
def test_a_flap_a_cut_and_the_way_home(watched):
    lab = watched
    await_first_check(lab)
    before = version(lab, "pve1")

    lab.cut("vrack")
    time.sleep(4)
    lab.heal()
    time.sleep(12)
    assert addresses(lab) == NOMINAL and version(lab, "pve1") == before, "a flap of 4 s"

    lab.cut("vrack")
    in_force(lab, DEGRADED, 180)
    acted(lab, "failover")
    assert members(lab, "pve2") == PUBLIC
    healthy(lab)

    restart_master(lab)  # what it did, and that it has to go home, outlives that
    lab.heal()
    in_force(lab, NOMINAL, 200)
    told = acted(lab, "home")
    assert told["failovers"] == 1 and told["goal"] is None
    assert members(lab, "pve1") == VRACK


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_mistyped_key_keeps_the_beacon_and_the_failover(watched):
    lab = watched
    policy(lab, hold="5s", healthy_for="10m")
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)  # the last good one is the nodes'
    assert run(lab, "corosync.status")[0] == 0
    lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"wacth": {"failover": "degraded"}}}))
    lab.salt("pve*", "saltutil.refresh_pillar", "wait=True", check=True)
    lab.salt("pve*", "state.apply", "corosync.watch", check=True, timeout=300)
    assert run(lab, "corosync.failover")[0] == 2
    lab.cut("vrack")
    in_force(lab, DEGRADED, 180)
    acted(lab, "failover")
    assert members(lab, "pve2") == PUBLIC


@pytest.mark.nightly
def test_a_standstill_a_crash_and_a_pause_are_no_dead_network(watched):
    lab = watched
    await_first_check(lab)
    before = version(lab, "pve1")
    for seconds in (4, 12):
        with lab.standstill("pve2"):
            time.sleep(seconds)
        wait_for(lambda: all(map(lab.healthy, lab.nodes)), 60, what="quorum after the standstill")
        time.sleep(8)
        assert addresses(lab) == NOMINAL and version(lab, "pve1") == before, f"a standstill of {seconds} s"
    said(lab, "watch-healthy")

    lab.crash("pve2")
    said(lab, "watch-silent")
    time.sleep(15)
    assert version(lab, "pve1") == before, "a node that crashed is no dead network"
    lab.boot("pve2")
    wait_for(lambda: all(map(lab.quorate, lab.nodes)), 90, what="quorum after the boot")

    assert watch(lab, "pause=3600")["paused_s"] > 3500
    restart_master(lab)
    lab.cut("vrack")
    said(lab, "watch-paused")
    assert version(lab, "pve1") == before
    lab.heal()


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_lost_card_with_ha_armed_moves_all_once_and_home_is_asked_for(watched):
    lab = watched
    policy(lab, home="ask", at_most=1)
    arm_ha(lab)
    ha_before, runs_before = ha_touched(lab), len(runs(lab, "degraded"))

    lab.lose_card("pve2", "vrack")
    in_force(lab, DEGRADED, 180)
    told = acted(lab, "failover")
    assert told["failovers"] == 1 and told["armed"]
    healthy(lab)
    assert len(runs(lab, "degraded")) == runs_before + 1, "both nodes tell of one thing: one run"
    assert ha_touched(lab) == ha_before and watchdog_open(lab), "HA is left alone"

    lab.heal()
    assert said(lab, "watch-home-ready")["remedy"] == "salt-run corosync.failback"
    assert addresses(lab) == DEGRADED, "home is asked for, not gone"


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_master_that_was_dead_fails_over_once_when_it_is_back(watched):
    lab = watched
    before, runs_before = version(lab, "pve1"), len(runs(lab, "degraded"))
    lab.crash(MASTER)
    lab.cut("vrack", "pve2")  # the cable of one node alone
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    time.sleep(15)
    assert version(lab, "pve1") == before
    lab.boot(MASTER)
    in_force(lab, DEGRADED, 200)
    told = acted(lab, "failover")
    assert told["failovers"] == 1 and len(runs(lab, "degraded")) == runs_before + 1
    healthy(lab)


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_planned_failover_lasts_until_its_time_is_over(watched):
    lab = watched
    policy(lab, healthy_for=10, boot_grace=0)
    assert run(lab, "corosync.failover", "until=1h", "why=OVH ticket 4711")[0] == 0
    before = version(lab, "pve1")
    stays(lab, "degraded")
    done = lab.salt("pve*", "state.single", "corosync.ring_layout", "links", "home=True")
    assert done.stdout.count("prod stays on degraded") == 2, done
    for _ in range(2):
        lab.cut("vrack")
        time.sleep(4)
        lab.heal()
        time.sleep(4)
    said(lab, "watch-planned")
    time.sleep(12)  # healthy for longer than a return needs
    metrics = lab.exec("pve1", ["salt-call", "--local", "corosync.metrics"]).stdout
    texts = [lab.salt_run(f"corosync.{function}").stdout for function in ("status", "fleet", "report")]
    assert all("OVH ticket 4711" in text for text in [metrics, *texts]), (metrics, texts)
    assert version(lab, "pve1") == before and addresses(lab) == DEGRADED

    policy(lab, healthy_for=10, home="ask")
    assert run(lab, "corosync.failover", "until=1m")[0] == 0
    assert said(lab, "watch-home-ready")["remedy"] == "salt-run corosync.failback"
    assert addresses(lab) == DEGRADED
    policy(lab, healthy_for=10, boot_grace=0)
    assert run(lab, "corosync.watch_look")[0] == 0
    assert addresses(lab) == NOMINAL
