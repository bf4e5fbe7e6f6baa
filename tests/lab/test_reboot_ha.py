"""Rolling reboots while HA works at its real pace: rounds of 10 s, and migrations that are tasks."""

import time

import pytest
from phases import calls, codes, run, watchdog_open

from lab.cluster import wait_for
from lab.patience import patient

pytestmark = pytest.mark.nightly

GUEST = "/etc/pve/nodes/pve1/qemu-server/100.conf"
ISO = "local:iso/setup.iso"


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


def test_a_guest_that_cannot_migrate_is_named_before_and_ends_a_forced_run(lab):
    arm_at_real_pace(lab)
    config = lab.read("pve1", GUEST)
    lab.write("pve1", GUEST, f"{config}ide2: {ISO},media=cdrom\n")
    boots = read_boots(lab)
    command = ["corosync.reboot", "pve1", "maintenance=True"]
    code, report = run(lab, *command, "force=reboot-quorum")
    assert (code, codes(report)) == (1, ["reboot-unmovable"]) and ISO in report["findings"][0]["text"], report

    begun = time.monotonic()
    code, report = run(lab, *command, "force=reboot-quorum,reboot-unmovable")
    assert time.monotonic() - begun < patient(120)
    failure = report["findings"][0]
    assert code == 1 and f"can't migrate local disk '{ISO}'" in failure["text"], report
    assert failure["command"] == lab.retarget("salt pve1 ha_manager.maintenance pve1 enable=False")
    assert "pve1 is in HA's maintenance mode" in lab.salt_run("corosync.status").stdout
    assert read_boots(lab) == boots
    lab.write("pve1", GUEST, config)


def test_two_nodes_are_rebooted_in_one_run(lab):
    check_rolling_reboot(lab, "force=reboot-quorum")


def test_three_nodes_are_rebooted_in_one_run(booted_three):
    check_rolling_reboot(booted_three)
