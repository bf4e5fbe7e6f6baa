"""Finding and ending transfers on one node. The processes are real; ``ss`` prints what a test gives it."""

import contextlib
import json
import os
import signal
import socket
import subprocess

import pytest
from _pve_world import World, until
from pve_corosync.node import files, processes, replication_state
from salt.exceptions import CommandExecutionError, SaltInvocationError

pytestmark = pytest.mark.slow

OLD, NEW = "10.66.0.2", "203.0.113.20"
SNAPSHOT = "__replicate_100-0_1798673912__"
UNREACHABLE = "echo 'ssh: connect to host 10.66.0.2 port 22: Connection timed out' >&2; exit 255"
NOTHING = {"ended": [], "left": [], "retried": []}


def format_row(port, peer_port, silent_s=60, retries=0, inode=1):
    timer = f"on,4.2sec,{retries}" if retries else "keepalive,119min,0"
    times = f"lastsnd:4 lastrcv:{silent_s * 1000:.0f} lastack:{silent_s * 1000:.0f}"
    return (
        f"ESTAB 0 0 10.66.0.1:{port} {OLD}:{peer_port} timer:({timer}) ino:{inode} sk:1 <-> cubic {times}\n"
    )


class TransferNode(World):
    """pve1, whose names have left the old network. Its ``/proc`` has only the processes of the test."""

    def __init__(self, path, monkeypatch):
        super().__init__(path, monkeypatch)
        self.children = []
        self.mount()
        self.tool("pvesr", "exit 0")
        self.tool("ss", 'cat "$WORLD/root/own"')
        self.tool("ssh", 'cat "$WORLD/root/of-peer"')
        nodes = {"pve1": {"id": 1, "online": 1}, "pve2": {"id": 2, "online": 1, "ip": OLD}}
        self.file("etc/pve/.members", json.dumps({"nodename": "pve1", "version": 1, "nodelist": nodes}))
        self.file("etc/hosts", f"{NEW} pve2\n")
        self.place_guest("pve2")

    def place_guest(self, node):
        self.file("etc/pve/.vmlist", json.dumps({"ids": {"100": {"node": node, "type": "qemu"}}}))

    def start(self, argv, **options):
        """Start a program that prints the id of its child; return it, and that id."""
        child = subprocess.Popen(argv, stdout=subprocess.PIPE, start_new_session=True, **options)
        self.children.append(child)
        worker = int(child.stdout.readline())
        for pid in {child.pid, worker}:
            (self.root / f"proc/{pid}").symlink_to(f"/proc/{pid}")
        return child, worker

    def receive(self, snapshot=SNAPSHOT, silent_s=60):
        self.tool("pvesm", 'trap : TERM HUP; sleep 90 & echo $!; wait $! || : >"$WORLD/root/rolled-back"')
        self.file("own", format_row(22, 40000, silent_s))
        words = f"import tank:vm-100-disk-0 zfs - -with-snapshots 1 -snapshot {snapshot} -allow-rename 0"
        return self.start(
            ["pvesm", *words.split()], env=os.environ | {"SSH_CONNECTION": f"{OLD} 40000 10.66.0.1 22"}
        )

    def send(self, task="", **state):
        """Start a job whose child has a socket. It exits with 7 if it sees that child end."""
        title = f'$0 = sprintf("task UPID:pve1:%08X:0A:0B:{task}:100:root\\@pam:", $$);' if task else ""
        script = title + '$| = 1; if (!fork) { print "$$\\n"; exec "sleep", 90 } wait; exit 7'
        with (
            socket.socket() as connection,
            self.file(f"{replication_state.LOG_FOLDER}/100-0", "").open() as log,
        ):
            self.file("own", format_row(40000, 22, inode=os.fstat(connection.fileno()).st_ino, **state))
            job = self.start(["perl", "-e", script], stdin=connection, stderr=log)[0]
        started = (self.root / f"proc/{job.pid}/stat").read_text().rpartition(")")[2].split()[19]
        self.record_job(pid=job.pid, ptime=started)
        return job

    def record_job(self, **state):
        self.file(replication_state.JOB_STATES, json.dumps({"100": {"local/pve2": state}}))

    def list_causes(self):
        return [stall["cause"] for stall in self.salt["pvesr.stalled"]()]


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "host", lambda: "pve1")
    monkeypatch.setattr(processes.Process, "age", 3600)
    world = TransferNode(tmp_path, monkeypatch)
    yield world
    for child in world.children:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        child.wait()


def test_without_a_transfer_no_program_is_started(node):
    assert node.salt["pvesr.end_stalled"]() == NOTHING and node.calls() == []


def test_a_receive_ends_without_the_rollback_that_any_other_end_causes(node):
    receiver, worker = node.receive()
    end = node.salt["pvesr.end_receives"]
    assert end(101) == {"ended": []}
    (listed,) = end(100, test=True)["ended"]
    assert (listed["job"], listed["volume"], receiver.poll()) == ("100-0", "tank:vm-100-disk-0", None)
    assert end(100) == {"ended": [listed]}
    assert receiver.wait() == -signal.SIGKILL and not processes.find_process(worker)
    assert not (node.root / "rolled-back").exists()
    os.kill(node.receive()[1], signal.SIGKILL)
    assert until((node.root / "rolled-back").exists)
    with pytest.raises(SaltInvocationError, match="100-0"):
        end("100-0")


