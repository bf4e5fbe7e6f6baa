"""The QEMU that a live migration leaves on its target: when it is an orphan, and when it must be spared."""

import contextlib
import errno
import json
import shutil
import signal
import time
from pathlib import Path
from unittest import mock

import pytest
from pve_corosync.cluster import response_schemas
from pve_corosync.node import (
    incoming_vms,
    processes,
    replica_guard,
    replication_state,
    stalled_transfers,
    transfers,
)
from pve_corosync.node.stalled_transfers import ImportScan
from pve_corosync.texts import MAX_FILE
from salt.exceptions import CommandExecutionError

from tests.support.fakes.qemu_node import ERROR, UNIX, Target, end_task
from tests.support.fakes.transfer_node import (
    AGE,
    NOTHING,
    OLD,
    UNREACHABLE,
    describe_task,
    format_row,
)

pytestmark = pytest.mark.slow

#: rows of /proc/net, as Linux 6 prints them.
UNIX_CONNECTED = "00000000aae8bb78: 00000003 00000000 00000000 0001 03 {inode} /run/qemu-server/100.migrate\n"
_TCP_REST = " 00000000:00000000 00:00000000 00000000     0        0 {inode} 1 0000000022d27c86 100 0 0 10 0\n"
TCP = "   0: 0100420A:EA60 00000000:0000 0A" + _TCP_REST
TCP6 = f"   0: {'0' * 24}01000000:EA92 {'0' * 32}:0000 0A" + _TCP_REST
TCP_CONNECTED = "   1: 0100420A:EA60 0200420A:1A90 01" + _TCP_REST
SPICE = "   0: 0100007F:EE48 00000000:0000 0A" + _TCP_REST


@pytest.fixture
def node(tmp_path_factory, monkeypatch):
    # The path of a socket has at most 107 characters, so the folder is not named after the test.
    with contextlib.closing(Target(tmp_path_factory.mktemp("vm"), monkeypatch)) as world:
        yield world


def list_transfers():
    return [(row["kind"], row["guest"], row["volume"]) for row in transfers.list_transfers()]


# ---- orphans


@pytest.mark.parametrize("function", ["pvesr.end_stalled", "pvesr.end_orphans"])
def test_a_qemu_whose_source_has_no_migration_is_stopped_as_a_failed_migration_would(node, function):
    qemu = node.start_qemu()
    node.run_on_peer(describe_task(guest=101), describe_task(kind="vzdump"))
    stall = {"kind": "receive", "pid": qemu.pid, "guest": "100", "job": "", "volume": "", "task": ""}
    stall |= {"peer": "pve2", "address": OLD, "seconds": 60, "cause": "orphaned"}
    assert node.salt["pvesr.stalled"]() == [stall]
    assert not response_schemas.checked(stall, response_schemas.STALL)[1]
    assert node.salt[function](test=True)["ended"] == [stall] and qemu.poll() is None
    assert stalled_transfers.count_orphans() == 1

    assert node.salt[function]()["ended"] == [stall]

    assert qemu.poll() == -signal.SIGTERM and node.config.exists()
    assert node.calls("qm") == ["qm stop 100 --skiplock --migratedfrom pve2"]
    assert {call.split()[0] for call in node.calls()} <= {"ss", "ssh", "stat", "qm"}


@pytest.mark.parametrize("more", ["", "\n[before]\nlock: snapshot\n"])
def test_after_has_recovery_the_qemu_is_ended_although_its_source_is_dead(node, more):
    qemu = node.start_qemu()
    node.tool("ssh", UNREACHABLE)
    assert node.spares(qemu) and not node.was_asked()
    node.place_vm("pve1", more)
    (stall,) = node.salt["pvesr.end_orphans"]()["ended"]
    assert stall["peer"] == "pve1" and qemu.poll() == -signal.SIGTERM and not node.calls("qm")


def test_after_a_recovery_onto_a_third_node_that_node_is_asked(node):
    node.start_qemu()
    members = node.pve / ".members"
    members.write_text(members.read_text().replace("pve2", "pve3").replace(OLD, "10.66.0.3"))
    node.place_vm("pve3")
    assert node.list_causes() == ["orphaned"]
    assert all("10.66.0.3" in call for call in node.calls("ssh"))


