"""A pillar that is slow to compile delays no rescue, and nothing planned is done without it."""

import contextlib
import copy
import io
import math
import os

import pytest
from pve_corosync.adapters import pillar_compiler
from pve_corosync.node import files
from pve_corosync.watch import check, store

from tests.support.incidents.world import Master
from tests.support.simulator.failback_site import list_links
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow

EVENT = "salt-run corosync.watch_look pve2.site.example"
FAILOVER = "salt-run corosync.failover"


@pytest.fixture
def line():
    with open_watched_cluster("guide/3", home="auto", healthy_for=60) as line:
        yield line


def slow_down(world, seconds, errors=()):
    """Have each pillar take so long; return the list of the minions whose pillar was compiled."""
    compiled = []

    def compile_pillar(minion):
        compiled.append(minion)
        world.nodes.sleep(seconds)
        return {"corosync": copy.deepcopy(world.pillar), "_errors": [*errors]}

    world.master_fields["pillar"] = compile_pillar
    return compiled


def get_lock(world):
    return os.path.join(store.WatchStore(Master(world, ""), "prod").folder, store.LOCK)


def note_rescue(line):
    """Return a list that gets the seconds of the changes after which all running nodes have quorum."""
    times = []
    line.world.on_change = lambda: line.outsiders or times.append(line.now)
    return times


def time_rescue(command, seconds, errors=(), prepare=lambda world: None, protect=False):
    with open_watched_cluster("guide/3", protect) as line:
        slow_down(line.world, seconds, errors)
        prepare(line.world)
        line.cut_network("private")
        times = note_rescue(line)
        line.world.type(command)
        return times[0]


def list_codes(report):
    return [item["code"] for item in report["findings"]]


@pytest.mark.parametrize("command", [EVENT, FAILOVER])
@pytest.mark.parametrize(
    ("seconds", "errors"), [(30, ["Failed to load ext_pillar vault"]), (30, []), (math.inf, [])], ids=str
)
def test_quorum_is_back_at_most_5_s_later(command, seconds, errors):
    assert time_rescue(command, seconds, errors) <= time_rescue(command, 0) + 5


@pytest.mark.parametrize(
    ("command", "prepare", "protect"),
    [
        pytest.param(EVENT, lambda world: world.clear_cache(), False, id="event, no cache"),
        pytest.param(FAILOVER, lambda world: world.clear_cache(), False, id="typed, no cache"),
        pytest.param(EVENT, lambda world: world.power_off("pve1"), False, id="event, a node is off"),
        pytest.param(f"{FAILOVER} skip=pve1", lambda world: world.power_off("pve1"), False, id="skip"),
        pytest.param(FAILOVER, lambda world: None, True, id="protected"),
    ],
)
def test_a_pillar_that_hangs_delays_no_other_rescue_either(command, prepare, protect):
    slow, usual = (time_rescue(command, seconds, (), prepare, protect) for seconds in (math.inf, 0))
    assert slow <= usual + 5


@pytest.mark.parametrize("command", [EVENT, FAILOVER, "salt-run corosync.status"])
@pytest.mark.parametrize("seconds", [0, 30])
def test_one_pillar_is_compiled(line, command, seconds):
    compiled = slow_down(line.world, seconds)
    assert line.world.type(command)[0]["retcode"] == 0
    assert len(compiled) == 1


def test_a_check_holds_its_lock_while_the_pillar_is_compiled(line):
    world, held = line.world, []
    lock = get_lock(world)

    def compile_pillar(_minion):
        held.append(files.is_locked(lock))
        return {"corosync": copy.deepcopy(world.pillar)}

    world.master_fields["pillar"] = compile_pillar
    world.type(EVENT)
    assert held == [True]


@pytest.mark.parametrize("command", [EVENT, FAILOVER])
def test_an_outage_during_the_wait_is_ended(line, command):
    world, sleep, lock = line.world, line.world.nodes.sleep, get_lock(line.world)
    slow_down(world, math.inf)
    line.begin()

    def sleep_and_cut(seconds):
        sleep(seconds)
        if line.now >= 16 and not line.sim.dead:
            line.cut_network("private")
            os.utime(lock, (world.now, world.now))  # as the reactor does

    world.nodes.sleep = sleep_and_cut
    times = note_rescue(line)
    assert world.type(command)[0]["retcode"] == 0
    assert times[0] <= (10 if command == EVENT else 10 + pillar_compiler.LATER_WAIT_S)


