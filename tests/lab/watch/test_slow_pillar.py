"""A pillar that takes 30 s during an outage, on real daemons: quorum is back almost as soon as without."""

import time

import pytest

from lab.cluster import wait_for
from lab.seed import MASTER, MORE_PILLAR
from lab.stability import StabilityMonitor
from tests.lab.support.links import healthy
from tests.lab.support.phases import PUBLIC, members, run
from tests.lab.support.watching import acted, await_first_check, brought, forgotten, restart_master, watch

pytestmark = [pytest.mark.waits, pytest.mark.nightly]

SLOW_S, MARGIN_S = 30, 5
DELAY = "/etc/salt/pillar-delay"
DROP_IN = "/etc/salt/master.d/zz-slow-pillar.conf"
SETTINGS = f"""ext_pillar:
  - cmd_json: sh -c 'sleep $(cat {DELAY}); cat {MORE_PILLAR}'
"""


@pytest.fixture(scope="module")
def watched(booted_lab):
    """A watched cluster whose pillar takes the seconds in a file, for the minions too."""
    booted_lab.write(MASTER, DELAY, "0")
    booted_lab.exec(MASTER, ["mkdir", "-p", "/etc/salt/master.d"], check=True)
    booted_lab.write(MASTER, DROP_IN, SETTINGS)
    restart_master(booted_lab)
    try:
        with brought(booted_lab) as lab:
            yield lab
    finally:
        booted_lab.exec(MASTER, ["rm", DROP_IN, DELAY], check=True)
        restart_master(booted_lab)


def leave_to_watch(lab):
    lab.cut("vrack")
    begun = time.time()
    acted(lab, "failover")
    return begun


def type_failover(lab):
    lab.cut("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 30, what="the loss of quorum")
    begun = time.time()
    code, report = run(lab, "corosync.failover")
    assert code == 0, report
    return begun


def time_rescue(lab, rescue, delay_s):
    """Return the seconds from the cut, or from the typed command, until all nodes have quorum again."""
    lab.reset()
    forgotten(lab, hold=5, home="ask", boot_grace=0)
    lab.salt("-L", ",".join(lab.nodes), "saltutil.refresh_pillar", "wait=True", check=True)
    await_first_check(lab)
    if rescue is type_failover:
        watch(lab, "pause=600")
    with StabilityMonitor(lab) as monitor:
        lab.write(MASTER, DELAY, str(delay_s))
        try:
            begun = rescue(lab)
        finally:
            lab.write(MASTER, DELAY, "0")
        healthy(lab)
        assert members(lab, "pve1") == PUBLIC
    samples = [sample for rows in monitor.samples.values() for sample in rows]
    return max(sample.time for sample in samples if not sample.quorate) - begun


@pytest.mark.parametrize("rescue", [leave_to_watch, type_failover])
def test_a_slow_pillar_delays_quorum_by_at_most_5_s(watched, rescue):
    usual, slow = (time_rescue(watched, rescue, seconds) for seconds in (0, SLOW_S))
    print(f"{rescue.__name__}: quorum after {usual:.1f} s, and after {slow:.1f} s with the slow pillar")
    assert slow <= usual + MARGIN_S
