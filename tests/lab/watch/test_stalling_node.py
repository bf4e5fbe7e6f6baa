"""A failover connects a node over a cable that turns lossy: the run stops that node, and rolls back."""

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS
from pve_corosync.run.backend import encode_request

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


def test_the_write_after_a_stop_synchronizes_every_pmxcfs_unless_its_own_is_paused(booted_three):
    lab = booted_three
    lab.reset()
    request = encode_request(seconds=6, is_after_stop=True)["request"]

    def can_write():  # salt-call would hang at its start on a paused pmxcfs
        return lab.call("-t", "60", "pve1", "corosync.try_write", request)["pve1"]["can_write"]

    def count(node, text):
        return lab.exec(node, ["journalctl", "--unit=pve-cluster"]).stdout.count(f"[dcdb] notice: {text}")

    before = {node: count(node, "received all states") for node in lab.nodes}
    assert can_write()
    wait_for(lambda: all(count(node, "received all states") > before[node] for node in before), 10)
    assert lab.exec("pve2", ["corosync-cpgtool", "-d", ","]).stdout.count("pve_dcdb_v1") == len(lab.nodes)

    changes = count("pve2", "members")
    send = ["systemctl", "kill", "--kill-whom=main", "pve-cluster", "--signal"]
    lab.exec("pve1", [*send, "STOP"], check=True)
    try:
        assert not can_write()
        assert count("pve2", "members") == changes
    finally:
        lab.exec("pve1", [*send, "CONT"], check=True)
