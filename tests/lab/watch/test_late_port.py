"""One of three nodes reboots under an armed watch, and its switch port forwards late."""

import time

import pytest

from lab.cluster import wait_for
from lab.stability import StabilityMonitor
from tests.lab.support.links import files
from tests.lab.support.watching import await_first_check, brought, forgotten, policy, said, watch

pytestmark = [pytest.mark.nightly, pytest.mark.waits, pytest.mark.main_release, pytest.mark.timeout(900)]

GRACE_S = 150
LATE_S = 45


def read_uptime(lab, node):
    return int(lab.exec(node, ["ps", "-o", "etimes=", "-p", "1"], check=True).stdout)


def test_a_port_that_forwards_late_after_a_reboot_moves_nothing(booted_three):
    older = ["pve1", "pve2"]
    with brought(booted_three) as lab:
        forgotten(lab)
        policy(lab, failover="auto", hold=5, boot_grace=GRACE_S)
        time.sleep(max(0, GRACE_S + 1 - min(read_uptime(lab, node) for node in older)))
        await_first_check(lab)
        before = files(lab)
        lab.crash("pve3")
        wait_for(lambda: lab.members("pve1") == older, 40, what="pve3 to be missed")
        lab.lose_packets("vrack", 100, "pve3")  # a port that does not forward yet has its carrier

        with StabilityMonitor(lab, older) as monitor:
            begun = time.time()
            lab.boot("pve3")
            print(said(lab, "watch-booting")["text"])
            time.sleep(max(20, begun + LATE_S - time.time()))  # longer than a failover would have waited
            assert not lab.quorate("pve3")
            late_s = time.time() - begun
            lab.heal()
            wait_for(lambda: lab.healthy("pve3"), 60, every=2, what="pve3 to be a member")
            await_first_check(lab)
            gap_s = max(monitor.find_longest_gap(node, begun) for node in older)
        print(f"the port was {late_s:.0f} s late; the others were {gap_s:.1f} s without a write")
        assert (files(lab), watch(lab)["last"]) == (before, None)
        assert gap_s < 20
