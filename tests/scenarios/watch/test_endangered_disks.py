"""Status, the watch and a reboot on a disk that only the operator can save, on simulated nodes."""

import shlex

import pytest

from tests.support.incidents.world import open_plain_world
from tests.support.simulator.importer import VOLUME, Importer

pytestmark = pytest.mark.slow

SNAPSHOT = "tank/data/vm-100-disk-0@__replicate_100-0_1798673912__"
MOVED = {"drive": "scsi0", "volume": VOLUME, "path": "/mnt/bulk/images/100/vm-100-disk-0.raw"}
GUARD = "pvesr.guard_replicas"
CONSOLE_STATUS = "salt-call --local corosync.status"


@pytest.fixture
def world():
    with open_plain_world() as world:
        world.pillar["watch"] = {"failover": "degraded"}
        yield world


def select(report, code):
    (item,) = [item for item in report["findings"] if item["code"] == code]
    return item


def watch(world, checks=3):
    """Return the texts of the mails after some checks, each of which repeats its event."""
    for _ in range(checks):
        world.run("corosync.watch_look")
        world.nodes.sleep(400)
    return [message.get_content() for _node, message in world.nodes.mails]


def fail_move(world, answer):
    facts = world.sim.facts
    world.sim.facts = lambda name, group: facts(name, group) | {"failed_moves": ["100"] * (name == "pve1")}
    world.nodes.pve_guests_moved_disks = lambda name: answer


def cut_mirror(world, snapshot):
    node = Importer(world)
    node.leave_qemu("pve1")
    node.stall = node.stall | {"half_written": {VOLUME: snapshot}}
    return node


def test_a_half_written_replica_is_mailed_once_and_rolled_back_before_its_qemu_is_ended(world):
    node = cut_mirror(world, SNAPSHOT)
    report = world.run("corosync.status")
    command = report["verdict"]["command"]
    assert report["retcode"] == 1 and select(report, "disk-half-written")["command"] == command
    assert shlex.split(command) == ["salt", "pve1.site.example", "pvesr.end_stalled", "roll_back=100"]
    assert [command in body for body in watch(world)] == [True] and node.imports
    assert world.run("corosync.verify")["retcode"] == 1

    world.type(command)

    assert world.run("corosync.status")["retcode"] == 0


def test_a_watch_that_is_not_armed_still_keeps_a_half_written_disk_from_being_replicated(world):
    world.pillar["watch"] = {}
    node = cut_mirror(world, SNAPSHOT)
    watch(world, 1)
    assert GUARD in world.called and node.imports


def report_on_pve1(world, **more):
    facts = world.sim.facts
    world.sim.facts = lambda name, group: facts(name, group) | (more if name == "pve1" else {})
    return more


def test_jobs_that_stay_disabled_after_their_qemu_has_gone_fail_status_and_are_mailed_once(world):
    facts = report_on_pve1(world, abandoned_jobs={"100": ["100-0"]})
    report = world.run("corosync.status")
    assert report["retcode"] == 1 and "pvesr enable 100-0" in select(report, "disk-half-written")["remedy"]
    assert ["pvesr enable 100-0" in body for body in watch(world)] == [True]
    facts.clear()
    assert world.run("corosync.status")["retcode"] == 0


def test_status_names_the_replica_of_a_failed_migration_and_the_watch_has_it_renewed(world):
    report_on_pve1(world, spoiled_replicas=["100"])
    world.nodes.pvesr_guard_replicas = lambda name: None
    report = world.run("corosync.status")
    assert report["retcode"] == 0 and select(report, "volume-partial")["data"]["guest"] == "100"
    assert not watch(world, 1) and GUARD in world.called


def test_a_half_written_disk_without_a_snapshot_gets_no_command(world):
    node = cut_mirror(world, "")
    for report in (world.run("corosync.status"), world.type(CONSOLE_STATUS, ["pve1"])[0]):
        assert report["retcode"] == 1 and not report["verdict"]["command"]
        assert select(report, "disk-half-written")["text"] == report["verdict"]["text"]
    assert len(watch(world)) == 1
    assert select(world.run("corosync.failover"), "disk-half-written") and node.imports


def test_a_vm_on_the_wrong_volume_fails_status_and_is_mailed_once(world):
    answer = {"100": {"disks": [MOVED], "error": ""}}
    fail_move(world, answer)
    for report in (world.type(CONSOLE_STATUS, ["pve1"])[0], world.run("corosync.status")):
        command = report["verdict"]["command"]
        assert report["retcode"] == 1 and select(report, "disk-move-failed")["command"] == command
        assert f"touch {MOVED['path']} && qm disk move 100 scsi0 STORAGE" in command
    assert world.run("corosync.verify")["retcode"] == 1
    assert [command in body for body in watch(world)] == [True]

    answer["100"]["disks"] = []

    assert world.run("corosync.status")["retcode"] == 0
    assert len(watch(world)) == 1 and world.run("corosync.watch_look")["result"] == "watch-healthy"


def test_the_wrong_volume_is_named_in_an_outage_but_after_the_failover(world):
    fail_move(world, {"100": {"disks": [MOVED], "error": ""}})
    world.sim.dead.add("vrack")
    world.settle()
    verdict = world.run("corosync.status")["verdict"]
    assert "corosync.failover" in verdict["command"] and "qm disk move" in str(verdict["also"])


@pytest.mark.parametrize("force", [[], ["reboot-guests", "reboot-unread", "reboot-quorum"]])
def test_no_force_reboots_a_node_whose_vm_is_on_the_wrong_volume(world, force):
    fail_move(world, {"100": {"disks": [MOVED], "error": ""}})
    report = world.run("corosync.reboot", "pve1", force=force)
    assert report["result"] == "refused" and select(report, "disk-move-failed")["severity"] == "error"


@pytest.mark.parametrize("answer", ["ERROR: it hangs", {"100": {"disks": [], "error": "it hangs"}}])
def test_a_failed_move_that_cannot_be_checked_is_not_called_healthy(world, answer):
    fail_move(world, answer)
    report = world.run("corosync.status")
    assert report["retcode"] == 1 and select(report, "disk-move-failed")["data"]["error"]
    assert select(world.run("corosync.ready", "pve1"), "reboot-unread") and not watch(world)


def test_a_cluster_without_a_failed_move_costs_no_call(world):
    world.run("corosync.status")
    watch(world, 1)
    assert "pve_guests.moved_disks" not in world.called
