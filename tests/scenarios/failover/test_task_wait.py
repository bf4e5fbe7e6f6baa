"""A move of the node names beside a migration, or while a node starts its guests, on simulated nodes."""

import math
from unittest import mock

import pytest
from pve_corosync.api.settings import SETTINGS
from pve_corosync.messages import format_message
from pve_corosync.node import awaited_tasks, files
from pve_corosync.render.progress_screen import ProgressScreen

from tests.support.incidents.world import open_plain_world

pytestmark = pytest.mark.slow

LIMIT_S = SETTINGS["task_timeout"]
UPIDS = {
    "migration": "UPID:pve2:00001267:0A:6B000000:qmigrate:100:root@pam:",
    "startall": "UPID:pve2:00001267:0A:6B000000:startall::root@pam:",
}


class BusyNode:
    """pve2 with one task. It records when its names change, and when it restarts pve-cluster."""

    def __init__(self, world, monkeypatch):
        self.world = world
        self.kind = ""
        self.begins = self.ends = 0.0
        self.has_disturbed_task = False
        self.names = self._read_names()
        facts = world.sim.facts
        world.sim.facts = lambda name, group: facts(name, group) | self._report_facts(name)
        world.nodes.pve_node_awaited_tasks = self._list_tasks
        world.on_change = world.nodes.on_restart = self._note_change
        monkeypatch.setattr(
            awaited_tasks, "list_awaited_tasks", lambda kinds: self._list_tasks(files.host(), kinds)
        )

    def start(self, kind, seconds=90):
        self.kind, self.begins = kind, self.world.nodes.clock
        self.ends = self.begins + seconds

    @property
    def is_running(self):
        return self.begins <= self.world.nodes.clock < self.ends

    @property
    def has_moved(self):
        daemon = self.world.sim.daemons["pve2"]
        return self.world.sim.nets[daemon.published] == "public"

    def _read_names(self):
        daemon = self.world.sim.daemons["pve2"]
        return dict(daemon.hosts), daemon.published

    def _note_change(self):
        names = self._read_names()
        self.has_disturbed_task |= names != self.names and self.is_running
        self.names = names

    def _report_facts(self, name):
        if name != "pve2" or not self.is_running:
            return {}
        row = {
            "kind": "migration",
            "pid": 4711,
            "guest": "100",
            "job": "",
            "volume": "",
            "task": UPIDS["migration"],
        }
        return {"transfers": [row]} if self.kind == "migration" else {"is_starting_guests": True}

    def _list_tasks(self, name, kinds):
        is_listed = name == "pve2" and self.is_running and self.kind in kinds
        return [{"kind": self.kind, "guest": "100", "task": UPIDS[self.kind]}] if is_listed else []


@pytest.fixture
def node(monkeypatch):
    with open_plain_world() as world:
        yield BusyNode(world, monkeypatch)


def cut(world):
    world.sim.dead.add("vrack")
    world.settle()


def find_overdue(report):
    (item,) = [item for item in report["findings"] if item["code"] == "tasks-running"]
    return item


@pytest.mark.parametrize("kind", UPIDS)
def test_a_planned_move_waits_before_it_changes_the_node(node, kind):
    node.start(kind)
    report = node.world.run("corosync.failover")
    assert report["retcode"] == 0 and node.has_moved and not node.has_disturbed_task


def test_the_screen_of_a_failover_says_what_it_waits_for(node, monkeypatch):
    lines = []
    monkeypatch.setattr(ProgressScreen, "_show_line", lambda screen, text: lines.append(text))
    monkeypatch.setattr(ProgressScreen, "show_if_slow", lambda screen, text: None)
    node.start("startall")
    node.world.run("corosync.failover")
    assert format_message("await-tasks", what=[format_message("awaited/startall", node="pve2")]) in lines


def test_the_wait_is_a_row_of_the_report(node):
    node.world.run("corosync.apply", "degraded")
    node.start("migration")
    text = format_message("await-tasks", what=[format_message("awaited/migration", node="pve2", guest="100")])
    rows = node.world.run("corosync.move_primary", "degraded")["done"]
    assert [row["seconds"] > 60 for row in rows if row["text"] == text] == [True]


def test_a_migration_that_begins_during_the_move_holds_up_the_restart(node):
    def start_after_names():
        note_change()
        if not node.kind and node.world.sim.daemons["pve2"].hosts != hosts:
            node.start("migration")

    hosts, note_change = dict(node.world.sim.daemons["pve2"].hosts), node.world.on_change
    node.world.on_change = start_after_names
    assert node.world.run("corosync.failover")["retcode"] == 0
    assert node.kind and node.has_moved and not node.has_disturbed_task


