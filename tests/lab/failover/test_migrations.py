"""A migration or a replication is cut off, or is under way while the names move.

The tests type only Proxmox VE's own commands, but they need the stand-ins for ``zfs`` and ``cstream``.
"""

import re
import shlex
import time

import pytest

from lab import seed
from lab.cluster import MASTER, wait_for
from lab.patience import patient
from tests.lab.support.phases import PUBLIC, codes, members, run
from tests.lab.support.sending import DISK, SCHEDULER, list_receivers, pause_reader, start_send
from tests.lab.support.watching import acted, brought, forgotten

pytestmark = pytest.mark.nightly

VOLUME = f"{seed.VOLUMES}/vm-300-disk-0"
MIGRATION = "lab-migration"
WAITS = "/run/lab-cstream-waits"
#: what the watch promises.
ENDED_WITHIN_S = 120


@pytest.fixture
def cluster(booted_three):
    lab = booted_three
    lab.reset()
    lab.wait_minions()
    yield lab
    for node in lab.nodes:  # the others of a failed test would outlive the reset
        if lab.machine(node).leader():
            lab.exec(node, ["systemctl", "stop", MIGRATION, SCHEDULER])
            lab.exec(node, ["rm", "-f", WAITS])
    if receivers := list_receivers(lab):
        lab.exec("pve2", ["kill", "-KILL", *receivers])


@pytest.fixture
def watched(cluster):
    with brought(cluster):
        yield cluster


def start_migration(lab, kib_per_s, megabytes=1, mode="secure"):
    """Begin to move the stopped VM 300 from pve1 to pve2; return the checksum of its disk."""
    lab.write("pve1", "/etc/pve/datacenter.cfg", f"bwlimit: migration={kib_per_s}\nmigration: {mode}\n")
    lab.write("pve1", "/etc/pve/nodes/pve1/qemu-server/300.conf", "scsi0: local-zfs:vm-300-disk-0,size=1M\n")
    lab.exec("pve1", ["dd", "if=/dev/urandom", f"of={VOLUME}", "bs=1M", f"count={megabytes}"], check=True)
    checksum = read_checksum(lab, "pve1")
    command = ["systemd-run", "--collect", f"--unit={MIGRATION}", "qm", "migrate", "300", "pve2"]
    lab.exec("pve1", command, check=True)
    wait_for(lambda: find_zfs_recv(lab), 30, what="the import to begin")
    return checksum


def find_zfs_recv(lab):
    return lab.exec("pve2", ["pgrep", "-f", "zfs recv"]).stdout.strip()


def find_task(lab):
    return next(iter(lab.call("-t", "60", "pve1", "pve_node.tasks")["pve1"]), "")


def find_session(lab):
    """Return the sshd of pve2's import. Ending it is what TCP's keepalive does after two hours."""
    (receiver,) = list_receivers(lab)
    return lab.exec("pve2", ["ps", "-o", "ppid=", receiver], check=True).stdout.strip()


def read_checksum(lab, node):
    return lab.exec(node, ["sha256sum", VOLUME]).stdout


def cut_before_first_data(lab, mode="secure"):
    """Return the checksum of the guest's disk, and the session of its import."""
    lab.write("pve1", WAITS, "")
    checksum = start_migration(lab, 10_000, mode=mode)
    session = find_session(lab)
    lab.stop_switch("vrack")
    return checksum, session


def migrate_again(lab):
    lab.exec("pve1", ["pvesh", "delete", f"/nodes/pve1/tasks/{find_task(lab)}"], check=True)
    lab.exec("pve1", ["rm", WAITS], check=True)
    lab.exec("pve1", ["qm", "migrate", "300", "pve2"], check=True)
    assert not read_checksum(lab, "pve1")


def end_connection(lab, session):
    lab.exec("pve2", ["kill", session])
    wait_for(lambda: not list_receivers(lab), 30, what="the import to end")


def fail_over(lab):
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    code, report = run(lab, "corosync.failover")
    assert code == 0, report
    return report


@pytest.mark.parametrize("mode", ["secure", pytest.param("insecure", marks=pytest.mark.weekly)])
def test_the_watch_saves_the_disk_of_a_repeated_migration(watched, mode):
    forgotten(watched, home="ask")
    checksum, session = cut_before_first_data(watched, mode)
    acted(watched, "failover")
    assert list_receivers(watched), "its task still lives"
    migrate_again(watched)
    wait_for(lambda: not list_receivers(watched), ENDED_WITHIN_S, every=2, what="the watch to end the import")
    end_connection(watched, session)
    assert read_checksum(watched, "pve2") == checksum and not find_zfs_recv(watched)


@pytest.mark.parametrize("is_typed", [True, pytest.param(False, marks=pytest.mark.weekly)])
def test_without_a_watch_only_the_command_of_status_saves_that_disk(cluster, is_typed):
    checksum, session = cut_before_first_data(cluster)
    fail_over(cluster)
    migrate_again(cluster)
    code, report = run(cluster, "corosync.status")
    assert code == 1 and "import-orphaned" in codes(report, "warning")
    if is_typed:
        cluster.exec(MASTER, shlex.split(report["verdict"]["command"]), timeout=200, check=True)
    end_connection(cluster, session)
    assert read_checksum(cluster, "pve2") == (checksum if is_typed else "")


