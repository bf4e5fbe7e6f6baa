"""A backup fills a queue on the only link, and single lost pings take that link down again and again."""

import pytest
from pve_corosync.watch import cycle

from tests.support.incidents.flap_counts import report_flapping
from tests.support.incidents.rules import Judge
from tests.support.simulator.timeline import NEVER, open_watched_cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def world(design_world):
    built = design_world("guide/2/generated")
    built.pillar["watch"] = {"failover": "auto"}
    return built


def look(world):
    return world.run("corosync.watch_look")["result"]


@pytest.mark.parametrize(
    ("lost", "percent", "result"),
    [
        pytest.param(4, 0, "watch-backup-dead", id="single pings"),
        pytest.param(7, 1, "watch-backup-dead", id="single pings and test packets"),
        pytest.param(9, 0, "watch-failover", id="short cuts"),
        pytest.param(7, 5, "watch-failover", id="real loss"),
    ],
)
def test_the_only_link_is_not_left_for_the_single_packets_that_a_backup_costs(world, lost, percent, result):
    world.sim.lose("private", percent)
    counts = {"0": {"failures": 3, "sent": 120, "lost": lost}}
    report_flapping(world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
    assert look(world) == result
    if result != "watch-failover":
        assert not world.watch_runs
        world.sim.dead.add("private")
        world.settle()
        assert look(world) == "watch-failover"


@pytest.mark.parametrize(
    ("failures", "lost", "fault", "result"),
    [
        pytest.param(4, 4, "", "watch-backup-dead", id="single pings"),
        pytest.param(4, 4, "writes hang", "watch-failover", id="writes hang"),
        pytest.param(4, 4, "cut", "watch-failover", id="a cut"),
        pytest.param(3, 9, "", "watch-failover", id="short cuts"),
        pytest.param(18, 23, "", "watch-failover", id="the pings of 10 % loss"),
    ],
)
def test_the_pings_decide_if_no_test_packet_returns(world, failures, lost, fault, result):
    """A filter drops them, or nodes under load miss each other's exchange."""
    world.sim.no_echo = frozenset({"private"})
    world.sim.close_test_ports("private")
    counts = {"0": {"failures": failures, "sent": 120, "lost": lost}}
    report_flapping(world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
    if fault == "cut":
        world.sim.dead.add("private")
        world.settle()
    if fault == "writes hang":
        world.sim.lose("private", 5)
    assert look(world) == result


def test_a_link_that_loses_single_packets_is_left_once_a_write_hangs(world):
    counts = {"0": {"failures": 3, "sent": 120, "lost": 4}}
    report_flapping(world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
    time_write = world.nodes.corosync_time_write
    world.nodes.corosync_time_write = lambda name: time_write(name) | {"write_hangs": name == "pve1"}
    assert look(world) == "watch-failover"


@pytest.mark.parametrize("failover", ["auto", "degraded"])
def test_a_backup_that_congests_the_substitute_does_not_hasten_the_failback(failover):
    with open_watched_cluster("guide/2", failover=failover, home="auto", healthy_for=600) as line:
        line.cut_network("private")
        line.watch(40)
        line.world.nodes.start_task("pve2", seconds=6000)
        line.bring_up("private")
        line.watch(200)
        assert line.reports[-1]["result"] == "watch-healing"
        counts = {"0": {"failures": 3, "sent": 120, "lost": 4}}
        report_flapping(line.world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
        assert look(line.world) == "watch-backup-dead" and len(line.world.watch_runs) == 1


@pytest.mark.parametrize("mistake", ["a wrong address", "an invalid key"])
def test_congestion_starts_no_failback_with_a_pillar_that_would_refuse_the_command(mistake):
    with open_watched_cluster("guide/2", home="auto", healthy_for=60) as line:
        line.cut_network("private")
        line.watch(40)
        if mistake == "a wrong address":
            line.world.pillar["nodes"]["pve2"]["addresses"]["private"] += "2"
        else:
            line.world.pillar["knet_mtu"] = "big"
        line.bring_up("private")
        line.watch(200)
        counts = {"0": {"failures": 3, "sent": 120, "lost": 4}}
        report_flapping(line.world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
        look(line.world)
        assert len(line.world.watch_runs) == 1
        before = line.describe()
        assert line.world.type("salt-run corosync.failback")[0]["retcode"] and line.describe() == before
        line.sim.lose("public", 30)
        line.watch(line.now + 60)
        names = {line.sim.nets[address] for address in line.world.nodes.published().values()}
        assert names == {"private"}, "an outage does not wait for the pillar"


def congest_link_0(world):
    """Have single lost pings take down link 0 of pve1, until the links change."""
    counts = {"0": {"failures": 3, "sent": 120, "lost": 4}}
    to_pve1 = {"pve1": counts}
    report_flapping(world, {"pve1": {"pve2": counts, "pve3": counts}, "pve2": to_pve1, "pve3": to_pve1})


def test_status_names_the_rejoin_of_a_stopped_node_beside_a_congested_ring():
    with open_watched_cluster("recommended/3", False) as line:
        line.world.sim.daemons["pve3"].runs = False
        line.world.settle()
        counts = {"0": {"failures": 3, "sent": 120, "lost": 4}}
        report_flapping(line.world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
        assert "rejoin=True" in line.world.ask_status()["command"]


@pytest.mark.parametrize(("protect", "network"), [(False, "lan"), (False, "bulk"), (True, "lan")])
def test_names_and_migration_leave_a_network_that_is_down_beside_a_congested_ring(protect, network):
    with open_watched_cluster("recommended/3", protect, primary_hold=30) as line:
        congest_link_0(line.world)
        line.cut_network(network)
        line.watch(90, lambda: line.world.watch_runs)
        assert line.reports[-1]["result"] == "watch-failover" and line.reports[-1]["retcode"] == 0
        times = line.reports[-1]["times"]
        assert 30 <= times["decided"] - times["dead_since"] < 40
        Judge(line.world).check_traffic()


@pytest.mark.parametrize(
    ("network", "seconds"), [("lan", 15), ("ring1", NEVER)], ids=["short", "a backup link"]
)
def test_a_fault_that_needs_no_failover_causes_none_beside_a_congested_ring(network, seconds):
    with open_watched_cluster("recommended/3") as line:
        congest_link_0(line.world)
        line.cut_network(network)
        line.pending = [(seconds, network)]
        line.watch(60)
        assert line.is_unchanged and line.reports[-1]["result"] == "watch-backup-dead"


def test_a_network_that_is_down_is_reported_if_only_a_congested_one_is_left():
    with open_watched_cluster("home lab/3") as line:
        congest_link_0(line.world)
        line.cut_network("cable")
        report = line.world.run("corosync.watch_look")
        assert "cable" in report["summary"] and report["decision"]["again_in"] == cycle.LOAD_CHECK_S


@pytest.mark.parametrize(("percent", "checks"), [(5, 2), (10, 1)])
def test_only_a_slight_loss_that_the_beacons_have_seen_for_long_is_measured_twice(world, percent, checks):
    world.sim.lose("private", percent)
    world.run("corosync.status")  # the simulated beacons see a fault from the first command on
    world.nodes.sleep(10)
    assert look(world) == "watch-failover"
    assert world.called[: world.called.index("corosync.stage")].count("corosync.watch_facts") == checks
