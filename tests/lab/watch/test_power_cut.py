"""A power cut on real daemons: three nodes with two rings and ``leave_lossy_links``, under an armed watch."""

import json
import time

import pytest

from lab.cluster import MASTER, Lab, wait_for
from lab.seed import MORE_PILLAR
from tests.lab.support.links import files
from tests.lab.support.phases import run
from tests.lab.support.watching import acted, await_first_check, brought, said

pytestmark = [pytest.mark.nightly, pytest.mark.waits, pytest.mark.main_release, pytest.mark.timeout(1500)]

RINGS = ("vrack", "third")
PILLAR = {
    "layouts": {"nominal": {"links": {1: {"network": "third"}}}},
    "leave_lossy_links": True,
    "watch": {"failover": "auto", "home": "auto", "healthy_for": 15},
}


@pytest.fixture(scope="module")
def booted(lab_prefix):
    with Lab(f"{lab_prefix}-power", nodes=3, networks=3) as lab, brought(lab):
        lab.write(MASTER, MORE_PILLAR, json.dumps({"corosync": PILLAR}))
        code, report = run(lab, "corosync.apply")
        assert code == 0, report
        yield lab


@pytest.fixture
def lab(booted):
    await_health(booted)
    await_first_check(booted)
    return booted


def await_health(lab):
    wait_for(lambda: all(map(lab.connected, lab.nodes)), 120, every=2, what="all links to connect")
    wait_for(lambda: all(map(lab.healthy, lab.nodes)), 60, every=2, what="all nodes to be members")


def cut_power(lab, late_networks, late_nodes):
    """Switch the nodes off, and boot all but the late ones; return when the power came back."""
    for node in lab.nodes:
        lab.crash(node)
    for network in late_networks:
        lab.stop_switch(network)
    begun = time.monotonic()
    for node in lab.nodes:
        if node not in late_nodes:
            lab.boot(node, wait=False)
    return begun


def sleep_until(moment):
    time.sleep(max(0, moment - time.monotonic()))


def read_facts(lab, node):
    return lab.call(node, "corosync.facts")[node]


@pytest.mark.parametrize(
    ("networks", "nodes"),
    [
        pytest.param(RINGS, ["pve3"], id="the rings and a node are late"),
        pytest.param(["third"], ["pve3"], id="the fallback and a node are late", marks=pytest.mark.weekly),
        pytest.param(RINGS, [], id="the rings are late", marks=pytest.mark.weekly),
    ],
)
def test_a_cluster_that_is_all_back_within_the_grace_ends_as_it_was(lab, networks, nodes):
    before = files(lab)
    begun = cut_power(lab, networks, nodes)
    said(lab, "watch-booting")
    sleep_until(begun + 70)
    lab.heal()
    for node in nodes:
        sleep_until(begun + 90)
        lab.boot(node)
    await_health(lab)
    said(lab, "watch-healthy")
    assert files(lab) == before


@pytest.mark.weekly
def test_rings_that_stay_down_are_left_after_the_grace_and_the_last_node_joins_later(lab):
    begun = cut_power(lab, RINGS, ["pve3"])
    said(lab, "watch-booting")
    print(lab.salt_run("corosync.status").stdout)
    wait_for(lambda: lab.quorate("pve1") and lab.quorate("pve2"), 420, every=2, what="quorum")
    without_quorum_s = time.monotonic() - begun
    acted(lab, "failover")

    begun = time.monotonic()
    lab.boot("pve3")
    wait_for(lambda: lab.healthy("pve3"), 120, every=2, what="pve3 to be a member")
    outside_s = time.monotonic() - begun
    print(f"quorum after {without_quorum_s:.0f} s; pve3 is a member {outside_s:.0f} s after its boot")
    assert 300 < without_quorum_s < 420 and outside_s < 120

    acted(lab, "go-on")
    lab.heal()
    acted(lab, "home")
    wait_for(lambda: run(lab, "corosync.status")[0] == 0, 120, every=5, what="a healthy cluster")


@pytest.mark.weekly
def test_a_skipped_node_whose_corosync_quits_on_its_old_file_is_brought_back(lab):
    lab.crash("pve3")
    wait_for(lambda: lab.members("pve1") == ["pve1", "pve2"], 40, what="pve3 to be missed")
    for network in RINGS:
        lab.stop_switch(network)
    acted(lab, "failover")
    run(lab, "corosync.watch", "pause=600")
    lab.heal()
    lab.boot("pve3")
    lab.wait_minions()
    wait_for(lambda: read_facts(lab, "pve3").get("quit_on_old_file"), 90, every=5, what="Corosync to quit")
    run(lab, "corosync.watch", "resume=True")
    wait_for(lambda: lab.healthy("pve3"), 120, every=2, what="pve3 to be a member")
    acted(lab, "home")

    lab.exec("pve3", ["systemctl", "stop", "corosync"], check=True)
    assert "quit_on_old_file" not in read_facts(lab, "pve3")
    lab.exec("pve3", ["systemctl", "start", "corosync"], check=True)