@pytest.mark.parametrize(("table", "row"), [("tcp", TCP), ("tcp6", TCP6)])
def test_an_insecure_migration_is_judged_by_qemus_own_connection(node, table, row):
    node.start_qemu(table=table, row=row, name="qemu-system-aarch64")
    others = format_row(22, 40002) + format_row(60001, 40006) + format_row(41000, 6800, inode=node.inode)
    node.file("own", others + format_row(60000, 40004, silent_s=1, inode=node.inode))
    assert node.list_causes() == [] and not node.calls("ssh")
    node.file("own", format_row(22, 40002, silent_s=1) + format_row(60000, 40004, inode=node.inode))
    assert node.list_causes() == ["orphaned"]


def test_a_busy_login_of_the_source_does_not_hide_the_orphan(node):
    node.start_qemu()
    node.file("own", format_row(22, 40002) + format_row(22, 40004, silent_s=0))
    assert node.list_causes() == ["orphaned"]


def test_a_qemu_whose_tunnel_never_came_is_an_orphan(node):
    node.start_qemu()
    node.file("own", "")
    assert [stall["seconds"] for stall in node.salt["pvesr.stalled"]()] == [AGE]


# ---- what is spared


def test_a_migration_whose_data_moves_is_not_examined(node):
    qemu = node.start_qemu()
    others = format_row(22, 40004).replace(OLD, "10.66.0.9") + format_row(8006, 40006)
    node.file("own", format_row(22, 40002, silent_s=1) + others)
    assert node.spares(qemu) and not node.calls("ssh") and not node.was_asked()


def test_a_qemu_that_has_just_started_does_not_inherit_an_old_silence(node, monkeypatch):
    monkeypatch.setattr(processes.Process, "age", 2)
    assert node.spares(node.start_qemu()) and not node.calls("ssh")


@pytest.mark.parametrize("age", [AGE + 5, 1])
def test_a_qemu_is_spared_while_the_source_has_any_migration_of_its_vm(node, age):
    node.run_on_peer(describe_task(age))
    assert node.spares(node.start_qemu()) and not node.was_asked()


@pytest.mark.parametrize("script", ["echo 'Permission denied (publickey).' >&2; exit 255", "exit 0"])
def test_a_source_that_refuses_or_says_nothing_is_no_proof(node, script):
    node.tool("ssh", script)
    assert node.spares(node.start_qemu())


@pytest.mark.parametrize("lock", ["migrate", "create"])
def test_a_qemu_is_spared_while_its_file_is_here_and_locked(node, lock):
    node.place_vm("pve1", f"lock: {lock}\n")
    assert node.spares(node.start_qemu()) and not node.was_asked()


def test_a_lock_that_was_left_on_the_source_protects_no_orphan(node):
    node.place_vm("pve2", "lock: migrate\n")
    node.start_qemu()
    assert node.list_causes() == ["orphaned"]


@pytest.mark.parametrize("lock", ["lock: migrate\n", ""])
def test_a_migration_from_another_cluster_is_spared(node, lock):
    node.place_vm("pve1", lock)
    started_by_pvedaemon = {"SSH_CONNECTION": "", "SSH_TTY": ""}
    assert node.spares(node.start_qemu(login=started_by_pvedaemon)) and not node.was_asked()


def test_a_migration_that_hands_its_vm_over_while_the_source_is_asked_is_spared(node):
    qemu = node.start_qemu()
    node.place_vm("pve2", "lock: migrate\n")
    hand_over = "mv etc/pve/nodes/pve2/qemu-server etc/pve/nodes/pve1/"
    node.tool("ssh", f'cd "$WORLD/root"; {hand_over}; cat processes')
    assert node.salt["pvesr.end_stalled"]() == NOTHING and qemu.poll() is None
    assert (node.pve / "nodes/pve1/qemu-server/100.conf").exists()


@pytest.mark.parametrize("owner", ["pve1", "pve2"])
def test_a_node_that_cannot_write_does_not_trust_its_etc_pve(node, monkeypatch, owner):
    node.place_vm(owner)
    refusing = node.refuse_writes(monkeypatch, errno.EACCES)
    assert node.spares(node.start_qemu()) and not node.was_asked()
    refusing.unlink()
    assert node.list_causes() == ["orphaned"]


