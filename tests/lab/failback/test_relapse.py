"""Faults during the failback: of the repaired network, and of the nodes. Only real daemons are the judge."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from lab import saved_states
from lab.cluster import MASTER, wait_for
from lab.network import address
from lab.seed import MORE_PILLAR
from lab.stability import StabilityMonitor
from tests.lab.support.load import busy_machine
from tests.lab.support.phases import members, run
from tests.lab.support.watching import brought, forgotten

pytestmark = pytest.mark.main_release
NIGHTLY = [pytest.mark.nightly]
WEEKLY = [pytest.mark.nightly, pytest.mark.weekly]

FAULTS = {
    "cut": lambda lab: lab.cut("vrack"),
    "loss": lambda lab: lab.lose_packets("vrack", 30),
    "large": lambda lab: lab.drop_large_packets("vrack"),
}
#: for nft on a node: lose 0.5 % of what arrives at an address.
SLIGHT_LOSS = """table ip slight_loss {
    chain input {
        type filter hook input priority -30
        ip daddr %s numgen random mod 200 < 1 drop
    }
}
"""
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
    ("master", "names", "loss"): [*NIGHTLY, pytest.mark.core],
    ("highstate", "links", "loss"): NIGHTLY,
    ("master", "last", "loss"): NIGHTLY,
}
#: from the last step on, a fault is an ordinary outage, which highstate leaves to the watch.
CASES = [
    (way, moment, fault)
    for fault in FAULTS
    for way in WAYS
    for moment in MOMENTS
    if (way, moment) != ("highstate", "last")
]


def read_conf(lab, node="pve1"):
    return lab.read(node, "/etc/corosync/corosync.conf")


def read_hosts(lab, node):
    return re.sub("#.*", "", lab.read(node, "/etc/hosts"))


def read_version(lab):
    return int(re.search(r"config_version: (\d+)", read_conf(lab))[1])


def list_guarding_nodes(lab, nodes=None):
    words = ["systemctl", "list-units", "--no-legend", "pve-corosync-guard*", "pve-corosync-back*"]
    return [node for node in nodes or lab.nodes if lab.exec(node, words).stdout]


def is_on(lab, network):
    """Return whether link 0 and the names of all nodes are on a network, and no node is still at work."""
    wanted = {node: address(node, network) for node in lab.nodes}
    has_links = all(f"ring0_addr: {wanted[node]}\n" in read_conf(lab, node) for node in lab.nodes)
    return has_links and not list_guarding_nodes(lab) and members(lab, "pve1") == wanted


@pytest.fixture
def three(booted_three, request):
    """Three nodes that have failed over."""
    lab = booted_three
    lab.write(MASTER, MORE_PILLAR, "{}")
    name = "links-and-names-watched" if "with_watch" in request.fixturenames else "links-and-names"
    saved_states.reach(lab, name, fail_over)
    since = f"--since=@{time.time():.0f}"
    yield lab
    for node in lab.nodes:
        print(lab.exec(node, ["journalctl", since, "-t", "python", "-t", "salt-call", "--grep=^[^ ]"]).stdout)


def fail_over(lab):
    """Move only links and names, which takes half the time."""
    for function in ("corosync.apply", "corosync.move_primary"):
        lab.salt_run(function, "degraded", check=True)


def fail_back(lab, way, moment, inject):
    """Fail back, and inject a fault at a moment; return the finished command."""
    version = read_version(lab)
    with ThreadPoolExecutor() as pool:
        command = pool.submit(WAYS[way], lab)
        wait_for(lambda: command.done() or MOMENTS[moment](lab, version), 200, every=0.1, what=moment)
        assert not command.done(), command.result()
        print(f"fault at {time.strftime('%X')}")
        inject(lab)
    print(command.result().stderr, command.result().stdout, sep="\n")
    return command.result()


def check_relapse(lab, way, moment, inject):
    """Fail back with a fault, and judge the writes until the cluster has left the network again."""
    with StabilityMonitor(lab) as monitor:
        begun = time.time()
        try:
            fail_back(lab, way, moment, inject)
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
    if way == "highstate":
        three.write(MASTER, MORE_PILLAR, json.dumps({"corosync": {"failback": "auto"}}))
    check_relapse(three, way, moment, FAULTS[fault])


@pytest.mark.nightly
def test_the_nodes_roll_back_if_the_run_is_killed(three):
    def kill_run_and_lose_packets(lab):
        lab.crash(MASTER)
        FAULTS["loss"](lab)

    try:
        check_relapse(three, "master", "names", kill_run_and_lose_packets)
    finally:
        three.reset()


@pytest.mark.nightly
@pytest.mark.weekly
@pytest.mark.busy
@pytest.mark.timeout(1800)
def test_a_busy_machine_causes_no_rollback(three):
    for number in range(5):
        if number:
            fail_over(three)
        with busy_machine(300):
            code, report = run(three, "corosync.failback")
        assert code == 0, report
        wait_for(lambda: is_on(three, "vrack"), 10, what="the guards to end")


def check_death_in_last_step(lab):
    def crash(_lab):
        backup = address("pve1", "public")
        wait_for(lambda: backup not in read_conf(lab, "pve2"), 10, every=0.05, what="the last file on pve2")
        lab.crash("pve2")

    done = fail_back(lab, "master", "last", crash)
    version = read_version(lab)
    assert done.returncode == 1 and "pve2" in done.stdout and not list_guarding_nodes(lab, ["pve1"])
    lab.boot("pve2")
    wait_for(lambda: all(map(lab.writable, lab.nodes)), 60, every=1, what="pve2 to rejoin")
    assert is_on(lab, "vrack") and read_version(lab) == version


@pytest.mark.nightly
@pytest.mark.weekly
def test_one_of_three_nodes_dies_in_the_last_step_and_rejoins_at_its_boot(three):
    check_death_in_last_step(three)


@pytest.mark.nightly
@pytest.mark.weekly
def test_one_of_two_nodes_dies_in_the_last_step_and_rejoins_at_its_boot(lab):
    fail_over(lab)
    check_death_in_last_step(lab)


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_pmxcfs_that_stands_still_at_a_slight_loss_rolls_nothing_back(three):
    def signal_pmxcfs(name):
        three.exec("pve3", ["systemctl", "kill", f"--signal={name}", "pve-cluster"], check=True)

    def stop_pmxcfs(_lab):
        signal_pmxcfs("STOP")
        time.sleep(8)
        signal_pmxcfs("CONT")

    try:
        for node in three.nodes:
            three.exec(node, ["nft", "-f", "-"], stdin=SLIGHT_LOSS % address(node, "vrack"), check=True)
        assert fail_back(three, "master", "names", stop_pmxcfs).returncode == 0
    finally:
        for node in three.nodes:
            three.exec(node, ["nft", "delete", "table", "ip", "slight_loss"])
    assert is_on(three, "vrack")


@pytest.fixture(scope="module")
def with_watch(booted_three):
    with brought(booted_three):
        yield


@pytest.mark.nightly
@pytest.mark.weekly
@pytest.mark.parametrize("moment", MOMENTS)
def test_an_armed_watch_does_not_disturb_the_rollback(with_watch, three, moment):
    forgotten(three, home="ask", hold=5)
    check_relapse(three, "master", moment, FAULTS["loss"])


@pytest.mark.nightly
@pytest.mark.weekly
@pytest.mark.parametrize("fault", FAULTS)
def test_the_watch_ends_a_fault_in_the_last_step_of_a_highstate(with_watch, three, fault):
    forgotten(three, home="ask", hold=5)
    pillar = json.loads(three.read(MASTER, MORE_PILLAR))
    pillar["corosync"]["failback"] = "auto"
    three.write(MASTER, MORE_PILLAR, json.dumps(pillar))
    check_relapse(three, "highstate", "last", FAULTS[fault])
