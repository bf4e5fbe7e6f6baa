"""A network is cut during each command that holds the cluster's lock, and the outage ends in time."""

import ast
from unittest import mock

import pytest
from pve_corosync.cluster.ha import SAFE_LOSS

from tests.support.simulator.command_scenes import (
    COMMANDS,
    YIELDING,
    follow_status,
    let_watch_check,
    list_moments,
    open_scene,
)
from tests.support.simulator.simulated_minion import REPO

pytestmark = pytest.mark.slow


def check_outage_ends(name, moment, rescue):
    with open_scene(name) as scene:
        report = scene.play(moment, rescue)
        decisions = [data["text"] for tag, data in scene.world.events if "/watch/watch-" in tag]
        case = str((scene.outage_s, moment, report.get("summary"), decisions))
        assert scene.outage_s is not None and scene.outage_s < SAFE_LOSS, case
        assert not scene.world.nodes.busy, case
        assert not scene.world.nodes.overlaps, case


def test_every_command_that_takes_the_lock_is_played():
    locking = set()
    for path in (REPO / "_runners").glob("*.py"):
        functions = [node for node in ast.parse(path.read_text()).body if isinstance(node, ast.FunctionDef)]
        bodies = {function.name: ast.unparse(function) for function in functions}
        for name, body in bodies.items():
            helpers = [text for other, text in bodies.items() if other[0] == "_" and f" {other}(" in body]
            if name[0] != "_" and any(".lock(" in text for text in (body, *helpers)):
                locking.add(name)
    assert locking == {*COMMANDS}


@pytest.mark.parametrize("name", COMMANDS)
def test_the_watch_ends_an_outage_in_the_middle_of_a_command(name):
    moments = list_moments(name)
    check_outage_ends(name, moments[len(moments) // 2], let_watch_check)


@pytest.mark.parametrize("name", YIELDING)
def test_status_names_a_failover_that_displaces_the_command(name):
    moments = list_moments(name)
    check_outage_ends(name, moments[len(moments) // 2], follow_status)


@pytest.mark.nightly
@pytest.mark.parametrize("name", COMMANDS)
def test_the_watch_ends_an_outage_at_any_moment_of_a_command(name):
    for moment in list_moments(name):
        check_outage_ends(name, moment, let_watch_check)


@pytest.mark.parametrize(
    ("name", "function"),
    [("reboot", "corosync.reboot_node"), ("rebuild", "pvecm.add"), ("recover", "pve_guests.request_state")],
)
def test_a_displaced_command_is_named_and_finishes_its_work_when_repeated(name, function):
    with open_scene(name) as scene:
        world = scene.world
        report = scene.play(function, let_watch_check)
        assert report["findings"][0]["code"] == f"{name}-failed" and world.watch_runs, report
        assert f"corosync.{name}" in report["findings"][0]["remedy"]
        if name == "reboot":
            assert any("maintenance pve1 enable=False" in item["remedy"] for item in report["findings"])
        assert report["jid"] in str(world.ask_status())
        world.sim.repair("vrack")
        world.settle()
        world.nodes.sleep(60)
        for _ in range(3):
            if f"corosync.{name}" in (command := world.ask_status()["command"]):
                break
            assert world.follow(command), command
        report = world.type(scene.line)[0]
        assert not report["retcode"] and not world.nodes.kept_free, str(report["findings"])


def test_a_node_that_a_reboot_has_taken_down_is_no_outage():
    with open_scene("reboot") as scene:
        world, publish, results = scene.world, scene.world.publish, set()

        def check_and_publish(*args):
            if world.nodes.away:
                with mock.patch.object(world, "publish", publish):
                    results.add(let_watch_check(world)["result"])
            return publish(*args)

        world.publish = check_and_publish
        assert world.type(scene.line)[0]["result"] == "done"
        assert results == {"watch-run-under-way"}


def test_without_an_outage_a_failover_does_not_displace_a_rebuild():
    with open_scene("rebuild") as scene:
        world, publish, reports = scene.world, scene.world.publish, []

        def fail_over_and_publish(minions, function, *args):
            if function == "pvecm.add":
                reports.extend(world.type("salt-run corosync.failover degraded"))
            return publish(minions, function, *args)

        world.publish = fail_over_and_publish
        assert world.type(scene.line)[0]["result"] == "rebuilt"
        assert [item["code"] for item in reports[0]["findings"]] == ["run-under-way"]


def test_a_restart_that_began_without_quorum_keeps_the_lock():
    with open_scene("restart") as scene:
        world, reports = scene.world, []
        for name in ("pve2", "pve3"):
            world.sim.harm(name, "corosync is stopped")
        world.settle()

        def fail_over(world):
            reports.append(world.run("corosync.failover"))

        scene.play("corosync.finish", fail_over)
        assert [item["code"] for item in reports[0]["findings"]] == ["run-under-way"]
        assert "displaced" not in [data.get("event") for _tag, data in world.events]
