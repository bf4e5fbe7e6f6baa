"""A failback beside a backup or another task, by each way in, on simulated nodes."""

import pytest
from pve_corosync.api.settings import SETTINGS
from pve_corosync.masterless.backend import LocalBackend
from pve_corosync.watch.followup import REST_TRIES

from tests.support.incidents.world import open_plain_world
from tests.support.simulator.simulated_machine import HOSTS, Machine
from tests.support.simulator.timeline import Timeline, open_watched_cluster

pytestmark = pytest.mark.slow

LIMIT_S = 30
WATCH = {"failover": "auto", "home": "auto", "healthy_for": 60}


@pytest.fixture(autouse=True)
def short_wait(monkeypatch):
    monkeypatch.setitem(SETTINGS, "task_timeout", LIMIT_S)
    monkeypatch.setitem(LocalBackend.settings, "task_timeout", LIMIT_S)


@pytest.fixture
def world():
    """Two nodes an hour after a failover, whose vRack is repaired."""
    with open_plain_world() as world:
        set_faults(world, "vrack")
        assert world.run("corosync.failover")["retcode"] == 0
        set_faults(world)
        world.nodes.sleep(3600)
        yield world


@pytest.fixture
def line():
    """A protected cluster whose watch has moved the names off lan, which is repaired."""
    with open_watched_cluster("recommended/3", protect=True, **WATCH) as line:
        line.cut_network("lan")
        line.watch(120, lambda: line.world.watch_runs)
        set_faults(line.world)
        assert "lan" not in list_name_networks(line.world)
        line.begin()
        yield line


def set_faults(world, *networks):
    world.sim.dead = {*networks}
    world.settle()


def list_name_networks(world):
    return {world.sim.nets[address] for address in world.nodes.published().values()}


def list_errors(report):
    return [item["code"] for item in report["findings"] if item["severity"] == "error"]


def start_after_first_change(world, task_type, seconds):
    """Have a task begin on pve2 once a run has changed something."""
    world.on_change = lambda: world.nodes.started_tasks or world.nodes.start_task("pve2", task_type, seconds)


def change_during_wait(world, changes):
    """Call each of ``{seconds: function}`` so long after the first question for tasks."""
    nodes, list_tasks, began = world.nodes, world.nodes.pve_node_awaited_tasks, []

    def list_after_changes(name, kinds):
        began.append(nodes.clock)
        for seconds in [seconds for seconds in changes if nodes.clock >= began[0] + seconds]:
            changes.pop(seconds)()
        if any(guard.rollback for guard in nodes.guards.values()):
            world.fire_timers()
            world.is_on_node = False
        return list_tasks(name, kinds)

    nodes.pve_node_awaited_tasks = list_after_changes


def fail_back(world, way):
    if way == "master":
        return world.run("corosync.failback")
    return world.type("salt-call --local corosync.apply nominal names=True", ["pve1"])[0]


@pytest.mark.parametrize("way", ["master", "console"])
@pytest.mark.parametrize("task_type", ["vzdump", "qmmove", "startall"])
def test_a_typed_failback_begins_when_the_task_has_ended(world, way, task_type):
    task, changes = world.nodes.start_task("pve2", task_type, LIMIT_S - 5), []
    world.on_change = lambda: changes.append(world.nodes.clock)
    assert fail_back(world, way)["retcode"] == 0
    assert changes[0] >= task.ends and not task.broken_at and list_name_networks(world) == {"vrack"}