@pytest.mark.parametrize("damage", [Path.unlink, lambda path: path.write_text("")])
def test_a_file_that_is_missing_or_empty_is_not_taken_for_unlocked(node, damage):
    node.place_vm("pve1")
    damage(node.config)
    assert node.spares(node.start_qemu())


def test_a_vm_that_no_node_has_is_spared(node):
    node.file("etc/pve/.vmlist", "{}")
    assert node.spares(node.start_qemu()) and not node.calls("ssh")


def test_without_etc_pve_the_number_of_orphans_is_not_known(node):
    qemu = node.start_qemu()
    shutil.rmtree(node.pve)
    node.pve.mkdir()
    assert stalled_transfers.count_orphans() is None
    with pytest.raises(CommandExecutionError):
        node.salt["pvesr.end_stalled"]()
    assert qemu.poll() is None


@pytest.mark.parametrize("state", ["running", "paused", "prelaunch", "restore-vm", "mute", "error"])
def test_a_qemu_that_does_not_report_inmigrate_is_spared(node, monkeypatch, state):
    if state == "mute":
        monkeypatch.setattr("pve_corosync.node.qemu.QMP_TIMEOUT", 0.05)
    node.place_vm("pve1")
    assert node.spares(node.start_qemu(state))


def test_qemu_is_asked_again_just_before_it_is_ended(node):
    qemu = node.start_qemu("inmigrate paused")
    with pytest.raises(CommandExecutionError, match="100"):
        node.salt["pvesr.end_stalled"]()
    assert qemu.poll() is None


def test_the_qemu_of_the_next_migration_is_not_ended_in_the_orphans_place(node):
    orphan = node.start_qemu()
    process = processes.find_process(orphan.pid)
    orphan.kill()
    orphan.wait()
    incoming_vms.end_vm(process, "100", "pve2")  # it is gone, which is no error
    successor = node.start_qemu()
    incoming_vms.end_vm(process, "100", "pve2")
    assert successor.poll() is None


@pytest.mark.parametrize("function", ["pvesr.end_stalled", "pvesr.end_orphans"])
@pytest.mark.parametrize("obstacle", ["another state", "qm fails"])
def test_a_qemu_that_cannot_be_ended_keeps_no_import_alive(node, function, obstacle):
    qemu = node.start_qemu("inmigrate paused" if obstacle == "another state" else "inmigrate")
    node.tool("qm", "echo 'VM 100 is busy' >&2; exit 255")
    receiver = node.receive()[0]
    with pytest.raises(CommandExecutionError, match="VM 100"):
        node.salt[function]()
    assert receiver.poll() is not None and qemu.poll() is None


def test_a_qemu_that_cannot_be_ended_keeps_no_hanging_replication_alive(node):
    node.start_qemu("inmigrate paused")
    job = node.send(retries=6)
    node.file("own", (node.root / "own").read_text() + format_row(22, 40002))
    with pytest.raises(CommandExecutionError, match="VM 100"):
        node.salt["pvesr.end_stalled"]()
    assert job.poll() is not None


# ---- a disk that the migration was writing

DISK = "tank:vm-100-disk-0"
ZVOL = "/dev/zvol/tank/data/vm-100-disk-0"
#: ``pvesr list``, ``enable`` and ``disable``. Each file in ``jobs`` says whether its job is enabled.
PVESR = """
cd "$WORLD/root/jobs"
case $1 in
list) echo "JobID Target Schedule Rate Enabled"
    for id in *; do echo "$id local/pve2 */15 - $(cat $id)"; done ;;
enable) [ -e $2 ] && echo yes >$2 ;;
disable) [ -e $2 ] && echo no >$2 ;;
esac
"""
JOBS = {"100-0": "yes", "100-1": "yes", "100-2": "no", "1000-0": "yes"}


def read_jobs(node):
    return {path.name: path.read_text().strip() for path in (node.root / "jobs").iterdir()}


def refuse_rollback(node):
    zfs = node.bin / "zfs"
    zfs.write_text(zfs.read_text().replace("rollback*) echo 0 >written", "rollback*) exit 1"))


