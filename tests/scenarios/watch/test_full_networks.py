"""Loss that load explains moves nothing by itself, and status agrees with the watch."""

import contextlib

import pytest
from pve_corosync.watch.cycle import LOAD_CHECK_S

from tests.support.incidents.flap_counts import report_flapping
from tests.support.simulator.simulated_tasks import REPLICATION
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


def nightly(*values):
    return pytest.param(*values, marks=pytest.mark.nightly)


@pytest.fixture(autouse=True)
def short_checks(monkeypatch):
    monkeypatch.setattr("pve_corosync.watch.check.CHECK_S", 25)


def congest(world, network):
    (number,) = [
        n for n, row in world.sim.daemons["pve1"].links.items() if world.sim.nets[row["pve1"]] == network
    ]
    counts = {str(number): {"failures": 3, "sent": 120, "lost": 4}}
    report_flapping(world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})


def locate_names(world):
    (network,) = {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()}
    return network


def assert_only_reported(world):
    decision = world.run("corosync.watch_look")["decision"]
    assert decision["code"] == "watch-backup-dead" and decision["again_in"] <= LOAD_CHECK_S
    assert decision["remedy"] == "salt-run corosync.status"


def assert_no_advice(world):
    on_console = world.type("salt-call --local corosync.status", ["pve1"])
    for report in (world.run("corosync.status"), *on_console):
        assert (report["verdict"]["kind"], report["verdict"]["command"]) == ("dead-link", "")
        assert report["retcode"] == 1


@contextlib.contextmanager
def open_congested_substitute(**policy):
    with open_watched_cluster("guide/2", healthy_for=30, **policy) as line:
        line.cut_network("private")
        line.watch(90, lambda: line.world.watch_runs)
        line.bring_up("private")
        line.begin()
        congest(line.world, "public")
        yield line


@contextlib.contextmanager
def open_loaded_cluster(task_type=REPLICATION, percent=10):
    """Yield a protected cluster whose first link loses packets at one port, and the transfer beside that."""
    with open_watched_cluster("guide/3", protect=True, primary_hold=10) as line:
        task = line.world.nodes.start_task("pve1", task_type)
        line.sim.lose("private", percent, "pve2")
        line.settle()
        yield line, task


def test_nothing_orders_a_failover_for_single_pings_and_a_typed_one_moves():
    with open_watched_cluster("guide/2") as line:
        line.world.nodes.start_task("pve2")
        congest(line.world, "private")
        assert_only_reported(line.world)
        assert_no_advice(line.world)
        assert line.is_unchanged
        assert line.world.run("corosync.failover")["retcode"] == 0 and locate_names(line.world) == "public"


def test_a_link_that_has_just_lost_its_first_ping_is_congested_too(monkeypatch):
    with open_watched_cluster("guide/3", primary_hold=5) as line:
        congest(line.world, "private")
        monkeypatch.setattr(line.sim, "is_shown_down", lambda net, *pair: {*pair} == {"pve1", "pve3"})
        assert line.world.run("corosync.status")["matrix"]["pve1"]["pve3"][0] != "connected"
        assert_only_reported(line.world)


def test_status_orders_the_failover_for_another_fault_beside_single_pings():
    with open_watched_cluster("recommended/2") as line:
        congest(line.world, "ring0")
        line.cut_network("lan")
        line.world.follow(line.world.ask_status()["command"])
        assert locate_names(line.world) != "lan"


@pytest.mark.parametrize("failover", ["auto", nightly("degraded")])
def test_the_watch_fails_back_from_a_congested_substitute_in_its_own_time(failover):
    with open_congested_substitute(home="auto", failover=failover) as line:
        assert_only_reported(line.world)
        line.watch(120, lambda: locate_names(line.world) == "private")
        assert (line.reports[-1]["result"], line.reports[-1]["retcode"]) == ("watch-home", 0)


def test_a_typed_failback_from_a_congested_substitute_does_not_wait_for_a_backup():
    with open_congested_substitute(home="ask") as line:
        world = line.world
        line.watch(60)
        assert line.reports[-1]["result"] == "watch-home-ready"
        assert world.ask_status()["command"] == "salt-run corosync.failback"
        world.nodes.start_task("pve2")
        assert world.run("corosync.failback")["retcode"] == 0 and locate_names(world) == "private"


