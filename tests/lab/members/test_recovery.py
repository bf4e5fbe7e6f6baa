"""The guests of a reinstalled node keep their data. These tests also run on Proxmox VE's own programs.

They use two nodes, so the survivor has no quorum until the other one has joined or was removed.
"""

import re

import pytest

from lab.cluster import MASTER, wait_for
from tests.lab.support.phases import codes, flat, run
from tests.lab.support.reinstalled import DATA, DISK, add_replicated_guest, reinstall

pytestmark = pytest.mark.nightly


@pytest.fixture(autouse=True)
def with_replicated_guest(lab):
    lab.wait_minions()
    add_replicated_guest(lab, "pve2", "pve1")
    yield
    lab.reset(force=True)


def show(lab, line):
    """Type a line on the master; return its exit code and its screen."""
    done = lab.exec(MASTER, ["sh", "-c", line], timeout=900)
    print(f"$ {line}\n{done.stderr}{done.stdout}")
    return done.returncode, flat(done.stdout)


def find(pattern, screen):
    (command,) = set(re.findall(pattern, screen))
    return command


def read_ha(lab):
    return lab.exec("pve1", ["ha-manager", "status"], check=True).stdout


def list_running(lab):
    lists = {node: lab.exec(node, ["qm", "list"], check=True).stdout for node in lab.nodes}
    pids = {node: lab.exec(node, ["test", "-e", "/run/qemu-server/200.pid"]).returncode for node in lab.nodes}
    return [node for node in lab.nodes if re.search(r"\b200 .* running", lists[node]) or not pids[node]]


def test_a_job_that_is_marked_for_removal_stops_the_join(lab):
    """The screen's commands drop the job, and the replica outlives the join and the scheduler."""
    lab.exec("pve2", ["systemctl", "stop", "pvescheduler"])  # if there is one: the node is as good as dead
    lab.exec("pve1", ["pvesr", "delete", "200-0"], check=True)
    assert "remove_job full" in lab.read("pve1", "/etc/pve/replication.cfg")
    reinstall(lab, "pve2")
    wait_for(lambda: not lab.quorate("pve1"), 30, what="pve1 to lose quorum")

    code, screen = show(lab, "salt-run corosync.rebuild pve2")
    assert code == 1 and "rebuild-job-removal" in screen
    assert lab.exec("pve2", ["test", "-e", "/etc/corosync/authkey"]).returncode
    assert show(lab, find(r"salt-run corosync\.remove \S+ force=\S+", screen))[0] == 0
    lab.exec("pve1", find(r"pvesr delete \S+ --force", screen).split(), check=True)

    code, screen = show(lab, "salt-run corosync.rebuild pve2")
    assert code == 0
    lab.exec("pve2", ["pvesr", "run"], check=True)  # what the scheduler does every minute
    assert lab.read("pve1", DISK) == DATA
    assert show(lab, find(r"salt-run corosync\.recover \d+", screen))[0] == 0
    assert "200" in lab.exec("pve1", ["qm", "list"], check=True).stdout.split()


def test_the_command_on_the_screen_recovers_a_guest_of_ha(lab):
    for node in lab.nodes:
        lab.write(node, "/etc/lab-ha", "needs-disks\n")
    lab.exec("pve1", ["ha-manager", "add", "vm:200", "--state", "started"], check=True)
    wait_for(lambda: list_running(lab) == ["pve2"], 180, what="HA to start the guest")
    lab.exec("pve2", ["systemctl", "stop", "pve-ha-lrm"], check=True, timeout=180)  # as a reboot does
    lab.exec("pve2", ["sh", "-c", "qm stop 200 --skiplock; rm -f /run/qemu-server/200.pid"])
    reinstall(lab, "pve2")
    wait_for(lambda: not lab.quorate("pve1"), 30, what="pve1 to lose quorum")

    code, screen = show(lab, "salt-run corosync.rebuild pve2")
    assert code == 0
    recovery = find(r"salt-run corosync\.recover \d+", screen)
    for node in lab.nodes:
        lab.write(node, "/etc/lab-ha", "needs-disks real-pace\n")
    assert show(lab, recovery)[0] == 0
    assert "service vm:200 (pve1, started)" in read_ha(lab)

    lab.exec("pve1", ["pvesr", "run"], check=True)  # the job is reversed, and sends the disk to pve2
    wait_for(lambda: lab.exec("pve2", ["cat", DISK]).stdout == DATA, 120, what="the new replica")
    assert list_running(lab) == ["pve1"] and lab.read("pve1", DISK) == DATA
    assert run(lab, "corosync.recover", "200")[1]["result"] == "already"
    assert "guest-disks-missing" not in codes(run(lab, "corosync.status")[1], "warning")
