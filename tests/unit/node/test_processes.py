"""Which processes count as those of Proxmox VE, and which get a signal."""

import json
import os
import signal
from unittest import mock

import pytest
from pve_corosync.node import (
    etc_pve,
    files,
    hung_requests,
    migrations,
    processes,
    replication_state,
    services,
    transfers,
)

from tests.support.fakes.fake_proc import add_process

PID = 4711
TASK = [f"task UPID:pve1:{PID:08X}:0000AAAA:6B000000:vzdump:100:root@pam:"]
IMPORT = (
    "/usr/sbin/pvesm import tank:vm-100-disk-0 zfs - -with-snapshots 1"
    " -snapshot __replicate_100-0_1798673912__ -allow-rename 0"
).split()
READERS = {
    "task": (TASK, services.list_tasks),
    "backup": (TASK, transfers.list_transfers),
    "import": (IMPORT, transfers.list_transfers),
    "tunnel": (["/usr/bin/perl", "/usr/sbin/qm", "mtunnel"], migrations.has_incoming),
    "hanging write": (etc_pve.command(), hung_requests.is_at_limit),
}


@pytest.fixture
def root(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    return tmp_path


@pytest.fixture
def signals(root, monkeypatch):
    """The signals that were sent, in order. KILL removes its process."""
    sent = []

    def kill(pid, number):
        sent.append((pid, number))
        if number == signal.SIGKILL:
            (root / f"proc/{pid}/stat").unlink()

    monkeypatch.setattr(os, "kill", kill)
    return sent


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    ("owner", "counts"),
    [
        pytest.param({}, True, id="root on the node"),
        pytest.param({"is_in_container": True}, False, id="root in a privileged container"),
        pytest.param({"is_in_container": True, "uid": 101000}, False, id="a user in a container"),
        pytest.param({"uid": 54321}, False, id="a user's setuid program on the node"),
    ],
)
def test_only_a_process_of_root_on_the_node_counts(root, reader, owner, counts):
    argv, read = READERS[reader]
    for number in range(hung_requests.MAX_HUNG):
        add_process(root, PID + number, argv, **owner)
    assert bool(read()) == counts


@pytest.mark.parametrize("is_in_container", [False, True])
def test_a_container_cannot_pose_as_a_job_that_was_recorded_before_a_reboot(root, is_in_container):
    add_process(root, PID, ["pvescheduler"], started=1000, is_in_container=is_in_container)
    (root / f"proc/{PID}/fd").mkdir()
    (root / f"proc/{PID}/fd/3").symlink_to(files.path(f"{replication_state.LOG_FOLDER}/100-0"))
    states = root / replication_state.JOB_STATES.lstrip("/")
    states.parent.mkdir(parents=True)
    states.write_text(json.dumps({"100": {"local/pve2": {"pid": PID, "ptime": 1000}}}))
    assert [row["job"] for row in transfers.list_transfers()] == ([] if is_in_container else ["100-0"])


def test_the_command_line_of_a_container_is_never_read(root):
    add_process(root, PID, IMPORT, is_in_container=True)
    with mock.patch.object(processes.Process, "read_argv") as read_argv:
        transfers.list_transfers()
    read_argv.assert_not_called()


def test_no_signal_goes_to_a_process_that_has_inherited_the_id(root, signals):
    add_process(root, PID, IMPORT, started=1000)
    receiver = processes.find_process(PID)
    add_process(root, PID, ["kvm"], started=2000)
    add_process(root, PID + 1, ["swtpm"], parent=PID, started=2001)
    transfers.end_receive(receiver, IMPORT[2])
    assert signals == []


def test_a_job_that_has_just_finished_counts_as_ended(root, signals):
    add_process(root, PID, ["pvescheduler"])
    transfers.end_send(processes.find_process(PID))
    assert signals == []


def test_an_import_is_killed_before_its_zfs_recv(root, signals):
    """An import that sees its child die rolls the disk back. After the ids wrap, the child's is lower."""
    add_process(root, 300, ["zfs", "recv"], parent=PID)
    add_process(root, PID, IMPORT)
    transfers.end_receive(processes.find_process(PID), IMPORT[2])
    assert signals == [(PID, signal.SIGSTOP), (PID, signal.SIGKILL), (300, signal.SIGKILL)]
