"""Finding and ending transfers on one node. The processes are real; ``ss`` prints what a test gives it."""

import contextlib
import json
import os
import signal
from unittest import mock

import pytest
from pve_corosync.node import (
    files,
    last_pillar,
    partial_volumes,
    processes,
    stalled_transfers,
    transfers,
)
from pve_corosync.node.stalled_transfers import ImportScan
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._pve_world import until
from tests.support.fakes.fake_proc import add_process
from tests.support.fakes.transfer_node import (
    AGE,
    CONTAINER,
    HOST,
    LOGIN,
    NEW,
    NOTHING,
    OLD,
    SNAPSHOT,
    UNREACHABLE,
    TransferNode,
    describe_task,
    format_row,
)
from tests.support.simulator import simulated_cluster

pytestmark = pytest.mark.slow

MIGRATION = "zfs - -with-snapshots 0 -snapshot __migration__ -delete-snapshot __migration__ -allow-rename 1"
TO_DIRECTORY = "raw+size - -with-snapshots 0 -allow-rename 1"


@pytest.fixture
def node(tmp_path, monkeypatch):
    with contextlib.closing(TransferNode(tmp_path, monkeypatch)) as world:
        yield world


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


def test_an_idle_receive_is_judged_by_its_other_end(node):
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


def test_a_send_goes_on_while_one_of_its_connections_moves(node):
    job = node.send(retries=6)
    stream = format_row(40001, 60000, silent_s=0.1, inode=os.stat(f"/proc/{job.pid}/fd/0").st_ino)
    node.file("own", (node.root / "own").read_text() + stream)
    assert node.salt["pvesr.end_stalled"]() == NOTHING and job.poll() is None


def test_a_job_that_outlives_its_ssh_is_not_reported_as_ended(node, monkeypatch):
    monkeypatch.setattr(transfers, "END_TIMEOUT", 0.1)
    node.send(retries=6).send_signal(signal.SIGSTOP)
    with pytest.raises(CommandExecutionError, match="100-0"):
        node.salt["pvesr.end_stalled"]()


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
    node.place_guest("pve1")
    job = node.send(retries=6)
    preview = node.salt["pvesr.end_stalled"](given_up, test=True)
    assert job.poll() is None and node.salt["pvesr.end_stalled"](given_up) == preview
    assert [stall["job"] for stall in preview["ended" if is_ended else "left"]] == ["100-0"]
    assert (job.wait(10) == 7) if is_ended else (job.poll() is None)


def test_a_process_with_the_reused_id_of_a_job_is_not_taken_for_it(node):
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


def test_no_transfer_is_ended_if_its_state_cannot_be_read(node):
    job = node.send(retries=6)
    node.tool("ss", "echo 'Cannot open netlink socket' >&2; exit 1")
    with pytest.raises(CommandExecutionError, match="netlink"):
        node.salt["pvesr.end_stalled"]()
    assert job.poll() is None


# ---- imports that have lost their sender


@pytest.mark.parametrize("source", ["-", "tcp://10.66.0.0/24"])
@pytest.mark.parametrize(
    ("of_source", "is_ended"),
    [
        pytest.param([], True, id="the task was stopped"),
        pytest.param(
            [(AGE, f"ssh pvesm import tank:vm-100-disk-0 {MIGRATION}", HOST)], True, id="its ssh is left"
        ),
        pytest.param([describe_task(age=60)], True, id="a repeat runs"),
        pytest.param([describe_task(guest=101)], True, id="another guest migrates"),
        pytest.param([describe_task(space=CONTAINER)], True, id="a container has the title"),
        pytest.param([describe_task()], False, id="the task lives"),
        pytest.param([describe_task(kind="imgcopy", guest="")], False, id="the API copies a volume"),
        pytest.param([describe_task(60, kind="imgcopy", guest="")], True, id="a later copy runs"),
    ],
)
def test_a_migrations_import_is_ended_once_its_task_is_gone(node, source, of_source, is_ended):
    receiver = node.start_import(MIGRATION.replace(" - ", f" {source} "))[0]
    node.file("of-peer", format_row(40000, 22, retries=6))
    node.run_on_peer(*of_source)
    assert node.list_causes() == ["orphaned"] * is_ended
    assert node.end_orphans() == ["tank:vm-100-disk-0"] * is_ended
    assert (receiver.wait(10) == -signal.SIGKILL) if is_ended else (receiver.poll() is None)
    assert not (node.root / "rolled-back").exists()


