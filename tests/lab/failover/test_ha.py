"""The order in which HA is released and put in service again around a restart, as its programs record it."""

import time

import pytest

from lab.cluster import wait_for
from tests.lab.support.phases import arm_ha, calls, codes, failing, flat, orchestrate, run, watchdog_open


@pytest.fixture
def cluster(lab):
    """Two nodes with a guest under HA on pve1, its watchdog open."""
    lab.wait_minions()
    arm_ha(lab)
    return lab


@pytest.fixture
def cluster_of_old(lab):
    """The same with the texts and commands of a pve-ha-manager that cannot disarm."""
    lab.wait_minions()
    for node in lab.nodes:
        lab.write(node, "/etc/lab-ha", "old\n")
        lab.exec(node, ["systemctl", "restart", "pve-ha-lrm", "pve-ha-crm"], check=True)
    arm_ha(lab)
    return lab


def events(lab):
    """Return what both nodes' HA programs did since the test began, in one order (the nodes share a
    clock)."""
    return [
        f"{node} {what}"
        for _, node, what in sorted((at, node, what) for node in lab.nodes for at, what in calls(lab, node))
    ]


def armed(lab):
    """Return the nodes that say that their watchdog may be open; all of them while one does not answer."""
    told = lab.call("pve*", "ha_manager.facts")
    silent = set(lab.nodes) - {node for node, row in told.items() if isinstance(row, dict)}
    return silent or {node for node, row in told.items() if row["armed"]}


def since(lab, mark):
    return events(lab)[mark:]


@pytest.mark.nightly
@pytest.mark.core
def test_a_restart_releases_ha_first_and_puts_it_in_service_again(cluster):
    mark = len(events(cluster))
    code, said = orchestrate(cluster, "restart")
    assert code == 0, said
    seen = since(cluster, mark)
    assert not [text for text in seen if "FENCE" in text]
    wait_for(lambda: watchdog_open(cluster), 30, what="the watchdog to be open again")
    commands = [text.partition(" ")[2] for text in seen]
    disarm = commands.index("ha-manager crm-command disarm-ha freeze")
    closed = seen.index("pve1 watchdog closed lrm")
    arm = commands.index("ha-manager crm-command arm-ha")
    assert disarm < closed < arm, seen
    assert not [text for text in seen if text.endswith(("stop", "start"))]


@pytest.mark.nightly
def test_ha_is_in_service_again_after_a_restart_that_failed(cluster_of_old):
    cluster = cluster_of_old
    mark = len(events(cluster))
    cluster.exec("pve2", ["mkdir", "-p", "/run/systemd/system/corosync.service.d"], check=True)
    drop_in = "/run/systemd/system/corosync.service.d/late.conf"
    cluster.write(
        "pve2",
        drop_in,
        "[Service]\nExecStartPre=/bin/sh -c 'test -e /run/once || { touch /run/once; exit 1; }'\n"
        "Restart=on-failure\nRestartSec=1\n",
    )
    cluster.exec("pve2", ["systemctl", "daemon-reload"], check=True)
    try:
        code, report = run(cluster, "corosync.restart")
    finally:
        cluster.exec("pve2", ["rm", "-f", drop_in, "/run/once"])
        cluster.exec("pve2", ["systemctl", "daemon-reload"])
    assert (code, report["result"]) == (1, "failed"), report
    seen = since(cluster, mark)
    order = [f"{node} {unit}" for unit in ("pve-ha-lrm", "pve-ha-crm") for node in cluster.nodes]
    stopped, started = ([seen.index(f"{unit} {verb}") for unit in order] for verb in ("stop", "start"))
    assert max(stopped[:2]) < min(stopped[2:]) and max(started[2:]) < min(started[:2]), seen
    assert max(stopped) < min(started), seen
    code, report = run(cluster, "corosync.verify")
    assert "HA" not in failing(report), report


@pytest.mark.nightly
@pytest.mark.weekly
def test_one_crm_that_does_not_start_again_leaves_no_lrm_stopped(cluster_of_old):
    cluster = cluster_of_old
    drop_in = "/run/systemd/system/pve-ha-crm.service.d/refused.conf"
    cluster.exec("pve2", ["mkdir", "-p", drop_in.rpartition("/")[0]], check=True)
    cluster.write("pve2", drop_in, "[Service]\nExecStartPre=/bin/false\nRestart=no\n")
    cluster.exec("pve2", ["systemctl", "daemon-reload"], check=True)
    try:
        code, report = run(cluster, "corosync.restart")
    finally:
        cluster.exec("pve2", ["rm", "-f", drop_in])
        cluster.exec("pve2", ["systemctl", "daemon-reload"])
    assert (code, report["result"]) == (1, "failed"), report
    (row,) = [item for item in report["findings"] if item["code"] == "ha-not-in-service"]
    assert row["remedy"] == cluster.retarget("salt -L pve2 ha_manager.start_crm"), row
    for node in cluster.nodes:
        lrm = cluster.exec(node, ["systemctl", "is-active", "pve-ha-lrm"]).stdout.strip()
        assert lrm == "active", (node, report)
    assert not [text for text in events(cluster) if "FENCE" in text]
    # the command that the finding names does the rest
    cluster.exec("pve2", ["systemctl", "reset-failed", "pve-ha-crm"])
    cluster.exec("pve2", ["systemctl", "start", "pve-ha-crm"], check=True)


