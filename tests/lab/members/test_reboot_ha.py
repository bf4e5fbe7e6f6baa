"""Rolling reboots while HA works at its real pace: rounds of 10 s, and migrations that are tasks."""

import time

import pytest

from lab.cluster import wait_for
from lab.patience import patient
from tests.lab.support.phases import calls, codes, run, watchdog_open

pytestmark = [pytest.mark.nightly, pytest.mark.weekly, pytest.mark.waits, pytest.mark.timeout(1800)]

GUEST = "/etc/pve/nodes/pve1/qemu-server/100.conf"
CONTAINER = "/etc/pve/nodes/pve1/lxc/101.conf"
ROOT = "hostname: mail\nrootfs: local-zfs:subvol-101-disk-0,size=1M\n"
SECOND_DISK = "scsi1: local-zfs:vm-100-disk-1,size=1M,replicate=0\n"
#: the file of a guest, the lines that keep it on its node, and how the check and the failed task name that.
OBSTACLES = {
    "path": (GUEST, "scsi1: /dev/disk/by-id/ata-1,size=4T\n", "/dev/disk/by-id/ata-1", "local file/device"),
    "snapshot": (GUEST, f"{SECOND_DISK}\n[old]\n{SECOND_DISK}", "snapshot old", "non-replicated snapshot"),
    "lock": (GUEST, "lock: backup\n", "lock (backup)", "VM is locked"),
    "bind mount": (CONTAINER, "mp0: /srv/data,mp=/data\n", "mp0 (/srv/data)", "bind mount point"),
}


@pytest.fixture
def three(booted_three):
    booted_three.reset()
    return booted_three


def arm_at_real_pace(lab):
    """Put the guest of pve1 under HA; the LRM takes it on before the rounds become long."""
    lab.wait_minions()
    lab.exec("pve1", ["pvesr", "run", "--id", "100-0"], check=True)
    lab.exec("pve1", ["ha-manager", "add", "vm:100", "--state", "started"], check=True)
    wait_for(lambda: watchdog_open(lab), 30, what="the LRM of pve1 to open the watchdog")
    for node in lab.nodes:
        lab.write(node, "/etc/lab-ha", "real-pace\n")


def read_boots(lab):
    return {lab.read(node, "/proc/sys/kernel/random/boot_id") for node in lab.nodes}


def check_rolling_reboot(lab, *options):
    arm_at_real_pace(lab)
    boots = read_boots(lab)
    done = lab.salt_run("corosync.reboot", ",".join(lab.nodes), "maintenance=True", *options, timeout=900)
    print(done.stderr, done.stdout)
    assert done.returncode == 0
    assert not boots & read_boots(lab)
    assert not [what for node in lab.nodes for _, what in calls(lab, node) if "FENCE" in what]
    status = lab.exec("pve1", ["ha-manager", "status"], check=True).stdout
    assert "service vm:100 (pve1, started)" in status and "fencing armed" in status and " mode" not in status


def is_running(lab, program):
    return " running " in lab.exec("pve1", [program, "list"], check=True).stdout


def test_a_guest_that_cannot_leave_is_refused_and_runs_again_after_a_forced_run(three):
    """With ``shutdown_policy=migrate``, under which the shutdown would hang."""
    lab = three
    lab.exec("pve1", ["mkdir", "-p", "/etc/pve/nodes/pve1/lxc"], check=True)
    lab.write("pve1", CONTAINER, ROOT)
    lab.write("pve1", "/etc/pve/datacenter.cfg", "ha: shutdown_policy=migrate\n")
    lab.exec("pve1", ["ha-manager", "add", "ct:101", "--state", "started"], check=True)
    arm_at_real_pace(lab)
    wait_for(lambda: is_running(lab, "qm") and is_running(lab, "pct"), 60, what="both guests to run")
    boots = read_boots(lab)

    def check_refusal(code, named, *options):
        for function in ("corosync.ready", "corosync.reboot"):
            status, report = run(lab, function, "pve1", *options)
            assert (status, codes(report)) == (1, [code]) and named in report["findings"][0]["text"], report

    for case, (path, lines, named, cause) in OBSTACLES.items():
        config = lab.read("pve1", path)
        lab.write("pve1", path, config + lines)
        check_refusal("reboot-unmovable", named)
        begun = time.monotonic()
        status, report = run(lab, "corosync.reboot", "pve1", "force=reboot-unmovable")
        assert (status, codes(report)) == (1, ["reboot-failed"]), report
        assert cause in report["findings"][0]["text"], report
        wait_for(lambda: is_running(lab, "qm") and is_running(lab, "pct"), 15, what="both guests to run")
        seconds = time.monotonic() - begun
        print(f"{case}: both guests run on pve1 {seconds:.0f} s after the command")
        # HA's rounds do not depend on the machine. The command waits one more, until HA has seen them run.
        assert seconds < 120 + 10 + patient(10)
        assert " mode" not in lab.exec("pve1", ["ha-manager", "status"], check=True).stdout
        lab.write("pve1", path, config)

    lab.write("pve1", GUEST, lab.read("pve1", GUEST) + "lock: backup\n")
    lab.exec("pve1", ["ha-manager", "set", "vm:100", "--state", "stopped"], check=True)  # its stop fails
    wait_for(
        lambda: "(pve1, error)" in lab.exec("pve1", ["ha-manager", "status"]).stdout, 60, what="the error"
    )
    check_refusal("reboot-ha", "vm:100", "force=reboot-unmovable,reboot-guests,reboot-replication")
    assert is_running(lab, "qm") and is_running(lab, "pct") and read_boots(lab) == boots


def test_no_node_is_rebooted_after_a_container_has_not_started_on_another(three):
    lab = three
    lab.write("pve1", "/run/lab-coral", "")  # a device that only this node has
    lab.exec("pve1", ["mkdir", "-p", "/etc/pve/nodes/pve1/lxc"], check=True)
    lab.write("pve1", CONTAINER, ROOT + "dev0: /run/lab-coral\n")
    lab.exec("pve1", ["ha-manager", "add", "ct:101", "--state", "started"], check=True)
    lab.exec("pve1", ["ha-manager", "add", "vm:100", "--state", "started"], check=True)
    lab.wait_minions()
    lab.exec("pve1", ["pvesr", "run", "--id", "100-0"], check=True)
    wait_for(lambda: is_running(lab, "qm") and is_running(lab, "pct"), 60, what="both guests to run")
    wait_for(
        lambda: lab.read("pve1", "/etc/pve/ha/manager_status").count('"running"') == 2,
        60,
        what="HA to see them run",
    )
    boots = read_boots(lab)
    status, report = run(lab, "corosync.reboot", ",".join(lab.nodes), "maintenance=True")
    assert (status, codes(report)[0]) == (1, "reboot-failed"), report
    assert "ct:101" in report["findings"][0]["text"], report
    services = lab.exec("pve1", ["ha-manager", "status"], check=True).stdout
    assert ", error)" in services and " mode" not in services
    assert is_running(lab, "qm") and read_boots(lab) == boots


def test_two_nodes_are_rebooted_in_one_run(lab):
    check_rolling_reboot(lab, "force=reboot-quorum")


def test_three_nodes_are_rebooted_in_one_run(three):
    check_rolling_reboot(three)
