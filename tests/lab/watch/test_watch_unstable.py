"""The watch on real daemons whose network is unstable, or whose machine is busy.

The cluster is judged by its memberships and writes. QUIET_S is how long the busy machine is watched.
"""

import collections
import contextlib
import os
import re
import time

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from lab.seed import MASTER
from lab.stability import StabilityMonitor
from tests.lab.support.links import addresses, version
from tests.lab.support.load import busy_machine
from tests.lab.support.phases import PUBLIC, arm_ha, ha_touched, run, watchdog_open
from tests.lab.support.watching import acted, await_first_check, brought, forgotten, policy

pytestmark = pytest.mark.nightly

QUIET_S = int(os.environ.get("QUIET_S", "45"))


@pytest.fixture(scope="module")
def with_watch(booted_three):
    with brought(booted_three) as lab:
        yield lab


@pytest.fixture
def lab(with_watch):
    """Three healthy nodes, and an armed watch with the default hold that has seen nothing yet."""
    with_watch.reset()
    forgotten(with_watch)
    policy(with_watch, failover="auto", hold=5)
    await_first_check(with_watch)
    return with_watch


@contextlib.contextmanager
def list_watch_events(lab):
    """Yield a list that has the codes of the watch's events once the block has ended."""
    codes = []
    listen = "exec salt-run state.event 'corosync/*/watch/*' > /run/watch-events"
    lab.exec(MASTER, ["systemd-run", "--collect", "--unit=watch-events", "sh", "-c", listen], check=True)
    try:
        yield codes
    finally:
        lab.exec(MASTER, ["systemctl", "stop", "watch-events"], check=True)
    codes += re.findall(r"^corosync/.*?/watch/(\S+)", lab.read(MASTER, "/run/watch-events"), re.MULTILINE)


@pytest.mark.core
def test_with_ha_armed_a_loss_of_30_percent_fences_no_node_and_ends_stable(lab):
    arm_ha(lab)
    touched = ha_touched(lab)
    with StabilityMonitor(lab) as monitor:
        fault = time.time()
        lab.lose_packets("vrack", 30)
        result = acted(lab, "failover")
        assert monitor.observe(30) == []
        # the stand-in's watchdog knows only quorum; the real one is fed after a write
        gaps = {node: monitor.find_longest_gap(node, fault) for node in lab.nodes}
    print(f"longest time without a write: {gaps}")
    assert max(gaps.values()) < SAFE_LOSS, gaps
    assert ha_touched(lab) == touched and watchdog_open(lab)
    assert result["failovers"] == 1 and PUBLIC["pve1"] in addresses(lab)[0], "healthy_for has passed twice"


@pytest.mark.weekly
@pytest.mark.parametrize("fault", ["flaps", "drops large packets"])
def test_a_network_that_is_mostly_up_is_left(lab, fault):
    with StabilityMonitor(lab) as monitor:
        if fault == "flaps":
            lab.flap("vrack", down_s=3, up_s=6)  # never down for the hold
        else:
            lab.drop_large_packets("vrack")
        assert acted(lab, "failover")["failovers"] == 1
        assert monitor.observe(20) == []
    assert PUBLIC["pve1"] in addresses(lab)[0]


@pytest.mark.weekly
@pytest.mark.busy
def test_a_sound_network_on_a_busy_machine_raises_no_alarm(lab):
    before = version(lab, "pve1")
    end = time.monotonic() + QUIET_S
    results = collections.Counter()
    with StabilityMonitor(lab), busy_machine(QUIET_S + 60), list_watch_events(lab) as tags:
        while time.monotonic() < end:  # far more checks than the beacon would start
            results[run(lab, "corosync.watch_look")[1]["result"]] += 1
    print(results, tags)
    assert results["watch-healthy"] and {*results, *tags} <= {"watch-healthy", "watch-busy", "already"}
    assert version(lab, "pve1") == before