@pytest.mark.parametrize("task_type", [REPLICATION, nightly("qmigrate"), nightly("vzdump")])
def test_loss_beside_a_transfer_is_only_reported_until_it_outlasts_that(task_type):
    with open_loaded_cluster(task_type) as (line, task):
        assert_only_reported(line.world)
        assert_no_advice(line.world)
        assert line.is_unchanged and not any(map(line.sim.is_disturbed, line.world.running))
        task.ends = 0
        line.watch(line.now + 60, lambda: line.world.watch_runs)
        assert locate_names(line.world) == "public"


@pytest.mark.parametrize(
    "fault", ["hang", *map(nightly, ["cut", "size limit", "no transfer", "heavy loss", "no answer"])]
)
def test_a_transfer_excuses_nothing_but_loss(fault):
    with open_loaded_cluster("qmsnapshot" if fault == "no transfer" else REPLICATION) as (line, task):
        task.hangs = fault == "hang"
        if fault == "cut":
            line.cut_network("private")
        if fault == "heavy loss":
            line.sim.lose("private", 50, "pve2")
        if fault == "no answer":
            line.world.nodes.pvesr_stalled = lambda _name: "timed out"
            line.world.nodes.pvesr_end_stalled = lambda _name, **_options: "timed out"
        if fault == "size limit":
            line.sim.drop_large("private")
        assert "failover" in line.world.ask_status()
        line.watch(line.now + 90, lambda: line.world.watch_runs)
        assert locate_names(line.world) == "public"


@pytest.mark.nightly
def test_a_typed_failover_leaves_a_loaded_network():
    with open_loaded_cluster() as (line, _task):
        assert line.world.run("corosync.failover")["retcode"] == 0 and locate_names(line.world) == "public"


@pytest.mark.parametrize(("setup", "network"), [("guide/2", "private"), nightly("recommended/2", "lan")])
def test_a_replication_excuses_no_loss_under_corosync_or_on_another_network(setup, network):
    with open_watched_cluster(setup, primary_hold=10) as line:
        line.world.nodes.start_task("pve1", REPLICATION)
        line.sim.lose(network, 10)
        line.watch(120, lambda: line.world.watch_runs)
        assert locate_names(line.world) != network


@pytest.mark.nightly
def test_the_failback_from_a_loaded_substitute_does_not_wait_for_its_backup():
    with open_watched_cluster("recommended/2", primary_hold=5, home="auto", healthy_for=30) as line:
        line.cut_network("lan")
        line.watch(120, lambda: line.world.watch_runs)
        line.bring_up("lan")
        line.world.nodes.start_task("pve1")
        line.sim.lose(locate_names(line.world), 10)
        line.begin()
        line.watch(200, lambda: locate_names(line.world) == "lan")
        assert locate_names(line.world) == "lan"


def test_only_the_network_that_was_down_is_called_up_again():
    with open_watched_cluster("recommended/2", primary_hold=5, healthy_for=600) as line:
        line.cut_network("lan")
        line.watch(120, lambda: line.world.watch_runs)
        line.bring_up("lan")
        report = line.world.run("corosync.watch_look")
        assert report["result"] == "watch-healing"
        assert "lan" in report["summary"] and "ring0" not in report["summary"]


def test_a_job_that_runs_every_minute_hides_no_loss_that_outlasts_it():
    with open_watched_cluster("guide/2", protect=True, primary_hold=30) as line:
        nodes = line.world.nodes
        task = nodes.start_task("pve1", REPLICATION)
        nodes.list_running_tasks = lambda name: [task] if name == "pve1" and line.now % 60 < 35 else []
        line.sim.lose("private", 10)
        line.settle()
        line.watch(200, lambda: line.world.watch_runs)
        assert locate_names(line.world) == "public"


@pytest.mark.nightly
@pytest.mark.parametrize("percent", [2, 5, 10])
def test_loss_that_would_follow_the_replication_uses_up_no_failover(percent):
    with open_watched_cluster("guide/3", protect=True, primary_hold=10, at_most=1) as line:
        world = line.world
        for minute in range(1, 4):
            task = world.nodes.start_task("pve1", REPLICATION)
            line.sim.losses = {}
            line.sim.lose(locate_names(world), percent, "pve2")
            line.settle()
            line.watch(60 * minute)
            assert not any(map(line.sim.is_disturbed, world.running))
            task.ends = 0
        assert line.is_unchanged

        line.sim.losses = {}
        line.cut_network("private")
        line.watch(90, lambda: world.watch_runs)
        assert locate_names(world) == "public" and not line.outsiders