def name_snapshot(seconds_after_start):
    return f"tank/data/vm-100-disk-0@__replicate_100-0_{int(time.time()) - AGE + seconds_after_start}__"


def start_mirror(node, snapshots, owner="pve1", volume=DISK, path=ZVOL):
    """Start a QEMU that exports its disk. ZFS has writes since the first snapshot, and none since another."""
    node.place_vm(owner, f"scsi0: {volume},size=8G\nscsi1: nas:100/vm-100-disk-1.raw\n")
    node.tool("pvesr", PVESR)
    node.tool("blockdev", "")
    for job, enabled in JOBS.items():
        node.file(f"jobs/{job}", enabled)
    node.file("snapshots", "".join(f"{name}\n" for name in snapshots))
    node.file("written", "65536\n")
    first = "".join(snapshots[:1]).partition("@")[2]
    written = f"written@{first} tank/data/vm-100-disk-0"
    answers = (
        f'rollback*) echo 0 >written ;; list*) cat snapshots ;; *" {written}") cat written ;; *) echo 0 ;;'
    )
    node.tool("zfs", f'cd "$WORLD/root"; case "$*" in {answers} esac')
    qemu = node.start_qemu()
    export = '[{"node-name": "#block143", "shutting-down": false, "type": "nbd", "id": "drive-scsi0"}]'
    node.file("run/qemu-server/100.query-block-exports", export)
    blocks = [{"device": "drive-scsi0", "inserted": {"node-name": "#block143", "file": path}}]
    node.file("run/qemu-server/100.query-block", json.dumps(blocks))
    return qemu


@pytest.mark.parametrize("function", ["pvesr.end_stalled", "pvesr.end_orphans"])
@pytest.mark.parametrize("later", [[], [900]], ids=["", "replicated since the recovery"])
def test_the_qemu_of_a_recovered_vm_is_left_until_its_replica_is_rolled_back(node, function, later):
    snapshots = [*map(name_snapshot, [-5, *later])]
    qemu = start_mirror(node, snapshots)
    answer = node.salt[function]()
    assert not answer["ended"] and qemu.poll() is None and stalled_transfers.count_orphans() == 1
    assert [stall["half_written"] for stall in answer["left"]] == [{DISK: snapshots[0]}]
    assert not node.calls("zfs rollback")
    node.file("written", "0\n")
    assert node.salt[function]()["ended"] and qemu.poll() == -signal.SIGTERM


def test_the_rollback_of_a_recovered_vm_ends_its_qemu_and_is_harmless_if_it_is_typed_again(node):
    qemu = start_mirror(node, [snapshot := name_snapshot(-5)])
    assert node.salt["pvesr.end_stalled"](roll_back=["101"])["left"]
    assert node.salt["pvesr.end_stalled"](roll_back=["100"], test=True)["ended"] and qemu.poll() is None
    assert not node.calls("zfs rollback")
    assert node.salt["pvesr.end_stalled"](roll_back=["100"])["ended"] and qemu.poll() == -signal.SIGTERM
    assert node.calls("zfs rollback") == [f"zfs rollback -r {snapshot}"] and read_jobs(node) == JOBS
    node.start_qemu("running", row="")
    node.file("written", "65536\n")
    assert node.salt["pvesr.end_stalled"](roll_back=["100"]) == NOTHING
    assert len(node.calls("zfs rollback")) == 1


def test_the_qemu_of_a_recovered_vm_stays_if_its_rollback_fails(node):
    qemu = start_mirror(node, [name_snapshot(-5)])
    node.salt["pvesr.end_orphans"]()
    refuse_rollback(node)
    with pytest.raises(CommandExecutionError, match="zfs rollback"):
        node.salt["pvesr.end_stalled"](roll_back=["100"])
    assert qemu.poll() is None and read_jobs(node)["100-0"] == "no"


