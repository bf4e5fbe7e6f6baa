"""A network is cut while a command holds the cluster's lock: the watch displaces it in time for HA."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from lab.cluster import wait_for
from lab.stability import StabilityMonitor
from tests.lab.support.phases import arm_ha, calls, codes, run
from tests.lab.support.reinstalled import DATA, DISK, add_replicated_guest
from tests.lab.support.watching import acted, await_first_check, brought, forgotten, policy

pytestmark = pytest.mark.nightly


@pytest.fixture(scope="module")
def with_watch(booted_three):
    with brought(booted_three) as lab:
        yield lab


@pytest.fixture
def lab(with_watch):
    """Three healthy nodes with HA, and an armed watch that does not fail back."""
    with_watch.reset()
    arm_ha(with_watch)
    forgotten(with_watch)
    policy(with_watch, failover="auto", hold=5, home="ask")
    await_first_check(with_watch)
    return with_watch


def cut_during(lab, command, has_begun, nodes):
    """Cut the vRack once a command is at work; return its report, when some nodes can write again."""
    with StabilityMonitor(lab, nodes) as monitor, ThreadPoolExecutor(1) as pool:
        running = pool.submit(run, lab, *command)
        wait_for(lambda: running.done() or has_begun(), 120, every=0.2, what="the command to be at work")
        assert not running.done(), running.result()
        fault = time.time()
        lab.cut("vrack")
        acted(lab, "failover")
        code, report = running.result()
        gaps = {node: round(monitor.find_longest_gap(node, fault), 1) for node in nodes}
    print(f"{command[0]}: longest time without a write: {gaps}\n{report['findings']}")
    assert code == 1 and max(gaps.values()) < SAFE_LOSS, (gaps, report)
    assert not [what for node in nodes for _, what in calls(lab, node) if "FENCE" in what]
    return report


def test_a_cut_while_recover_waits_for_ha(lab):
    add_replicated_guest(lab, "pve2", "pve1")
    lab.exec("pve2", ["zfs", "destroy", "-r", "rpool/data/vm-200-disk-0"], check=True)
    for node in lab.nodes:
        lab.write(node, "/etc/lab-ha", "needs-disks real-pace\n")
    lab.exec("pve1", ["ha-manager", "add", "vm:200", "--state", "started"], check=True)

    def is_paused():
        return "disabled" in lab.read("pve1", "/etc/pve/ha/resources.cfg")

    report = cut_during(lab, ["corosync.recover", "200"], is_paused, lab.nodes)
    assert codes(report) == ["recover-failed"] and "corosync.recover 200" in report["findings"][0]["remedy"]

    code, report = run(lab, "corosync.recover", "200")
    assert (code, report["result"]) == (0, "done"), report
    assert "service vm:200 (pve1, started)" in lab.exec("pve1", ["ha-manager", "status"]).stdout
    assert lab.read("pve1", DISK) == DATA


@pytest.mark.core
def test_a_cut_while_a_rolling_reboot_has_a_node_down(lab):
    boot = lab.read("pve3", "/proc/sys/kernel/random/boot_id")

    def is_down():
        return "pve2" not in lab.exec("pve1", ["corosync-quorumtool", "-l"]).stdout

    command = ["corosync.reboot", "pve2,pve3", "maintenance=True", "force=reboot-replication"]
    report = cut_during(lab, command, is_down, ["pve1", "pve3"])
    assert codes(report) == ["reboot-failed"] and "reboot-maintenance" in codes(report, "warning"), report
    assert lab.read("pve3", "/proc/sys/kernel/random/boot_id") == boot
    print(lab.salt_run("corosync.status").stdout)
