"""An outage freezes a VM in the last second of its migration: status and the watch's mail say so."""

import pytest
from pve_corosync import render

from tests.support.incidents.world import open_plain_world
from tests.support.simulator.mailbox import check_after, take_mail
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

ASK = "pve_guests.interrupted"
FROZEN = {"node": "pve1", "guest": "100", "may_be_frozen": True}


def start_last_second(world):
    task = world.nodes.start_task("pve1", "qmigrate", seconds=0)
    task.freezes = True
    return task


def set_down(world, *networks):
    world.sim.dead = {*networks}
    world.settle()


def list_locks(report):
    return [item for item in report["findings"] if item["code"] == "guest-locked"]


@pytest.fixture
def world():
    """Two nodes after a failover from an outage that has frozen VM 100 on pve1. The network is still down."""
    with open_plain_world() as world:
        start_last_second(world)
        set_down(world, "vrack")
        report = world.run("corosync.failover")
        assert report["retcode"] == 0 and [item["data"] for item in list_locks(report)] == [FROZEN]
        yield world


@pytest.mark.parametrize("down", [["vrack"], []], ids=["network down", "repaired"])
def test_status_names_the_frozen_vm_with_its_repair(world, down):
    set_down(world, *down)
    report = world.run("corosync.status")
    (item,) = list_locks(report)
    assert item["data"] == FROZEN
    screen = " ".join(render.format_report(report, 500))
    for command in ("qm stop 100 --skiplock --migratedfrom pve1", "qm unlock 100", "qm resume 100"):
        assert command in screen


def test_status_on_the_console_names_it_too(world):
    (report,) = world.type("salt pve1.site.example corosync.status")
    assert [item["data"] for item in list_locks(report)] == [FROZEN]


@pytest.mark.parametrize("more", [{"running": []}, {}], ids=["off", "a node of 0.15.0"])
def test_a_vm_that_is_not_known_to_run_is_only_called_locked(world, more):
    world.nodes.returns[ASK, "pve1"] = {"locked": {"100": "qm"}, "unstarted": []} | more
    (item,) = list_locks(world.run("corosync.status"))
    assert item["data"] == FROZEN | {"may_be_frozen": False} and "qm unlock 100" in item["remedy"]


def test_a_lock_is_no_news_while_another_node_migrates_the_guest(world):
    world.nodes.start_task("pve2", "qmigrate")
    assert not list_locks(world.run("corosync.status"))


@pytest.mark.parametrize("answer", ["ERROR: /etc/pve does not answer", {"locked": ["100"]}, ...])
def test_a_node_without_a_usable_answer_hides_no_other_lock(world, answer):
    verdict = world.run("corosync.status")["verdict"]
    world.nodes.returns[ASK, "pve2"] = answer
    report = world.run("corosync.status")
    assert len(list_locks(report)) == 1 and report["verdict"]["command"] == verdict["command"]


def test_no_node_is_asked_for_its_guests_without_quorum(world):
    set_down(world, "vrack", "public")
    world.called.clear()
    assert world.run("corosync.status")["verdict"]["kind"] == "no-quorum" and ASK not in world.called


def test_a_node_that_cannot_write_is_not_asked(world):
    world.sim.daemons["pve2"].mounted = False
    world.nodes.returns[ASK, "pve2"] = {"locked": {"101": "qm"}, "unstarted": []}
    assert [item["data"] for item in list_locks(world.run("corosync.status"))] == [FROZEN]


def test_the_mail_and_the_event_of_the_watch_have_the_repair():
    with open_watched_cluster("guide/2") as line:
        start_last_second(line.world)
        line.cut_network("private")
        check_after(line, 0, 30, 30, 300)
        (ended,) = [data for tag, data in line.world.events if tag.endswith("/watch/ended")]
        (item,) = list_locks(ended)
        body = take_mail(line, is_on_move=True).get_content()
        assert item["data"] == FROZEN and item["text"] in body and item["remedy"] in body


def test_the_mail_omits_a_lock_that_was_removed_between_two_tries():
    with open_watched_cluster("guide/2") as line:
        nodes = line.world.nodes
        task = start_last_second(line.world)
        line.cut_network("private")
        nodes.returns["corosync.refresh_services", "pve1"] = "disk full"
        first = line.check()
        assert first["retcode"] == 1 and list_locks(first)
        del nodes.returns["corosync.refresh_services", "pve1"]
        task.freezes = False
        check_after(line, 30, 30, 300)
        assert "qm resume" not in take_mail(line, is_on_move=True).get_content()