def test_a_planned_move_stops_at_its_limit_and_names_the_task(node):
    node.start("migration", math.inf)
    report = node.world.run("corosync.failover")
    assert report["retcode"] == 1 and find_overdue(report)["data"]["tasks"] == [UPIDS["migration"]]
    assert not node.has_disturbed_task and LIMIT_S <= node.world.nodes.clock - node.begins < 2 * LIMIT_S
    assert node.world.run("corosync.failover", force="tasks-running")["retcode"] == 0 and node.has_moved


def test_the_failback_of_the_watch_waits(node):
    world = node.world
    world.pillar["watch"] = {"failover": "degraded", "home": "auto", "healthy_for": 60}
    cut(world)
    world.run("corosync.watch_look")
    assert node.has_moved
    world.sim.dead.clear()
    world.settle()
    node.start("migration", 250)
    while node.has_moved and world.nodes.clock < node.ends + LIMIT_S:
        world.nodes.sleep(20)
        world.run("corosync.watch_look")
    assert not node.has_moved and not node.has_disturbed_task and "pve_node.awaited_tasks" in world.called


@pytest.mark.parametrize("seconds", [90, math.inf])
def test_highstate_waits_for_a_migration_and_fails_at_its_limit(node, seconds):
    node.world.run("corosync.apply", "degraded")
    node.start("migration", seconds)
    state = node.world.highstate("pve2")["pve_node.primary"]
    assert not node.has_disturbed_task and "100" in state["comment"]
    assert state["result"] == node.has_moved == (seconds < LIMIT_S)


def test_highstate_moves_no_name_to_a_layout_that_was_left_while_it_waited(node, monkeypatch):
    world, list_tasks = node.world, awaited_tasks.list_awaited_tasks
    world.run("corosync.apply", "degraded")
    node.start("migration")
    failbacks = []

    def fail_back_once(kinds):
        if not failbacks:
            failbacks.append(world.run("corosync.apply", "nominal")["retcode"])
        return list_tasks(kinds)

    monkeypatch.setattr(awaited_tasks, "list_awaited_tasks", fail_back_once)
    state = world.highstate("pve2")["pve_node.primary"]
    assert failbacks == [0] and not node.has_moved
    assert state["result"] is False and "nominal" in state["comment"]


@pytest.mark.parametrize("way", ["master", "console", "highstate"])
@pytest.mark.parametrize(("kind", "waits"), [("migration", False), ("startall", True)])
def test_a_failover_from_a_failed_network_waits_only_for_the_start_of_guests(node, way, kind, waits):
    world = node.world
    cut(world)
    node.start(kind, 200)
    if way == "master":
        assert world.run("corosync.failover")["retcode"] == 0
    elif way == "console":
        world.type("salt-call --local corosync.apply degraded=True", world.running)
    else:
        world.run("corosync.apply", "degraded")
        world.highstate("pve2")
    assert node.has_moved and node.is_running != waits


def test_a_failover_with_quorum_waits_for_no_migration(monkeypatch):
    with open_plain_world(links={0: "vrack", 1: "public"}) as world:
        world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
        node = BusyNode(world, monkeypatch)
        cut(world)
        node.start("migration", 200)
        assert world.sim.has_quorum("pve2") and world.run("corosync.failover")["retcode"] == 0
        assert node.has_moved and node.is_running


def test_a_failover_goes_on_after_its_limit_and_quorum_has_not_waited(node):
    cut(node.world)
    node.start("startall", math.inf)
    report = node.world.run("corosync.failover")
    assert report["retcode"] == 0 and node.has_moved and find_overdue(report)["severity"] == "warning"
    assert report["seconds"]["quorum"] < 60 < LIMIT_S < report["seconds"]["total"]


def test_a_rollback_waits_for_no_task(node):
    def relapse():
        if not node.kind and not node.has_moved:
            cut(world)
            node.start("startall", math.inf)

    world = node.world
    cut(world)
    world.run("corosync.failover")
    world.sim.dead.clear()
    world.settle()
    world.nodes.sleep(3600)
    world.on_change = relapse
    assert world.run("corosync.failback")["retcode"] == 1
    assert node.kind and node.has_moved and world.nodes.clock - node.begins < LIMIT_S


def test_a_rollback_waits_for_no_task_although_the_network_is_up_again(node):
    def relapse():
        if not node.kind and not node.has_moved:
            cut(world)
            node.start("migration", math.inf)

    def repair(text):
        world.sim.dead.clear()
        world.settle()

    world = node.world
    cut(world)
    world.run("corosync.failover")
    world.sim.dead.clear()
    world.settle()
    world.nodes.sleep(3600)
    world.on_change = relapse
    with mock.patch.object(ProgressScreen, "show_choice", lambda _screen, text: repair(text)):
        assert world.run("corosync.failback")["retcode"] == 1
    assert node.kind and node.has_moved and world.nodes.clock - node.begins < LIMIT_S


def test_an_idle_cluster_costs_no_further_call(node):
    assert node.world.run("corosync.failover")["retcode"] == 0
    assert "pve_node.awaited_tasks" not in node.world.called
