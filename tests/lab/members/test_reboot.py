"""Nodes that are really rebooted, one after the other: who keeps quorum, and what stops before it begins."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.cluster import wait_for
from lab.patience import patient
from tests.lab.support import arbiter
from tests.lab.support.phases import flat, ready, run
from tests.lab.support.seen import QuorumMonitor

#: the lab's guest runs on pve1, and its job has not run yet.
BOTH = 'pillar={"nodes": ["pve2", "pve1"], "force": ["reboot-guests", "reboot-replication"]}'


def boots(lab):
    return {node: lab.read(node, "/proc/sys/kernel/random/boot_id") for node in lab.nodes}


@pytest.mark.nightly
def test_both_nodes_are_rebooted_in_turn_beside_an_arbiter_and_not_without(lab):
    with arbiter.there(lab) as cluster:
        before = boots(cluster)
        done = cluster.salt_run("state.orchestrate", "orch.reboot", BOTH)
        assert done.returncode == 1 and "pve1 would lose quorum while pve2 is down" in flat(done.stdout), done
        assert boots(cluster) == before
        code, said = ready(cluster, "pve2")
        assert code == 1 and "NOT YET" in said and "pve1 would lose quorum" in said
        code, report = run(cluster, "corosync.device")
        assert code == 0, report
        assert ready(cluster, "pve2")[0] == 0
        with QuorumMonitor(cluster) as seen:
            done = cluster.salt_run("state.orchestrate", "orch.reboot", BOTH, timeout=600)
        assert done.returncode == 0, (done.stdout, done.stderr)
        assert set(seen.lost) == {"pve1", "pve2"} and seen.nobody == 0
        after = boots(cluster)
        assert not set(after.values()) & set(before.values())


def reasons(lab, node, **how):
    """What stands against a reboot of a node."""
    shown = run(lab, "corosync.ready", node, *(f"{key}={value}" for key, value in how.items()))[1]
    return {row["text"]: row["remedy"] for row in shown["nodes"][node]["checks"] if not row["ok"]}


def said(found, text):
    return any(text in row for row in found)


@pytest.mark.nightly
@pytest.mark.weekly
def test_ready_reports_what_a_reboot_would_break(lab):
    """Each of it was tried: the node stayed away, or the other one lost its quorum."""
    assert said(reasons(lab, "pve2"), "pve1 would lose quorum")
    lab.exec("pve1", ["systemctl", "stop", "salt-minion"], check=True)
    try:
        found = reasons(lab, "pve2")
        assert said(found, "pve1 would lose quorum") and said(found, "pve1 is a member and does not answer")
    finally:
        lab.exec("pve1", ["systemctl", "start", "salt-minion"], check=True)
        lab.wait_minions()
    lab.exec("pve2", ["systemctl", "disable", "networking"], check=True)
    assert said(reasons(lab, "pve2"), "networking.service is disabled")
    lab.exec("pve2", ["systemctl", "enable", "networking"], check=True)
    lab.exec("pve2", ["mv", "/etc/corosync/authkey", "/root/authkey"], check=True)
    try:
        assert said(reasons(lab, "pve2"), "authkey is missing")
    finally:
        lab.exec("pve2", ["mv", "/root/authkey", "/etc/corosync/authkey"], check=True)


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_reboot_that_systemd_refuses_is_reported_at_once(lab):
    """As apt does: it holds a lock of systemd-logind, and that of dpkg."""
    unmask = "rm -f /etc/systemd/system/systemd-logind.service; systemctl daemon-reload"
    lab.exec("pve2", ["sh", "-c", f"{unmask}; systemctl start systemd-logind"], check=True)
    hold = ["systemd-inhibit", "--what=shutdown", "--mode=block", "--who=apt", "sleep", "600"]
    lab.exec("pve2", ["systemd-run", "--unit=apt-at-work", *hold], check=True)
    before = boots(lab)
    try:
        wait_for(
            lambda: said(reasons(lab, "pve2"), "packages are being installed on pve2: apt"), 10, what="apt"
        )
        if lab.suite == "bookworm":  # its systemd lets root reboot in spite of the lock
            lab.exec("pve2", ["systemctl", "mask", "--runtime", "reboot.target"], check=True)
        begun = time.monotonic()
        force = "force=reboot-busy,reboot-quorum,reboot-replication"
        code, report = run(lab, "corosync.reboot", "pve2", force)
        assert code == 1 and "systemd refuses to reboot pve2" in report["findings"][0]["text"], report
        assert time.monotonic() - begun < patient(40)
    finally:
        lab.exec("pve2", ["systemctl", "unmask", "--runtime", "reboot.target"])
        lab.exec("pve2", ["systemctl", "stop", "apt-at-work", "systemd-logind"])
        lab.exec("pve2", ["systemctl", "mask", "systemd-logind"])
    assert boots(lab) == before


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_network_that_fails_during_a_reboot_ends_it_with_the_failover(lab):
    """Waiting for a member that cannot come back helps nobody."""
    before = boots(lab)["pve2"]
    command = ["corosync.reboot", "pve2", "force=reboot-quorum,reboot-replication"]
    with ThreadPoolExecutor(1) as pool:
        reboot = pool.submit(run, lab, *command)
        wait_for(lambda: not lab.quorate("pve1"), 60, every=0.1, what="pve2 to go down")
        lab.cut("vrack")
        code, report = reboot.result()
    assert boots(lab)["pve2"] != before
    assert code == 1 and report["findings"][0]["command"].startswith("salt-run corosync.failover"), report
    assert report["seconds"]["total"] < patient(90)