def test_the_watch_saves_the_writes_of_a_guest_that_was_recovered_onto_its_replica(watched):
    forgotten(watched, home="ask", hold=30)
    start_send(watched)
    session = find_session(watched)
    pause_reader(watched)
    time.sleep(2)  # a packet in flight would be repeated, and end the connection early
    watched.cut("vrack", "pve1")
    watched.crash("pve1")
    time.sleep(patient(30))
    run(watched, "corosync.watch_look")
    assert list_receivers(watched), "the source cannot be asked, and still has the guest"
    paths = [seed.GUEST[0].format(node=node) for node in ("pve1", "pve2")]
    watched.exec("pve2", ["mv", *paths], check=True)  # as HA does
    watched.write("pve2", DISK, "new orders")
    wait_for(lambda: not list_receivers(watched), ENDED_WITHIN_S, every=2, what="the watch to end the import")
    end_connection(watched, session)
    assert watched.read("pve2", DISK) == "new orders"


def test_a_cut_migration_whose_source_waits_for_its_target_is_reported_and_can_be_stopped(cluster):
    start_migration(cluster, 2000, megabytes=40)
    receiver = find_zfs_recv(cluster)
    cluster.exec("pve2", ["kill", "-STOP", receiver], check=True)  # as for a slow disk
    time.sleep(15)
    assert cluster.call("-t", "60", "pve*", "pvesr.stalled") == {node: [] for node in cluster.nodes}
    cluster.stop_switch("vrack")
    cluster.exec("pve2", ["kill", "-CONT", receiver], check=True)
    fail_over(cluster)
    (hanging,) = [
        item for item in run(cluster, "corosync.status")[1]["findings"] if item["code"] == "task-hangs"
    ]
    assert hanging["data"]["can_stop"] and list_receivers(cluster)
    stop, end_import = re.findall(r"(?:pvesh|salt-call) [^;]+", hanging["remedy"])
    cluster.exec("pve1", shlex.split(stop), check=True)
    assert not find_task(cluster) and "import-orphaned" in codes(
        run(cluster, "corosync.status")[1], "warning"
    )
    cluster.exec("pve2", shlex.split(end_import), timeout=200, check=True)
    assert not list_receivers(cluster)


@pytest.mark.core
def test_a_planned_move_names_a_slow_migration_which_then_ends_well(cluster):
    cluster.write("pve1", WAITS, "")
    checksum = start_migration(cluster, 100)
    code, report = run(cluster, "corosync.failover")
    assert code == 0 and members(cluster, "pve2")["pve1"] == PUBLIC["pve1"]
    named = [item["data"] for item in report["findings"] if item["code"] == "migration-on-old-network"]
    assert named == [{"node": "pve1", "guest": "300", "task": find_task(cluster), "networks": ["vrack"]}]
    cluster.exec("pve1", ["rm", WAITS], check=True)
    wait_for(lambda: not find_task(cluster), 120, every=2, what="the migration to end")
    assert read_checksum(cluster, "pve2") == checksum
    assert "guest-locked" not in codes(run(cluster, "corosync.status")[1], None)


def boot_guests(lab, vmids):
    """Have pve1 start guests as after a boot: the task waits for quorum. Each takes a second."""
    for vmid in vmids:
        lab.write("pve1", f"/etc/pve/nodes/pve1/qemu-server/{vmid}.conf", "onboot: 1\nstartup: up=1\n")
    lab.stop_switch("vrack")
    wait_for(lambda: not any(map(lab.quorate, lab.nodes)), 40, what="the nodes to lose quorum")
    command = ["pvesh", "create", "/nodes/localhost/startall"]
    lab.exec("pve1", ["systemd-run", "--collect", f"--unit={MIGRATION}", *command], check=True)


def list_stopped(lab, vmids):
    guests = lab.call("-t", "60", "pve1", "pve_guests.list")["pve1"]
    return [vmid for vmid in vmids if not guests[vmid]["runs"]]


def test_every_guest_starts_although_the_names_move_right_after_quorum_returns(cluster):
    vmids = [str(vmid) for vmid in range(400, 430)]
    boot_guests(cluster, vmids)
    assert "guests-not-started" not in codes(fail_over(cluster), None)
    wait_for(lambda: not find_task(cluster), 120, every=2, what="the task to end")
    assert not list_stopped(cluster, vmids)


def test_the_checklist_names_the_guests_whose_start_was_cut_short(cluster):
    vmids = [str(vmid) for vmid in range(400, 430)]
    boot_guests(cluster, vmids)
    cluster.heal()
    wait_for(lambda: cluster.exec("pve1", ["ls", "/run/qemu-server/400.pid"]).returncode == 0, 60)
    cluster.exec(
        "pve1", ["sh", "-c", "systemctl stop pve-cluster; sleep 2; systemctl start pve-cluster"], check=True
    )
    wait_for(lambda: cluster.healthy("pve1"), 60, what="/etc/pve to return")
    findings = run(cluster, "corosync.verify")[1]["findings"]
    (named,) = [item["data"]["guests"] for item in findings if item["code"] == "guests-not-started"]
    assert named == list_stopped(cluster, vmids) != []