def test_only_end_stalled_ends_a_migrations_import_by_hand(node):
    receiver = node.start_import(MIGRATION)[0]
    node.file("of-peer", format_row(40000, 22, retries=6))
    node.run_on_peer(describe_task())
    assert node.salt["pvesr.end_stalled"]() == NOTHING
    node.run_on_peer()
    assert node.salt["pvesr.end_receives"](100) == {"ended": []} and receiver.poll() is None
    assert node.salt["pvesr.end_stalled"]([])["ended"] and receiver.wait(10) == -signal.SIGKILL


@pytest.mark.parametrize(
    ("words", "login"),
    [
        pytest.param(MIGRATION.replace(" - ", " unix:///run/pve/100.storage "), LOGIN, id="remote migration"),
        pytest.param(MIGRATION.replace(" - ", " /root/disk.zfs "), LOGIN, id="from a file"),
        pytest.param("zfs - -with-snapshots 1", LOGIN, id="other words"),
        pytest.param(MIGRATION, {"SSH_CONNECTION": ""}, id="on the console"),
        pytest.param(MIGRATION, LOGIN | {"SSH_TTY": "/dev/pts/0"}, id="in a terminal"),
        pytest.param(f"zfs - -with-snapshots 1 -snapshot {SNAPSHOT}", {"SSH_CONNECTION": ""}, id="a replica"),
    ],
)
def test_any_other_import_is_left_alone(node, words, login):
    receiver = node.start_import(words, login=login)[0]
    node.place_guest("pve1")
    node.run_on_peer()
    node.file("of-peer", format_row(22, 41000))
    assert node.end_orphans() == [] and node.salt["pvesr.end_stalled"]() == NOTHING
    assert receiver.poll() is None


@pytest.mark.parametrize("is_member", [True, False])
def test_an_import_from_an_unlisted_address_is_ended_only_if_a_member_has_that(node, is_member):
    address = "10.99.0.2"
    node.start_import(MIGRATION, login=LOGIN | {"SSH_CONNECTION": f"{address} 40000 10.99.0.1 22"})
    node.file("own", format_row(22, 40000).replace(OLD, address))
    own = [{"local": address if is_member else OLD, "prefixlen": 24}]
    node.file("addresses", json.dumps([{"ifname": "eth2", "flags": ["UP"], "addr_info": own}]))
    node.run_on_peer()
    assert bool(node.end_orphans()) == is_member


def start_import_beside_pillar(node, listed):
    """Start an import from 10.99.0.2, which the pillar gives to the node ``listed``. pve3 is idle."""
    pillar = simulated_cluster.pillar(["pve1", "pve2", "pve3"])
    pillar["nodes"][listed]["addresses"]["bulk"] = "10.99.0.2"
    node.file(last_pillar.PATH.lstrip("/"), json.dumps({"format": 1, "since": 1, "pillar": pillar}))
    nodes = {f"pve{number}": {"id": number, "online": 1, "ip": f"10.66.0.{number}"} for number in (1, 2, 3)}
    node.file("etc/pve/.members", json.dumps({"nodename": "pve1", "version": 1, "nodelist": nodes}))
    login = LOGIN | {"SSH_CONNECTION": "10.99.0.2 40000 10.99.0.1 22"}
    receiver = node.start_import(MIGRATION, silent_s=12, login=login)[0]
    node.file("own", format_row(22, 40000, 12).replace(OLD, "10.99.0.2"))
    node.file("of-peer", format_row(40000, 22, 12))
    node.file("idle", f"      1 {HOST}  900000 /sbin/init\n")
    for name, address in (("addresses", "10.99.0.2"), ("other", "10.99.0.3")):
        own = [{"local": address, "prefixlen": 24}]
        node.file(name, json.dumps([{"ifname": "eth2", "flags": ["UP"], "addr_info": own}]))
    answers = '*Alias=pve3*" ps "*) cat idle ;; *Alias=pve3*" ip "*) cat other ;; '
    answers += '*" ps "*) cat processes ;; *" ip "*) cat addresses ;; *) cat of-peer ;;'
    node.tool("ssh", f'cd "$WORLD/root"; case "$*" in {answers} esac')
    return receiver


