"""What the master and the operator see of the runs of highstate and consoles."""

import re

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message
from pve_corosync.render import format_report

from tests.support.simulator import failback_site
from tests.support.simulator.failed_over_site import ask, failed_over, open_site, run_highstate, set_down
from tests.support.simulator.relapse import WAYS, Relapse, prepare

pytestmark = pytest.mark.slow

CONSOLE = "salt-call --local corosync.apply degraded=True"


def list_runs(world, key="node_runs"):
    return [(run["by"], run["layout"], run["result"]) for run in world.run("corosync.journal")[key]]


def test_the_journal_lists_the_runs_that_changed_something_wherever_they_began():
    with open_site() as world:
        world.ask_status()
        run_highstate(world)
        assert list_runs(world) == []
        set_down(world, "private")
        world.type(CONSOLE, world.running)
        assert {*list_runs(world)} == {("console", "degraded", "waiting"), ("console", "degraded", "reached")}
        set_down(world)
        world.pillar["failback"] = "auto"
        run_highstate(world)
        world.run("corosync.failover")
        assert list_runs(world)[0] == ("highstate", "nominal", "reached")
        assert list_runs(world, "runs") == [("", "degraded", "reached")]
        report = world.run("corosync.journal")
        screen = "\n".join(render.format_report(report))
        for run in report["runs"] + report["node_runs"]:
            assert run["jid"] in screen
            assert world.run("corosync.journal", run["jid"])["runs"][0]["notes"][-1]["jid"] == run["jid"]
            assert world.run("corosync.report", run["jid"])["run"] == run["jid"]


def test_the_journal_names_a_node_that_does_not_answer():
    with failed_over() as (world, _before):
        world.stopped_minions.add("pve2")
        report = world.run("corosync.journal")
        assert (report["retcode"], len(report["runs"])) == (0, 1)
        assert [world.node_of[minion] for minion in report["silent"]] == ["pve2"]


def hold_node(world, run):
    world.nodes.busy["pve1"], world.nodes.locked_at["pve1"] = run, world.nodes.clock


@pytest.mark.parametrize("console", [None, "pve2"])
def test_a_run_that_has_lost_its_quorum_is_not_waited_for(console):
    with open_site() as world:
        hold_node(world, "20261218T031200-pve1")
        assert world.ask_status(console)["kind"] == "busy"
        set_down(world, "private")
        verdict = world.ask_status(console)
        assert verdict["kind"] == "no-quorum"
        assert world.follow(verdict["command"])["result"] == "reached"
        assert all(map(world.sim.has_quorum, world.running))


def test_the_watch_does_not_wait_for_a_run_that_has_lost_its_quorum():
    with open_site() as world:
        world.pillar["watch"] = {"failover": "auto"}
        hold_node(world, "20261218T031200-pve1")
        set_down(world, "private")
        world.run("corosync.watch_look")
        assert all(map(world.sim.has_quorum, world.running))


def test_a_step_that_restores_quorum_is_waited_for():
    with open_site() as world:
        set_down(world, "private")
        hold_node(world, "20261218T031200-pve1-part0")
        assert world.ask_status()["kind"] == "busy"


def list_commands(screen):
    return re.findall(r"salt-(?:run|call) .*", screen)


@pytest.mark.parametrize(
    ("way", "changes", "fault"),
    [
        ("master", 3, "cut"),
        ("master", 3, "all cables"),
        ("master", 5, "all cables"),
        ("console", 3, "all cables"),
    ],
)
def test_after_a_rollback_the_screen_names_only_the_command_of_status(way, changes, fault):
    with failback_site.open_site() as world:
        prepare(world, way)
        Relapse(world, changes, fault)
        report = WAYS[way](world)
        status = world.ask_status("pve1" if way == "console" else None)
        assert report["verdict"]["after_repair"] == status["after_repair"] == ["private"]
        assert list_commands("\n".join(format_report(report))) == [status["command"]]


@pytest.mark.parametrize("changes", [2, 3, 4])
def test_a_failed_automatic_failback_names_one_command_and_is_not_repeated_at_once(changes):
    with failback_site.open_site() as world:
        prepare(world, "highstate")
        world.pillar["failback"] = "auto"
        Relapse(world, changes, "cut")
        comments = []
        for name in world.running:
            has_fired = any(guard.record.get("failed") for guard in world.nodes.guards.values())
            failed = [row for row in world.highstate(name).values() if not row["result"]]
            comments += [(row["comment"], has_fired) for row in failed[:1]]
        assert comments
        status = world.ask_status()
        for comment, has_fired in comments:
            # until the guards fire, nothing says that the nodes will roll back
            earlier = [[failback_site.FAILOVER]] if status["kind"] == "busy" and not has_fired else []
            assert list_commands(comment) in [[status["command"]], *earlier] and "->" not in comment
        world.nodes.sleep(70)
        world.fire_timers()
        set_down(world)
        assert ask(world, "pve2") == "relapse"


def test_the_advice_names_the_substitute_that_its_command_names():
    with open_site("recommended/3") as world:
        set_down(world, "lan")
        world.sim.lose("ring0", 30)
        verdict = world.ask_status()
        assert verdict["command"].endswith("-via-bulk")
        assert format_message("failover", networks=["ring1", "bulk"]) in verdict["text"]
