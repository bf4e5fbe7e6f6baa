"""Entries in the unmounted /etc/pve keep pve-cluster from starting: no write leaves any, and status helps."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import seed
from lab.cluster import wait_for
from tests.lab.support.phases import run

pytestmark = [pytest.mark.nightly, pytest.mark.main_release]


def test_pve_cluster_starts_after_a_stop_during_the_wait_for_a_lock(lab):
    text = lab.read("pve1", "/etc/pve/corosync.conf")
    newer = re.sub(r"config_version: \d+", "config_version: 999", text)
    program = "import sys; from pve_corosync.node import cluster_file; cluster_file.write(sys.argv[1], 60)"
    write = ["env", "PYTHONPATH=/var/cache/salt/minion/extmods/utils", "python3", "-Bc", program, newer]

    def is_waiting():
        return "/pvecm.lock" in lab.exec("pve1", ["sh", "-c", "ls -l /proc/[0-9]*/fd"]).stdout

    lab.exec("pve2", ["mkdir", "/etc/pve/priv/lock/file-corosync_conf"], check=True)
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(lab.exec, "pve1", write)
        wait_for(lambda: writer.done() or is_waiting(), 30, what="the writer to wait for the lock")
        assert not writer.done(), writer.result()
        lab.exec("pve1", ["systemctl", "stop", "pve-cluster"], check=True)

    lab.exec("pve1", ["systemctl", "start", "pve-cluster"], check=True)
    assert lab.read("pve1", "/etc/pve/corosync.conf") == text
    assert writer.result().returncode == 1 and "systemctl status pve-cluster" in writer.result().stderr


@pytest.mark.parametrize("is_corosync_stopped", [False, True])
def test_the_command_of_status_starts_pve_cluster_and_fails_on_a_mounted_etc_pve(lab, is_corosync_stopped):
    def list_files(folder):
        return lab.exec("pve2", ["find", folder, "-printf", "%P\\n"], check=True).stdout.split()

    lab.wait_minions()
    lab.exec("pve2", ["rm", "-rf", "/etc/pve.bare"], check=True)
    lab.exec("pve2", ["systemctl", "stop", "pve-cluster"], check=True)
    lab.exec("pve2", ["mkdir", "-p", "/etc/pve/priv/lock"], check=True)
    assert lab.exec("pve2", ["systemctl", "start", "pve-cluster"]).returncode
    is_failed = ["systemctl", "is-failed", "pve-cluster"]
    wait_for(lambda: not lab.exec("pve2", is_failed).returncode, 60, what="systemd to give up")
    if is_corosync_stopped:
        lab.exec("pve2", ["systemctl", "stop", "corosync"], check=True)
        wait_for(lambda: not lab.quorate("pve1"), 30, what="pve1 to lose quorum")

    command = run(lab, "corosync.status")[1]["verdict"]["command"]
    assert "mv -T /etc/pve /etc/pve.bare && mkdir /etc/pve" in command
    lab.exec(seed.MASTER, ["sh", "-c", command], timeout=180, check=True)
    wait_for(lambda: all(map(lab.writable, lab.nodes)), 60, what="both nodes to take writes")
    assert list_files("/etc/pve.bare") == ["priv", "priv/lock"]

    # Somebody types it again, from an old screen. Only the mount stands in its way.
    lab.exec("pve2", ["rm", "-r", "/etc/pve.bare"], check=True)
    before = list_files("/etc/pve/nodes")
    again = lab.exec(seed.MASTER, ["sh", "-c", command], timeout=180)
    assert again.returncode and "Device or resource busy" in again.stdout, again
    assert lab.exec("pve2", ["test", "-e", "/etc/pve.bare"]).returncode
    assert list_files("/etc/pve/nodes") == before and lab.writable("pve2")