def test_the_source_of_an_import_is_the_node_that_has_the_address_whatever_the_pillar_says(node):
    receiver = start_import_beside_pillar(node, "pve3")
    node.run_on_peer(describe_task())
    assert node.end_orphans() == [] and receiver.poll() is None
    node.run_on_peer()
    assert node.end_orphans()


def test_the_pillar_names_a_source_that_is_offline(node):
    start_import_beside_pillar(node, "pve2")
    node.tool("ssh", UNREACHABLE)
    assert node.end_orphans() == []
    node.place_guest("pve1")
    assert node.end_orphans()


@pytest.mark.parametrize("start", [TransferNode.receive, lambda node: node.start_import(MIGRATION)])
def test_a_source_that_cannot_be_asked_proves_nothing_while_it_has_the_guest(node, start):
    start(node)
    for answer in ("echo 'Host key verification failed.' >&2; exit 255", "exit 0", UNREACHABLE):
        node.tool("ssh", answer)
        assert node.end_orphans() == [], answer
    node.place_guest("pve1")
    assert node.end_orphans()


def test_a_replications_import_is_left_to_a_paused_sender_and_not_to_its_next_attempt(node):
    node.receive()
    node.file("of-peer", format_row(40000, 22))
    node.run_on_peer((AGE, f"ssh -- pvesm import tank:vm-100-disk-0 zfs - -snapshot {SNAPSHOT}", HOST))
    assert node.end_orphans() == []
    node.run_on_peer(
        (9, "ssh -- pvesm import tank:vm-100-disk-0 zfs - -snapshot __replicate_100-0_9__", HOST)
    )
    assert node.end_orphans()


def test_an_idle_import_under_a_guest_of_this_node_is_ended_although_its_sender_lives(node):
    receiver = node.receive()[0]
    node.file("of-peer", format_row(40000, 22))
    node.run_on_peer((AGE, f"ssh -- pvesm import tank:vm-100-disk-0 zfs - -snapshot {SNAPSHOT}", HOST))
    node.place_guest("pve1")
    assert node.salt["pvesr.end_stalled"]([])["ended"] and receiver.wait(10) == -signal.SIGKILL


def test_an_import_that_moves_is_ended_only_under_a_guest_of_this_node(node):
    node.receive(silent_s=0.1)
    node.run_on_peer()
    assert node.end_orphans() == [] and not node.calls("ssh")
    node.place_guest("pve1")
    assert node.end_orphans()


def test_a_slow_script_with_the_words_of_a_migration_is_left_alone(node):
    node.start_import(TO_DIRECTORY)
    node.run_on_peer()
    node.file("of-peer", format_row(40000, 22))
    assert node.end_orphans() == []
    node.file("of-peer", format_row(22, 41000))
    assert node.end_orphans()