def test_jobs_that_stay_disabled_after_their_qemu_has_gone_are_reported_until_they_are_enabled(node):
    def report(config):
        node.file("etc/pve/replication.cfg", config)
        return replica_guard.list_abandoned_jobs(transfers.list_transfers())

    disabled = "local: 100-0\n\tdisable\n\nlocal: 100-1\n\nlocal: 100-2\n\tdisable\n"
    qemu = start_mirror(node, [name_snapshot(-5)])
    assert node.salt["pvesr.guard_replicas"]() is None and read_jobs(node)["100-0"] == "no"
    assert report(disabled) == {} and qemu.poll() is None
    qemu.kill()
    qemu.wait()
    shutil.rmtree(node.root / "run/pve-corosync", ignore_errors=True)  # as in a reboot
    assert report(disabled) == {"100": ["100-0"]}
    assert report("local: 100-0\n") == {} and report(disabled) == {}


@pytest.mark.parametrize(
    ("status", "tried_ago", "guests"),
    [(ERROR, 65, ["100"]), ("OK", 65, []), (ERROR, 30, []), (ERROR, 900, [])],
    ids=["failed", "arrived", "replicated since", "failed before its replication"],
)
def test_a_replica_that_a_failed_migration_may_have_written_is_renewed(node, status, tried_ago, guests):
    node.tool("pvesr", PVESR)
    for job, enabled in JOBS.items():
        node.file(f"jobs/{job}", enabled)
    end_task(node, status, kind="qmigrate")
    states = {"100": {"local/pve2": {"last_try": int(time.time()) - tried_ago}}}
    node.file(replication_state.JOB_STATES.lstrip("/"), json.dumps(states))
    assert replica_guard.list_spoiled_guests() == guests
    node.salt["pvesr.guard_replicas"]()
    assert node.calls("pvesr schedule-now") == [f"pvesr schedule-now 100-{n}" for n in (0, 1) if guests]


@pytest.mark.parametrize("function", ["pvesr.end_stalled", "pvesr.end_orphans"])
@pytest.mark.parametrize("remedy", ["rollback", "back to the old node"])
def test_a_half_written_disk_is_not_replicated_over_the_intact_one(node, function, remedy):
    qemu = start_mirror(node, [name_snapshot(-5)])
    assert node.salt[function](test=True)["left"] and read_jobs(node) == JOBS
    for _ in range(2):
        node.salt[function]()
        assert read_jobs(node) == JOBS | {"100-0": "no", "100-1": "no"}
    if remedy == "rollback":
        node.file("written", "0\n")
    else:
        node.place_vm("pve2")
    assert node.salt[function]()["ended"] and qemu.poll() == -signal.SIGTERM
    assert read_jobs(node) == JOBS


def test_the_qemu_stays_until_its_jobs_are_enabled_again_or_deleted(node):
    qemu = start_mirror(node, [name_snapshot(-5)])
    node.salt["pvesr.end_orphans"]()
    node.file("written", "0\n")
    node.tool("pvesr", f'[ "$1" != enable ] || exit 2{PVESR}')
    with pytest.raises(CommandExecutionError, match="pvesr enable 100-0"):
        node.salt["pvesr.end_orphans"]()
    assert qemu.poll() is None
    node.tool("pvesr", PVESR)
    (node.root / "jobs/100-0").unlink()
    assert node.salt["pvesr.end_orphans"]()["ended"] and read_jobs(node)["100-1"] == "yes"


@pytest.mark.parametrize("case", ["no replica", "not ZFS", "a snapshot of the user", "zfs fails"])
def test_the_qemu_of_a_recovered_vm_is_left_if_no_rollback_is_known(node, case):
    snapshots = [] if case == "no replica" else [name_snapshot(-5)]
    snapshots += ["tank/data/vm-100-disk-0@mine"] * (case == "a snapshot of the user")
    volume = "thin:vm-100-disk-0" if case == "not ZFS" else DISK
    qemu = start_mirror(
        node, snapshots, volume=volume, path=ZVOL if volume == DISK else "/dev/pve/vm-100-disk-0"
    )
    if case == "zfs fails":
        node.tool("zfs", "exit 1")
    left = node.salt["pvesr.end_stalled"](roll_back=["100"])["left"]
    assert [stall["half_written"] for stall in left] == [{volume: ""}]
    assert qemu.poll() is None


