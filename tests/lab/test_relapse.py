"""A repaired network that fails again during the failback, on three nodes. Only real writes are the judge."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from load import busy_machine
from phases import members, run
from pve_corosync.cluster.ha import SAFE_LOSS
from watching import brought, forgotten

from lab.cluster import MASTER, wait_for
from lab.network import address
from lab.seed import MORE_PILLAR
from lab.stability import StabilityMonitor

pytestmark = pytest.mark.main_release
NIGHTLY = [pytest.mark.nightly]
WEEKLY = [pytest.mark.nightly, pytest.mark.weekly]

FAULTS = {
    "cut": lambda lab: lab.cut("vrack"),
    "loss": lambda lab: lab.lose_packets("vrack", 30),
    "large": lambda lab: lab.drop_large_packets("vrack"),
}
#: whether a moment has come, given the version of corosync.conf before the failback.
MOMENTS = {
    "links": lambda lab, version: read_version(lab) >= version + 2,
    "names": lambda lab, _: any(address(node, "vrack") in read_hosts(lab, node) for node in lab.nodes),
    "last": lambda lab, _: address("pve1", "public") not in read_conf(lab),
}
WAYS = {
    "master": lambda lab: lab.salt_run("corosync.failback", timeout=600),
    "highstate": lambda lab: lab.salt(
        "-t", "500", "--state-output=mixed", "pve*", "state.apply", timeout=600
    ),
}
MARKS = {
    ("master", "names", "loss"): [],
    ("highstate", "links", "loss"): NIGHTLY,
    ("highstate", "last", "cut"): NIGHTLY,
}
CASES = [(way, moment, fault) for fault in FAULTS for way in WAYS for moment in MOMENTS]


def read_conf(lab, node="pve1"):
    return lab.read(node, "/etc/corosync/corosync.conf")


def read_hosts(lab, node):
    return re.sub("#.*", "", lab.read(node, "/etc/hosts"))


def read_version(lab):
    return int(re.search(r"config_version: (\d+)", read_conf(lab))[1])


def list_guarding_nodes(lab):
    words = ["systemctl", "list-units", "--no-legend", "pve-corosync-guard*", "pve-corosync-back*"]
    return [node for node in lab.nodes if lab.exec(node, words).stdout]


def is_on(lab, network):
    """Return whether link 0 and the names of all nodes are on a network, and no node is still at work."""
    wanted = {node: address(node, network) for node in lab.nodes}
    has_links = all(f"ring0_addr: {wanted[node]}\n" in read_conf(lab, node) for node in lab.nodes)
    return has_links and not list_guarding_nodes(lab) and members(lab, "pve1") == wanted


@pytest.fixture
def three(booted_three):
    lab = booted_three
    lab.write(MASTER, MORE_PILLAR, "{}")
    lab.reset()
    since = f"--since=@{time.time():.0f}"
    yield lab
    for node in lab.nodes:
        print(lab.exec(node, ["journalctl", since, "-t", "python", "-t", "salt-call", "--grep=^[^ ]"]).stdout)


def fail_over(lab):
    """Move only links and names, which takes half the time."""
    for function in ("corosync.apply", "corosync.move_primary"):
        lab.salt_run(function, "degraded", check=True)


def check_relapse(lab, way, moment, inject):
    """Fail back, inject a fault at a moment, and judge the writes until the rollback has ended."""
    version = read_version(lab)
    with StabilityMonitor(lab) as monitor, ThreadPoolExecutor() as pool:
        begun = time.time()
        command = pool.submit(WAYS[way], lab)
        wait_for(lambda: command.done() or MOMENTS[moment](lab, version), 200, every=0.1, what=moment)
        assert not command.done(), command.result()
        inject(lab)
        print(f"fault at {time.strftime('%X')}")
        try:
            print(command.result().stderr, command.result().stdout, sep="\n")
            if way == "highstate" and inject is FAULTS["large"]:
                time.sleep(SAFE_LOSS)  # knet may send small packets; writes then pass, and no node rolls back
            else:
                wait_for(lambda: is_on(lab, "public"), 150, every=2, what="the rollback")
            assert monitor.observe(11) == []
        finally:
            longest = max(monitor.find_longest_gap(node, begun) for node in lab.nodes)
            print(f"longest time without a write: {longest:.0f} s")
    assert longest < SAFE_LOSS


@pytest.mark.parametrize(
    ("way", "moment", "fault"), [pytest.param(*case, marks=MARKS.get(case, WEEKLY)) for case in CASES]
)
def test_no_node_goes_without_a_write_for_long(three, way, moment, fault):
    fail_over(three)
    if way == "highstate":
        three.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"failback": "auto"}}))
    check_relapse(three, way, moment, FAULTS[fault])


@pytest.mark.nightly
def test_the_nodes_roll_back_if_the_run_is_dead(three):
    def kill_run_and_lose_packets(lab):
        lab.crash(MASTER)
        FAULTS["loss"](lab)

    fail_over(three)
    try:
        check_relapse(three, "master", "names", kill_run_and_lose_packets)
    finally:
        three.reset()


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_busy_machine_causes_no_rollback(three):
    for _ in range(5):
        fail_over(three)
        with busy_machine(300):
            code, report = run(three, "corosync.failback")
        assert code == 0, report
        wait_for(lambda: is_on(three, "vrack"), 10, what="the guards to end")


@pytest.fixture(scope="module")
def with_watch(booted_three):
    with brought(booted_three):
        yield


@pytest.mark.nightly
@pytest.mark.weekly
@pytest.mark.parametrize("moment", MOMENTS)
def test_an_armed_watch_does_not_disturb_the_rollback(with_watch, three, moment):
    fail_over(three)
    forgotten(three, home="ask", hold=5)
    check_relapse(three, "master", moment, FAULTS["loss"])