@pytest.mark.parametrize("is_replaced_first", [False, True])
def test_half_a_volume_is_named_until_another_takes_its_name(node, is_replaced_first):
    disk = node.root / "vm-100-disk-1.raw"  # the name on its command line was taken
    node.tool("pvesm", f"sleep 90 | dd of={disk} & echo $!; wait")
    node.file("own", format_row(22, 40000))
    node.start(
        ["pvesm", "import", "local:100/vm-100-disk-0.raw", *TO_DIRECTORY.split()], env=os.environ | LOGIN
    )
    node.run_on_peer()
    node.file("of-peer", format_row(22, 41000))
    assert until(disk.exists)

    def replace_disk():
        node.file("new", "the guest's only disk").replace(disk)

    if is_replaced_first:
        replace_disk()
    assert node.end_orphans() and disk.exists()
    with mock.patch.object(files, "root", lambda: str(node.root)):
        assert partial_volumes.list_volumes() == (
            [] if is_replaced_first else ["local:100/vm-100-disk-1.raw"]
        )
        replace_disk()
        assert partial_volumes.list_volumes() == []


def test_the_beacons_search_reads_other_processes_twice_and_finds_a_later_import(node, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(node.root))
    add_process(node.root, 1, ["/sbin/init"])
    scan = ImportScan()
    with mock.patch.object(processes, "find_process", wraps=processes.find_process) as find:
        assert [scan.has_silent_import() for _ in range(4)] == [False] * 4
    assert find.call_count == 2 and not node.calls()
    node.receive(silent_s=1)
    assert [scan.has_silent_import() for _ in range(3)] == [False] * 3
    node.file("own", format_row(22, 40000))
    assert scan.has_silent_import() and not node.calls("ssh")


# ---- migrations


def test_an_idle_migration_is_judged_by_its_other_end(node):
    node.send("qmigrate")
    for of_peer, causes in [
        (format_row(22, 40000), []),  # it waits for a slow disk
        (format_row(22, 40000, retries=6), ["unanswered"]),
        (format_row(22, 41000), ["orphaned"]),
    ]:
        node.file("of-peer", of_peer)
        assert node.list_causes() == causes, of_peer


@pytest.mark.parametrize(
    ("log", "owner", "can_stop"),
    [
        ("migration active, transferred 1.0 GiB of 4.0 GiB VM-state", "pve1", True),
        ("migration status: completed", "pve1", False),
        ("start final cleanup", "pve1", False),
        ("copying local disk images", "pve2", False),
        (None, "pve1", False),
    ],
)
def test_a_hanging_migration_can_be_stopped_while_its_source_has_the_guest(node, log, owner, can_stop):
    worker = node.send("qmigrate", retries=6)
    node.place_guest(owner)
    if log:
        node.file(f"var/log/pve/tasks/B/UPID:pve1:{worker.pid:08X}:0A:0B:qmigrate:100:root@pam:", log)
    (stall,) = node.salt["pvesr.stalled"]()
    assert stall["can_stop"] is can_stop


def test_a_running_migration_is_listed_with_its_address_unless_it_hangs(node):
    worker = node.send("qmigrate", silent_s=0)
    migration = {"guest": "100", "task": f"UPID:pve1:{worker.pid:08X}:0A:0B:qmigrate:100:root@pam:"}
    assert node.salt["pvesr.end_stalled"]() == NOTHING | {"migrations": [migration | {"addresses": [OLD]}]}
    node.file("own", "")  # between two connections
    assert node.salt["pvesr.end_stalled"]() == NOTHING | {"migrations": [migration | {"addresses": []}]}


def test_a_hanging_migration_is_listed_only_once(node):
    node.send("qmigrate", retries=6)
    answer = node.salt["pvesr.end_stalled"]()
    assert [stall["kind"] for stall in answer["left"]] == ["migration"] and "migrations" not in answer


def test_an_orphan_is_counted_for_the_metrics_and_not_ended(node, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(node.root))
    assert stalled_transfers.count_orphans() == 0
    receiver = node.start_import(MIGRATION)[0]
    node.run_on_peer()
    assert stalled_transfers.count_orphans() == 1 and receiver.poll() is None
    node.tool("ss", "exit 1")
    assert stalled_transfers.count_orphans() is None
