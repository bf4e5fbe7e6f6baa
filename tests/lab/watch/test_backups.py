"""A failback beside a backup, on real daemons. The backup is a stand-in with the title and lock of vzdump."""

import pytest

from lab.cluster import MASTER, wait_for
from tests.lab.support.links import NOMINAL, addresses
from tests.lab.support.phases import VRACK, codes, members, run
from tests.lab.support.watching import acted, brought, forgotten

pytestmark = [pytest.mark.nightly, pytest.mark.waits]

SETTINGS = "/etc/salt/master.d/tasks.conf"
UNIT = "lab-backup"
RUNS = "/run/lab-backup-runs"
GUEST = "/etc/pve/nodes/pve2/qemu-server/300.conf"
#: a backup of all guests names none. It unlocks each with one write (``exec_backup_task`` in PVE/VZDump.pm).
BACKUP = r"""
my ($guest, $runs) = @ARGV;
sub save { open my $file, ">", $guest or die $!; print $file @_; close $file or die $! }
$0 = sprintf "task UPID:pve2:%08X:0000AAAA:%08X:vzdump::root\@pam:", $$, time;
save "lock: backup\nmemory: 512\n";
select undef, undef, undef, 0.2 while -e $runs;
save "memory: 512\n";
"""


@pytest.fixture
def watched(lab):
    with brought(lab):
        forgotten(lab)
        lab.exec(MASTER, ["mkdir", "-p", "/etc/salt/master.d"], check=True)
        # task_timeout is a leftover of 0.16.0
        lab.write(MASTER, SETTINGS, "pve_corosync: {gather_timeout: 10, minions: 'pve*', task_timeout: 10}\n")
        yield lab
        lab.exec(MASTER, ["rm", "-f", SETTINGS])
        lab.exec("pve2", ["systemctl", "stop", UNIT])
        lab.exec("pve2", ["rm", "-f", RUNS, GUEST, f"{RUNS}.pl"])


def start_backup(lab):
    lab.write("pve2", RUNS, "")
    lab.write("pve2", f"{RUNS}.pl", BACKUP)
    command = ["systemd-run", "--collect", f"--unit={UNIT}", "perl", f"{RUNS}.pl", GUEST, RUNS]
    lab.exec("pve2", command, check=True)
    wait_for(lambda: lab.exec("pve2", ["grep", "lock", GUEST]).stdout, 30, what="the backup's lock")


def list_pmxcfs_pids(lab):
    show = ["systemctl", "show", "-p", "MainPID", "pve-cluster"]
    return [lab.exec(node, show, check=True).stdout for node in lab.nodes]


def test_the_watch_fails_back_during_a_backup_and_the_backup_ends_well(watched):
    lab = watched
    lab.cut("vrack")
    acted(lab, "failover")
    start_backup(lab)
    before = list_pmxcfs_pids(lab)
    lab.heal()
    assert acted(lab, "home")["goal"] is None
    assert addresses(lab) == NOMINAL and members(lab, "pve1") == VRACK
    assert list_pmxcfs_pids(lab) == before and "lock" in lab.read("pve2", GUEST)
    found = codes(run(lab, "corosync.status")[1], "warning")
    assert "setting-bad" in found and "guest-lock-stale" not in found

    lab.exec("pve2", ["rm", RUNS], check=True)
    wait_for(lambda: "lock" not in lab.read("pve2", GUEST), 30, what="the backup to unlock its guest")