def test_an_import_that_is_no_replication_is_left_alone(node):
    receiver = node.receive("__migration__")[0]
    assert node.salt["pvesr.end_receives"](100) == {"ended": []}
    assert node.salt["pvesr.end_stalled"]() == NOTHING and receiver.poll() is None


def test_a_silent_receive_is_judged_by_its_other_end(node):
    node.receive()
    for of_peer, causes in [
        (format_row(40000, 22), []),  # it waits for its disk
        (format_row(40000, 22, retries=1), []),
        (format_row(40000, 22, retries=6), ["unanswered"]),
        (format_row(22, 41000), ["orphaned"]),
        ("", []),
    ]:
        node.file("of-peer", of_peer)
        assert node.list_causes() == causes, of_peer
    node.tool("ssh", "echo 'Host key verification failed.' >&2; exit 255")
    assert node.list_causes() == []
    node.tool("ssh", UNREACHABLE)
    assert node.list_causes() == ["unanswered"]
    assert [call.partition("root@")[2].split()[0] for call in node.calls("ssh")[-2:]] == [NEW, OLD]
    node.place_guest("pve1")
    assert node.list_causes() == ["orphaned"]


def test_a_receive_that_moves_while_its_peer_is_asked_goes_on(node):
    node.receive()
    node.file("moving", format_row(22, 40000, silent_s=0.1))
    node.tool("ssh", f'cp "$WORLD/root/moving" "$WORLD/root/own"; {UNREACHABLE}')
    assert node.salt["pvesr.end_stalled"]() == NOTHING


def test_a_receive_that_was_cut_just_now_is_watched_until_it_is_certain(node):
    node.receive(silent_s=4)
    node.tool("ssh", UNREACHABLE)
    assert node.list_causes() == []
    node.file("later", format_row(22, 40000, silent_s=10))
    node.tool("ss", 'cd "$WORLD/root"; cat own; cp later own')
    assert node.salt["pvesr.end_stalled"]([])["ended"]


def test_a_send_that_loses_packets_but_moves_goes_on(node):
    node.send(silent_s=0.5, retries=4)
    assert node.salt["pvesr.end_stalled"]() == NOTHING


@pytest.mark.parametrize(
    ("name", "subnet", "given_up", "is_ended"),
    [
        (NEW, "", [], True),
        (OLD, "", [], False),
        (OLD, "", ["pve2"], True),
        (OLD, "", None, True),
        (NEW, "10.66.0.0/24", [], False),
        (OLD, "10.77.0.0/24", [], True),
    ],
)
def test_a_stalled_send_ends_once_replication_has_left_its_network(node, name, subnet, given_up, is_ended):
    node.file("etc/hosts", f"{name} pve2\n")
    node.file("etc/pve/datacenter.cfg", subnet and f"migration: secure,network={subnet}\n")
    job = node.send(retries=6)
    preview = node.salt["pvesr.end_stalled"](given_up, test=True)
    assert job.poll() is None and node.salt["pvesr.end_stalled"](given_up) == preview
    assert [stall["job"] for stall in preview["ended" if is_ended else "left"]] == ["100-0"]
    assert (job.wait(10) == 7) if is_ended else (job.poll() is None)


def test_a_process_that_has_inherited_the_id_of_a_job_is_none(node):
    node.record_job(pid=node.send(retries=6).pid, ptime="1")
    assert node.salt["pvesr.end_stalled"]() == NOTHING


@pytest.mark.parametrize(("task", "kind"), [("qmigrate", "migration"), ("vzdump", "backup")])
def test_a_task_that_hangs_is_named_and_left_alone(node, task, kind):
    """A migration runs its guest's job itself; a backup's connection belongs to QEMU or the kernel."""
    worker = node.send(task, retries=6)
    if kind == "backup":
        node.file("own", format_row(40000, 8007, retries=6))
    (stall,) = node.salt["pvesr.end_stalled"]()["left"]
    assert (stall["kind"], stall["guest"], worker.poll()) == (kind, "100", None) and task in stall["task"]


def test_what_cannot_be_read_ends_nothing(node):
    job = node.send(retries=6)
    node.tool("ss", "echo 'Cannot open netlink socket' >&2; exit 1")
    with pytest.raises(CommandExecutionError, match="netlink"):
        node.salt["pvesr.end_stalled"]()
    assert job.poll() is None


def test_only_a_job_that_met_a_restart_of_pve_cluster_is_tried_again_and_only_once(node):
    for cause, failures, last_try, retried in [
        ("Host key verification failed.", 1, 5, ["100-0"]),
        ("root@10.66.0.2: Permission denied (publickey,password).", 1, 5, ["100-0"]),
        ("Host key verification failed.", 1, 0, []),
        ("Host key verification failed.", 2, 5, []),
        ("cannot receive incremental stream: dataset is busy", 1, 5, []),
    ]:
        lines = [cause, "end replication job with error: command 'ssh' failed: exit code 255"]
        log = "".join(f"2026-11-23 09:00:00 100-0: {line}\n" for line in lines)
        node.file(f"{replication_state.LOG_FOLDER}/100-0", log)
        node.record_job(fail_count=failures, last_try=last_try)
        assert node.salt["pvesr.end_stalled"]()["retried"] == retried, cause
    assert node.calls("pvesr") == ["pvesr schedule-now 100-0"] * 2