@pytest.mark.parametrize("way", ["master", "console"])
def test_at_its_limit_it_has_changed_nothing_and_names_the_task_and_the_force(world, way):
    task, line = world.nodes.start_task("pve2"), Timeline(world)
    report = fail_back(world, way)
    (item,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert (report["result"], report["retcode"], item["data"]["tasks"]) == ("refused", 1, [task.upid])
    assert line.is_unchanged and line.now >= LIMIT_S and "force=tasks-running" in item["remedy"]
    assert world.run("corosync.failback", force="tasks-running")["retcode"] == 0 and task.broken_at


def test_a_failback_that_is_refused_anyway_says_so_at_once(world):
    set_faults(world, "vrack")
    world.nodes.start_task("pve2")
    line = Timeline(world)
    assert "goal-cannot-carry" in list_errors(world.run("corosync.failback")) and line.now < LIMIT_S


def test_a_network_that_fails_before_the_first_step_refuses_the_failback(world):
    world.nodes.start_task("pve2")
    line = Timeline(world)
    change_during_wait(world, {5: lambda: set_faults(world, "vrack")})
    report = world.run("corosync.failback")
    assert "goal-cannot-carry" in list_errors(report) and line.is_unchanged and line.now < LIMIT_S


def test_a_failback_stops_waiting_when_the_substitute_fails(world):
    world.nodes.start_task("pve2")
    change_during_wait(world, {5: lambda: set_faults(world, "public")})
    report = world.run("corosync.failback")
    assert report["retcode"] == 0 and list_name_networks(world) == {"vrack"} and world.sim.has_quorum("pve1")


@pytest.mark.parametrize("is_resumed", [False, True])
def test_links_that_are_down_for_one_check_end_no_wait(world, is_resumed):
    """So they are when an upgrade has just restarted Corosync."""
    if is_resumed:
        world.run("corosync.apply", "nominal")
    task, facts, checks = world.nodes.start_task("pve2"), world.nodes.report_facts, []

    def report_facts(name):
        row = facts(name)
        if checks and checks[0] + 2 < world.nodes.clock < checks[0] + 5:
            checks.append(name)
            for links in row["links"].values():
                links.update({number: link | {"connected": False} for number, link in links.items()})
        return row

    world.nodes.report_facts = report_facts
    change_during_wait(world, {0: lambda: checks.append(world.nodes.clock)})
    assert list_errors(world.run("corosync.failback")) == ["tasks-running"]
    assert checks[1:] and not task.broken_at


def test_a_change_of_the_links_alone_waits_for_nothing(world):
    task = world.nodes.start_task("pve2")
    assert world.run("corosync.apply", "nominal")["retcode"] == 0
    assert "pve_node.awaited_tasks" not in world.called and not task.broken_at


def test_a_preview_names_the_task_and_does_not_wait(world):
    world.nodes.start_task("pve2")
    line = Timeline(world)
    report = world.run("corosync.failback", test=True)
    assert "vzdump" in str(report["changes"]["later"]) and line.now < LIMIT_S


@pytest.mark.parametrize("fault", ["a cut of 20 s", "30 % loss"])
def test_no_name_moves_to_a_network_that_has_failed_during_the_wait(world, fault, monkeypatch):
    """The task outlasts the 60 s after which the nodes would roll back by themselves."""
    monkeypatch.setitem(SETTINGS, "task_timeout", 300)
    start_after_first_change(world, "qmigrate", 150)
    changes = {30: lambda: (world.sim.lose("vrack", 30), world.settle())}
    if "cut" in fault:
        changes = {30: lambda: set_faults(world, "vrack"), 50: lambda: set_faults(world)}
    change_during_wait(world, changes)
    report = world.run("corosync.failback")
    assert 30 not in changes and report["retcode"] == 1 and "back" in report
    assert list_name_networks(world) == {"public"} and not world.nodes.started_tasks[0].broken_at


def test_the_same_holds_for_a_network_without_a_link(line):
    world = line.world
    world.run("corosync.apply", "nominal")
    world.nodes.start_task("pve2", seconds=LIMIT_S - 5)
    before = list_name_networks(world)
    change_during_wait(world, {5: lambda: world.sim.lose("lan", 30)})
    report = world.run("corosync.move_primary", "nominal")
    assert list_errors(report) == ["network-relapsed"] and list_name_networks(world) == before


def test_the_links_are_checked_again_after_the_wait(world):
    world.run("corosync.apply", "nominal")
    world.nodes.start_task("pve2", seconds=LIMIT_S - 5)
    change_during_wait(
        world, {5: lambda: world.type("salt-call corosync.apply degraded names=False", ["pve1"])}
    )
    report = world.run("corosync.move_primary", "nominal")
    assert list_errors(report) == ["links-not-ready"] and list_name_networks(world) == {"public"}


def test_the_watch_postpones_its_failback_until_the_backup_has_ended(line):
    world = line.world
    task = world.nodes.start_task("pve2", seconds=600)
    line.watch(590)
    assert line.is_unchanged and len(world.watch_runs) == 1
    assert line.reports[-1]["result"] == "watch-postponed" and "vzdump" in line.reports[-1]["summary"]
    assert not any(report["retcode"] for report in line.reports)
    line.watch(700)
    assert list_name_networks(world) == {"lan"} and not task.broken_at
    assert line.reports[-1]["result"] == "watch-healthy"


def test_a_backup_does_not_keep_the_watch_from_a_failover(line):
    world = line.world
    (substitute,) = list_name_networks(world)
    world.nodes.start_task("pve2")
    line.watch(130)
    line.cut_network(substitute)
    line.watch(90)
    assert substitute not in list_name_networks(world)


def test_the_watch_finishes_a_failback_that_a_later_task_holds_up_for_long(world):
    world.pillar["watch"] = WATCH
    line = Timeline(world)
    world.run("corosync.failback")
    set_faults(world, "vrack")
    line.watch(line.now + 30)
    set_faults(world)
    line.begin()
    start_after_first_change(world, "qmigrate", 1800)
    line.watch(1700)
    assert list_name_networks(world) == {"public"}
    assert "watch-healthy" not in [report["result"] for report in line.reports]
    line.watch(2100)
    assert list_name_networks(world) == {"vrack"} and not world.nodes.started_tasks[0].broken_at


def test_a_wait_uses_up_no_try_of_the_watch(line):
    """Each task begins between the watch's check and its run."""
    world, list_tasks = line.world, line.world.nodes.pve_node_awaited_tasks
    publish = world.publish

    def publish_after_start(minions, function, *more):
        if function == "pve_node.names" and len(world.nodes.started_tasks) <= REST_TRIES:
            if not list_tasks("pve1", ["task"]):
                world.nodes.start_task("pve1", seconds=2 * LIMIT_S)
        return publish(minions, function, *more)

    world.publish = publish_after_start
    line.watch(3000, lambda: list_name_networks(world) == {"lan"})
    assert list_name_networks(world) == {"lan"} and len(world.nodes.started_tasks) > REST_TRIES


def test_the_watch_calls_no_cluster_healthy_whose_names_are_not_at_home(world):
    world.pillar["watch"] = WATCH
    world.run("corosync.apply", "nominal")
    assert world.run("corosync.watch_look")["result"] == "watch-between"
    world.type(world.ask_status()["command"])
    assert world.run("corosync.watch_look")["result"] == "watch-healthy"


def test_failback_auto_is_left_to_a_highstate_after_the_backup_of_another_node(world):
    world.pillar["failback"] = "auto"
    task = world.nodes.start_task("pve2")
    line = Timeline(world)
    for _ in range(2):
        results = world.highstate("pve1")
        world.nodes.sleep(600)
    assert all(row["result"] for row in results.values()) and line.is_unchanged
    assert "vzdump" in results["corosync.ring_layout"]["comment"]
    assert not any(record.get("relapses") for record in world.nodes.reached.values())
    task.ends = 0
    for name in world.running:
        world.highstate(name)
    assert list_name_networks(world) == {"vrack"}


def start_backup_with_hosts_file(world, monkeypatch, seconds):
    """Have a backup begin on the first node that writes its hosts file; return a list that gets it."""
    replace, tasks = Machine.replace, []

    def replace_and_begin_backup(machine, path, *args, **options):
        if path.endswith(HOSTS) and not tasks:
            tasks.append(world.nodes.start_task(machine.name, seconds=seconds))
        replace(machine, path, *args, **options)

    monkeypatch.setattr(Machine, "replace", replace_and_begin_backup)
    return tasks


def test_a_highstate_spares_a_backup_that_begins_while_it_writes_the_hosts_file(world, monkeypatch):
    tasks = start_backup_with_hosts_file(world, monkeypatch, seconds=10)
    world.pillar["failback"] = "auto"
    for name in world.running:
        world.highstate(name)
    assert list_name_networks(world) == {"vrack"}
    assert [bool(task.broken_at) for task in tasks] == [False]


def test_a_highstate_reports_the_hosts_file_if_such_a_backup_outlasts_its_wait(world, monkeypatch):
    tasks = start_backup_with_hosts_file(world, monkeypatch, seconds=1000)
    world.pillar["failback"] = "auto"
    result = world.highstate("pve1")["pve_node.primary"]
    assert result["result"] is False and "hosts" in result["changes"] and "members" not in result["changes"]
    world.nodes.sleep(1000)
    for name in world.running:
        assert all(row["result"] for row in world.highstate(name).values())
    assert list_name_networks(world) == {"vrack"}
    assert [bool(task.broken_at) for task in tasks] == [False]


def test_a_highstate_begins_no_move_to_the_layout_that_the_pillar_now_wants():
    with open_plain_world() as world:
        world.pillar["layout"] = "degraded"
        task, line = world.nodes.start_task("pve2"), Timeline(world)
        state = world.highstate("pve1")["corosync.ring_layout"]
        assert state["result"] is False and task.upid in state["comment"] and not state["changes"]
        assert world.sim.daemons["pve1"].local == line.before[0][0][0]
        task.ends = 0
        for name in world.running:
            world.highstate(name)
        assert list_name_networks(world) == {"public"}