@pytest.mark.nightly
@pytest.mark.weekly
def test_without_quorum_a_restart_waits_for_the_fence_and_ha_starts_last(cluster):
    """
    While a watchdog is open nothing may cost more time; after the nodes were reset, LRM and CRM are stopped
    first and started when both nodes are in one membership, so that neither fences the other.
    """
    cluster.cut("vrack")
    wait_for(lambda: not any(map(cluster.quorate, cluster.nodes)), 40, what="the nodes to lose quorum")
    before = cluster.read("pve1", "/etc/corosync/corosync.conf")
    code, report = run(cluster, "corosync.apply", "degraded", "strategy=restart")
    assert code == 1 and report["summary"] == "HA prevents this run; nothing was changed", report
    (row,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert "HA is armed on pve1" in row["text"] and "strategy=live" in row["text"]
    assert cluster.read("pve1", "/etc/corosync/corosync.conf") == before

    for node in cluster.nodes:
        cluster.crash(node)
    for node in cluster.nodes:
        cluster.boot(node)
    # what the LRM last wrote counts for 30 s; a real reset takes longer than that
    wait_for(lambda: not armed(cluster), 60, every=2, what="the status from before the crash to be old")
    mark = len(events(cluster))
    code, report = run(cluster, "corosync.apply", "degraded", "strategy=restart")
    assert (code, report["result"]) == (0, "reached"), report
    seen = since(cluster, mark)
    assert not [text for text in seen if "FENCE" in text or "crm-command" in text]
    units = [f"{node} {unit}" for node in cluster.nodes for unit in ("pve-ha-lrm", "pve-ha-crm")]
    stopped = [seen.index(f"{unit} stop") for unit in units]
    started = [seen.index(f"{unit} start") for unit in units]
    assert max(stopped) < min(started), seen


def disarmed(lab, sure=True):
    """Disarm HA by hand, or arm it."""
    done = lab.salt("--out=json", "pve1", f"ha_manager.{'disarm' if sure else 'arm'}")
    assert done.returncode == 0, done
    return done


@pytest.mark.nightly
@pytest.mark.weekly
def test_disarmed_beside_a_node_in_maintenance_mode_and_never_the_other_way_round(cluster):
    """The status says "watchdog active" for such a node as long as it is in that mode."""
    assert cluster.salt("pve2", "ha_manager.maintenance", "pve1").returncode == 0
    code, said = orchestrate(cluster, "restart")
    assert code == 0, said
    disarmed(cluster)
    for _ in range(2):
        ended = cluster.salt("pve2", "ha_manager.maintenance", "pve1", "enable=False")
        assert ended.returncode == 0, ended
    begun = time.monotonic()
    refused = cluster.salt("pve2", "ha_manager.maintenance", "pve1")
    assert refused.returncode and "ha_manager.arm, ha_manager.maintenance pve1" in flat(refused.stdout)
    assert time.monotonic() < begun + 30
    disarmed(cluster, False)


@pytest.mark.nightly
@pytest.mark.weekly
def test_a_reboot_with_ha_has_one_order_and_no_other(cluster):
    """One of two nodes: its guest leaves, HA is disarmed, and afterwards all is as it was."""
    force = "force=reboot-quorum,reboot-guests,reboot-replication"
    disarmed(cluster)
    code, report = run(cluster, "corosync.reboot", "pve1", force)
    assert (code, codes(report)) == (1, ["reboot-ha"]), report
    disarmed(cluster, False)

    mark = len(events(cluster))
    boot = cluster.read("pve1", "/proc/sys/kernel/random/boot_id")
    code, report = run(cluster, "corosync.reboot", "pve1", force, "maintenance=True")
    assert (code, report["result"]) == (0, "done"), [item["text"] for item in report["findings"]]
    assert cluster.read("pve1", "/proc/sys/kernel/random/boot_id") != boot
    seen = since(cluster, mark)
    assert not [text for text in seen if "FENCE" in text]
    what = [text.partition(" ")[2].removeprefix("ha-manager crm-command ") for text in seen]
    order = [
        "node-maintenance enable pve1",
        "crm moved vm:100 from pve1 to pve2",
        "disarm-ha freeze",
        "arm-ha",
        "node-maintenance disable pve1",
        "crm moved vm:100 from pve2 to pve1",
    ]
    assert [text for text in what if text in order] == order, seen