@pytest.mark.parametrize("owner", ["pve1", "pve2"])
def test_an_old_copy_that_the_migration_has_not_written_is_never_rolled_back(node, owner):
    start_mirror(node, [name_snapshot(-9000)], owner, path=ZVOL.replace("disk-0", "disk-1"))
    left = node.salt["pvesr.end_orphans"]()["left"]
    assert [stall["half_written"] for stall in left] == [{DISK: ""}] * (owner == "pve1")
    assert not node.calls("zfs rollback")


@pytest.mark.parametrize("case", ["written", "refused", "still in the page cache"])
def test_the_replica_of_a_vm_that_is_elsewhere_is_rolled_back_before_its_qemu_is_ended(node, case):
    snapshot = name_snapshot(-5)
    qemu = start_mirror(node, [snapshot], owner="pve2")
    if case == "refused":
        refuse_rollback(node)
    elif case != "written":
        node.file("written", "0\n")
    assert node.salt["pvesr.end_orphans"](test=True)["ended"] and not node.calls("zfs rollback")
    assert node.salt["pvesr.end_orphans"]()["ended"] and qemu.poll() == -signal.SIGTERM
    changes = [call for call in node.calls() if call.startswith(("blockdev", "zfs rollback", "qm", "pvesr"))]
    stop = "qm stop 100 --skiplock --migratedfrom pve2"
    assert changes == [f"blockdev --flushbufs {ZVOL}", f"zfs rollback {snapshot}", stop]


def test_nothing_is_rolled_back_under_a_qemu_that_no_longer_waits(node):
    start_mirror(node, [name_snapshot(-5)], owner="pve2")
    node.file("run/qemu-server/100.states", "inmigrate paused")
    with pytest.raises(CommandExecutionError, match="VM 100"):
        node.salt["pvesr.end_orphans"]()
    assert not node.calls("zfs rollback")


def test_the_typed_rollback_asks_qemu_again(node):
    start_mirror(node, [name_snapshot(-5)])
    node.file("run/qemu-server/100.states", "inmigrate running")
    with pytest.raises(CommandExecutionError, match="VM 100"):
        node.salt["pvesr.end_stalled"](roll_back=["100"])
    assert not node.calls("zfs rollback")


# ---- the search


@pytest.mark.parametrize(
    ("table", "row"),
    [
        ("unix", ""),
        ("unix", UNIX_CONNECTED),
        ("tcp", TCP_CONNECTED),
        ("tcp", SPICE),
        ("unix", UNIX.format(inode=7)),
    ],
)
def test_a_qemu_that_does_not_listen_for_a_migration_is_no_transfer(node, table, row):
    node.place_vm("pve1")
    qemu = node.start_qemu(table=table, row=row)
    assert list_transfers() == [] and node.spares(qemu) and not node.calls("ss")


def test_a_flood_of_connections_neither_fails_the_search_nor_hides_a_qemu(node):
    node.start_qemu(table="tcp", row=TCP + TCP_CONNECTED.format(inode=0) * (MAX_FILE // 100))
    assert list_transfers() == [("receive", "100", "")]


def test_a_stale_pid_file_does_not_give_a_qemu_another_vmid(node):
    qemu = node.start_qemu(vmid="101")
    node.file("run/qemu-server/100.pid", f"{qemu.pid}\n")
    assert list_transfers() == [("receive", "101", "")]
    (node.folder / "101.pid").unlink()
    assert list_transfers() == []


def test_the_search_for_the_facts_reads_nothing_that_can_block(node):
    node.start_qemu()
    with mock.patch.object(processes, "_read", wraps=processes._read) as read:
        assert list_transfers() == [("receive", "100", "")]
    assert {call.args[1] for call in read.call_args_list} == {"stat", "status"}
    assert not node.calls() and not node.was_asked()


def test_the_beacon_notices_a_silent_qemu_that_was_slow_to_listen_and_asks_nobody(node):
    node.start_qemu(row="")
    scan = ImportScan()
    assert [scan.has_silent_import() for _ in range(3)] == [False] * 3
    node.file("proc/net/unix", UNIX.format(inode=node.inode))
    assert scan.has_silent_import() and not node.calls("ssh") and not node.was_asked()
    node.file("own", format_row(22, 40002, silent_s=1))
    assert not scan.has_silent_import()
