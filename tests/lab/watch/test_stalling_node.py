"""A failover connects a node over a cable that turns lossy: the run stops that node, and rolls back."""

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from lab.cluster import wait_for
from tests.lab.support.links import addresses
from tests.lab.support.phases import run
from tests.lab.support.watching import await_first_check, brought, forgotten, in_force, watch
from tests.support import stalling_node
from tests.support.stalling_node import MAJORITY, NODE

pytestmark = [pytest.mark.nightly, pytest.mark.main_release, pytest.mark.timeout(900)]


def test_the_majority_writes_again_and_the_node_rejoins_after_the_repair(booted_three):
    with brought(booted_three) as lab:
        forgotten(lab, failover="auto", boot_grace=0)
        await_first_check(lab)
        links = addresses(lab)

        gap_s = stalling_node.play_failover(lab)

        print(f"{gap_s:.1f} s without a write")
        assert gap_s < SAFE_LOSS
        in_force(lab, links, 180, MAJORITY)
        wait_for(lambda: watch(lab)["last"], 180, every=3, what="the end of the watch's run")
        run(lab, "corosync.watch_look")
        assert stalling_node.is_stopped(lab) and all(map(lab.writable, MAJORITY))

        lab.heal()
        wait_for(lambda: lab.quorate(NODE), 300, every=2, what="the watch's rejoin")
