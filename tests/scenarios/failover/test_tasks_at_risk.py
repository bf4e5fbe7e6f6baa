"""A move that restarts pve-cluster under a task names that task, by each way in, on simulated nodes."""

import pytest
from pve_corosync import render

from tests.support.incidents.world import open_plain_world
from tests.support.simulator.mailbox import check_after, take_mail
from tests.support.simulator.orchestration_states import load_states, run_states
from tests.support.simulator.simulated_tasks import REPLICATION
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

RESTART = "pve_node.restart_pve_cluster"


@pytest.fixture
def world():
    """Two nodes whose only link is down."""
    with open_plain_world() as world:
        set_down(world, "vrack")
        yield world


def set_down(world, *networks):
    world.sim.dead = {*networks}
    world.settle()


def list_warnings(report):
    return [item for item in report["findings"] if item["code"] == "task-at-risk"]


def list_tasks(report):
    return sorted(item["data"]["task"] for item in list_warnings(report))


def show(report):
    return " ".join(render.format_report(report, 500))


def test_the_screen_names_each_task_and_the_failover_does_not_wait(world):
    tasks = [world.nodes.start_task("pve1", "qmmove"), world.nodes.start_task("pve2", "vzdump")]
    world.nodes.start_task("pve2", REPLICATION)
    report = world.run("corosync.failover")
    assert report["retcode"] == 0 and report["seconds"]["total"] < 30
    assert list_tasks(report) == [task.upid for task in tasks]
    assert all(task.broken_at and task.upid in show(report) for task in tasks)
    assert list_warnings(report)[0]["data"] == {
        "node": "pve1",
        "task": tasks[0].upid,
        "type": "qmmove",
        "guest": "100",
    }


def test_a_task_that_begins_when_quorum_is_back_is_named(world):
    def start_backup():
        if not world.nodes.started_tasks and world.called[-1] == "pve_node.names":
            world.nodes.start_task("pve2")

    world.on_change = start_backup
    report = world.run("corosync.failover")
    assert list_tasks(report) == [world.nodes.started_tasks[0].upid]


def test_a_migration_that_ends_with_the_restart_of_its_target_is_named_once(world):
    def fail_migration(name, **arguments):
        migration.ends = world.nodes.clock
        return restart(name, **arguments)

    migration = world.nodes.start_task("pve2", "qmigrate")
    restart, world.nodes.pve_node_restart_pve_cluster = (
        world.nodes.pve_node_restart_pve_cluster,
        fail_migration,
    )
    assert list_tasks(world.run("corosync.failover")) == [migration.upid]


def test_a_planned_move_names_no_task_that_it_has_waited_for(world):
    set_down(world)
    world.nodes.start_task("pve2", "qmigrate", 20)
    report = world.run("corosync.failover")
    assert report["retcode"] == 0 and not list_warnings(report)


def test_a_forced_move_names_the_task(world):
    set_down(world)
    task = world.nodes.start_task("pve2")
    assert list_tasks(world.run("corosync.failover", force="tasks-running")) == [task.upid]


def test_a_failover_that_fails_later_still_names_the_task(world):
    task = world.nodes.start_task("pve1")
    world.nodes.returns[RESTART, "pve2"] = "ERROR: no restart"
    report = world.run("corosync.failover")
    assert report["retcode"] == 1 and task.upid in show(report)


def test_a_rollback_names_the_task(world):
    def relapse():
        if not world.nodes.started_tasks and world.sim.nets[world.sim.daemons["pve2"].published] == "vrack":
            world.nodes.start_task("pve2")
            set_down(world, "vrack")

    world.run("corosync.failover")
    set_down(world)
    world.nodes.sleep(3600)
    world.on_change = relapse
    report = world.run("corosync.failback")
    (task,) = world.nodes.started_tasks
    assert report["back"] and task.broken_at and task.upid in show(report)


def test_the_console_that_moves_the_names_shows_the_tasks_of_all_nodes(world):
    tasks = [world.nodes.start_task("pve1", "qmsnapshot"), world.nodes.start_task("pve2")]
    report = world.type("salt-call --local corosync.apply degraded=True", world.running)[-1]
    assert all(task.broken_at and task.upid in show(report) for task in tasks)


def test_the_orchestration_shows_the_task(world):
    task = world.nodes.start_task("pve2")
    assert any(task.upid in row["comment"] for row in run_states(load_states(world, {})))


def test_highstate_warns_of_the_task(world):
    world.run("corosync.apply", "degraded")
    task = world.nodes.start_task("pve2")
    state = world.highstate("pve2")["pve_node.primary"]
    assert state["result"] and any(task.upid in text for text in state["warnings"])


@pytest.mark.parametrize("case", ["one try", "two tries", "links moved by hand"])
def test_the_mail_of_the_watch_names_the_task(monkeypatch, case):
    monkeypatch.setattr("pve_corosync.watch.check.CHECK_S", 12)
    with open_watched_cluster("guide/2", primary_hold=5) as line:
        nodes = line.world.nodes
        task = nodes.start_task("pve1", "qmmove")
        line.cut_network("private")
        if case == "two tries":
            nodes.returns[RESTART, "pve2"] = "ERROR: no restart"
            assert line.check()["retcode"] == 1 and task.broken_at
            del nodes.returns[RESTART, "pve2"]
        elif case == "links moved by hand":
            assert line.world.run("corosync.apply", "degraded")["retcode"] == 0
        check_after(line, 30, 30, 300)
        assert task.broken_at and task.upid in take_mail(line, is_on_move=True).get_content()
