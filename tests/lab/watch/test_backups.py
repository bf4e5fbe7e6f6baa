"""A failback beside a backup, on real daemons. The backup is a stand-in with the title and lock of vzdump."""

import json

import pytest

from lab.cluster import MASTER, wait_for
from tests.lab.support.highstates import highstate, layout_state
from tests.lab.support.links import DEGRADED, NOMINAL, addresses, version
from tests.lab.support.phases import PUBLIC, VRACK, codes, members, run
from tests.lab.support.watching import acted, brought, forgotten, said

pytestmark = [pytest.mark.nightly, pytest.mark.waits]

SETTINGS = "/etc/salt/master.d/tasks.conf"
FAILBACK_AUTO = "pillar=" + json.dumps({"corosync": {"failback": "auto"}})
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


def describe_nodes(lab):
    """Return what a failback changes: the version, the names, and the processes of pve-cluster."""
    show = ["systemctl", "show", "-p", "MainPID", "pve-cluster"]
    return [
        (version(lab, node), lab.read(node, "/etc/hosts"), lab.exec(node, show, check=True).stdout)
        for node in lab.nodes
    ]


def is_highstate_postponed(lab):
    """Highstate first counts by itself for how long the network has been stable."""
    state = layout_state(highstate(lab, "pve1", FAILBACK_AUTO)["pve1"])
    assert state["result"] and not state["changes"], state
    return "vzdump" in state["comment"]


def test_a_failback_changes_nothing_during_a_backup_and_the_watch_completes_it_afterwards(watched):
    lab = watched
    lab.cut("vrack")
    acted(lab, "failover")
    start_backup(lab)
    before = describe_nodes(lab)
    lab.heal()
    assert "vzdump" in said(lab, "watch-postponed")["text"]

    code, report = run(lab, "corosync.failback")
    assert code == 1 and codes(report, "error") == ["tasks-running"]
    wait_for(
        lambda: is_highstate_postponed(lab), 120, every=5, what="highstate to find the backup of its peer"
    )
    assert describe_nodes(lab) == before and addresses(lab) == DEGRADED and members(lab, "pve1") == PUBLIC
    assert "guest-lock-stale" not in codes(run(lab, "corosync.status")[1], None)

    lab.exec("pve2", ["rm", RUNS], check=True)
    assert acted(lab, "home")["goal"] is None
    assert addresses(lab) == NOMINAL and members(lab, "pve1") == VRACK
    assert "lock" not in lab.read("pve2", GUEST)
