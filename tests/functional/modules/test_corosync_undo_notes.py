"""A note that a run has released HA, or set Ceph's ``noout``, ends when somebody else has undone that."""

import json
import os
import time

import pytest
from pve_corosync.cluster import ha_undo
from pve_corosync.node import ceph, runs

from tests.support.simulator.command_scenes import open_scene
from tests.support.simulator.rebooting_cluster import RebootingCluster

HOUR_S = 3600
DISARMED = {"disarm": {"mode": "freeze", "state": "disarmed"}}


def leave_note(node, function, age_s, nodes=("pve1",)):
    entry = {"function": f"ha_manager.{function}", "nodes": list(nodes), "kwargs": {}, "text": function}
    return node.file(runs.UNDO, json.dumps({"txn": "run1", "since": time.time() - age_s, "undo": [entry]}))


def write_manager_status(node, **more):
    node.file("etc/pve/ha/manager_status", json.dumps({"timestamp": time.time()} | more))


def test_the_note_is_removed_once_the_node_sees_ha_armed(node):
    note = leave_note(node, "arm", HOUR_S)
    write_manager_status(node, **DISARMED)
    assert node.salt["corosync.facts"]()["undo"] and note.exists()
    write_manager_status(node)
    assert node.salt["corosync.facts"]()["undo"] is None and not note.exists()


def test_the_note_that_a_new_run_writes_during_the_check_stays(node, monkeypatch):
    note = leave_note(node, "arm", HOUR_S)
    write_manager_status(node)
    may_be_fulfilled = ha_undo.may_be_fulfilled

    def begin_new_run(facts):
        leave_note(node, "arm", 0)
        return may_be_fulfilled(facts)

    monkeypatch.setattr(ha_undo, "may_be_fulfilled", begin_new_run)
    node.salt["corosync.facts"]()
    assert note.exists()


def test_a_node_reports_its_facts_although_a_run_removes_the_note_during_the_check(node, monkeypatch):
    note = leave_note(node, "arm", HOUR_S)
    write_manager_status(node)
    may_be_fulfilled = ha_undo.may_be_fulfilled

    def end_run(facts):
        note.unlink()
        return may_be_fulfilled(facts)

    monkeypatch.setattr(ha_undo, "may_be_fulfilled", end_run)
    assert node.salt["corosync.facts"]()["local"]["version"] == 5


@pytest.mark.parametrize("doubt", ["the run has yet to disarm", "no quorum", "a damaged status"])
def test_the_note_stays_while_an_armed_ha_proves_nothing(node, doubt):
    note = leave_note(node, "arm", 60 if doubt == "the run has yet to disarm" else HOUR_S)
    write_manager_status(node)
    node.daemon(quorate=doubt != "no quorum")
    if doubt == "a damaged status":
        node.file("etc/pve/ha/manager_status", "{")
    assert node.salt["corosync.facts"]()["undo"] and note.exists()


@pytest.mark.parametrize(("owner", "runs_again"), [("pve1", True), ("pve1", False), ("pve2", False)])
def test_the_note_of_a_stopped_lrm_stays_only_on_the_node_where_it_is_still_stopped(node, owner, runs_again):
    note = leave_note(node, "start_lrm", HOUR_S, [owner])
    node.tool("systemctl", f'[ "$*" = "is-active --quiet pve-ha-lrm" ] && exit {0 if runs_again else 3}')
    node.salt["corosync.facts"]()
    assert note.exists() == (owner == "pve1" and not runs_again)


def leave_noout(node, flagged, age_s):
    note = node.file(ceph.UNDO, json.dumps({"noout": ["osd.0", "osd.1"]}))
    os.utime(note, (time.time() - age_s,) * 2)
    osds = [{"osd": number, "state": ["up", *["noout"] * (number in flagged)]} for number in range(3)]
    node.tool("ceph", f"echo '{json.dumps({'osds': osds})}'")


@pytest.mark.parametrize(("flagged", "noted"), [([], []), ([1, 2], ["osd.1"]), ([0, 1], ["osd.0", "osd.1"])])
def test_an_osd_whose_flag_was_removed_by_hand_leaves_the_note(node, flagged, noted):
    leave_noout(node, flagged, HOUR_S)
    assert node.salt["corosync.facts"]()["noout"] == noted


@pytest.mark.parametrize(("age_s", "questions"), [(10, 0), (HOUR_S, 1)])
def test_the_note_on_noout_stays_while_ceph_does_not_answer_which_is_rarely_asked(node, age_s, questions):
    leave_noout(node, [], age_s)
    node.tool("ceph", "exit 1")
    for _ in range(2):
        assert node.salt["corosync.facts"]()["noout"] == ["osd.0", "osd.1"]
    assert len(node.calls("ceph")) == questions


@pytest.mark.slow
def test_the_watch_leaves_ha_disarmed_months_after_a_reboot_that_took_too_long():
    """Nobody has checked the cluster since the operator armed HA, so the nodes still have their notes."""
    with open_scene("reboot", RebootingCluster(("pve1", "pve2"))) as scene:
        world, nodes = scene.world, scene.world.nodes
        nodes.boots_for = 1500
        world.type("salt-run corosync.reboot pve1 maintenance=True force=reboot-quorum")
        nodes.sleep(600)
        nodes.wake()
        assert nodes.disarmed and nodes.undo
        nodes.kept_free.clear()
        nodes.next_round = nodes.clock = nodes.clock + 90 * ha_undo.TRUSTED_S
        nodes.wake()  # HA was armed meanwhile, and is disarmed again for work on the switches
        world.sim.dead.add("vrack")
        world.settle()
        for _ in range(2):
            nodes.sleep(10)
            world.type("salt-run corosync.watch_look")
        assert world.watch_runs and nodes.disarmed