def test_the_watch_can_be_paused_without_the_pillar(line):
    slow_down(line.world, math.inf)
    line.cut_network("private")
    report = line.world.run("corosync.watch", pause=3600)
    assert report["retcode"] == 0 and list_codes(report) == ["pillar-render"] and line.now < 10
    line.world.type(EVENT)
    assert line.is_unchanged


def test_the_mail_on_a_failover_does_not_wait_for_the_pillar(line):
    slow_down(line.world, math.inf)
    line.cut_network("private")
    line.watch(60, lambda: line.world.nodes.mails)
    assert len(line.world.nodes.mails) == 1 and line.now < 60


def test_status_names_the_failover_without_the_pillar(line):
    slow_down(line.world, math.inf)
    line.cut_network("private")
    report = line.world.run("corosync.status")
    assert report["verdict"]["command"] == FAILOVER and "pillar-render" in list_codes(report)
    assert line.now < 15


@pytest.mark.parametrize("seconds", [3, 30])
def test_a_slow_pillar_is_no_alarm_on_a_healthy_cluster(line, seconds):
    slow_down(line.world, seconds)
    sent = len(line.world.events)
    assert line.world.type(EVENT)[0]["result"] == "watch-healthy"
    assert {data["code"] for _tag, data in line.world.events[sent:]} <= {"watch-healthy"}
    report = line.world.run("corosync.status")
    assert report["retcode"] == 0 and "pillar-render" not in list_codes(report)


@pytest.mark.parametrize(("seconds", "is_used"), [(2.1, True), (2.5, True), (30, False)])
def test_an_edit_in_the_outage_counts_or_the_screen_says_how_it_will(line, seconds, is_used):
    world = line.world
    world.pillars.freeze()
    del world.pillar["layouts"]["degraded"]["links"][1]
    slow_down(world, seconds)
    line.cut_network("private")
    with contextlib.redirect_stderr(io.StringIO()) as screen:
        report = world.run("corosync.failover", "degraded")
    assert report["retcode"] == 0 and ("pillar-render" not in list_codes(report)) is is_used
    assert ("saltutil.refresh_pillar" not in screen.getvalue()) is is_used
    if not is_used:
        assert list_links(world) == ["public", "private"]
        for name in world.running:
            world.pillars.refresh(name)
        assert world.run("corosync.failover", "degraded")["retcode"] == 0
    assert list_links(world) == ["public"]


def test_a_planned_failover_waits_for_the_edited_pillar(line):
    world = line.world
    world.pillars.freeze()
    del world.pillar["layouts"]["degraded"]["links"][1]
    slow_down(world, 30)
    assert world.run("corosync.failover", "degraded")["retcode"] == 0
    assert list_links(world) == ["public"]


def test_a_layout_that_the_copy_lacks_is_waited_for(line):
    world = line.world
    world.pillars.freeze()
    world.pillar["layouts"]["spare"] = world.pillar["layouts"]["degraded"]
    slow_down(world, 30)
    line.cut_network("private")
    assert world.run("corosync.failover", "spare")["retcode"] == 0
    assert not line.outsiders


@pytest.mark.parametrize(("home", "links"), [("auto", ["private"]), ("ask", ["public", "private"])])
def test_the_real_pillar_decides_on_the_failback(line, home, links):
    world = line.world
    line.cut_network("private")
    line.watch(60)
    line.bring_up("private")
    world.nodes.sleep(20)
    world.pillars.freeze()
    world.pillar["watch"] = world.pillar["watch"] | {"home": home}
    slow_down(world, 200)
    line.begin()
    changes = []
    world.on_change = lambda: changes.append(line.now)
    assert world.type(EVENT)[0]["retcode"] == 0
    assert list_links(world) == links and min(changes, default=math.inf) > 200


def test_a_pillar_that_never_comes_is_given_up_and_reported(line):
    slow_down(line.world, math.inf)
    line.begin()
    assert line.world.type(EVENT)[0]["result"] == "refused"
    assert line.world.events[-1][1]["code"] == "watch-pillar"
    assert check.PILLAR_S <= line.now < check.PILLAR_S + 30 and line.is_unchanged


def test_no_process_waits_without_a_lock(line):
    """The master has lost its cache, and no node has a copy that would name the cluster."""
    world = line.world
    world.clear_cache()
    world.nodes.returns = {("corosync.fleet_facts", name): ... for name in world.running}
    slow_down(world, math.inf)
    line.begin()
    assert list_codes(world.type(EVENT)[0]) == ["pillar-render"] and line.now < 10
