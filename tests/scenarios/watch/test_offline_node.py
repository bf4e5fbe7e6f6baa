"""While a node is off, the watch moves names and migration, and leaves the links until that node is back."""

import pytest

from tests.support.incidents.reinstallation import add_reactor, reinstall
from tests.support.incidents.rules import Judge
from tests.support.simulator.simulated_daemon import read_return_s
from tests.support.simulator.timeline import NEVER, open_watched_cluster

pytestmark = pytest.mark.slow


def list_files(line):
    return {text for daemon in line.sim.daemons.values() for text in (daemon.local, daemon.cluster)}


def fail_while_off(line, network, *nodes):
    """Cut a network while some nodes are off, and see the traffic leave it with no change of a file."""
    before = list_files(line)
    for node in nodes:
        line.world.power_off(node)
    line.cut_network(network)
    line.watch(150)
    assert [report["retcode"] for report in line.reports if report.get("steps")] == [0]
    assert list_files(line) == before and not line.outsiders
    Judge(line.world).check_traffic()


def check_complete(line):
    """The last link has lost its timers, and a run to the failover's layout has nothing left to do."""
    Judge(line.world).check_traffic()
    assert len(list_files(line)) == 1 and not line.outsiders
    assert not any(map(read_return_s, line.sim.daemons["pve1"].options.values()))
    assert not line.world.run("corosync.plan", line.world.watch_runs[0][0])["steps"]


@pytest.mark.parametrize(
    ("design", "network", "failover"),
    [
        ("guide", "private", "auto"),
        ("guide", "private", "degraded"),
        ("home lab", "cable", "auto"),
        ("home lab", "lan", "auto"),
    ],
)
def test_the_node_boots_unaided_the_failover_is_completed_and_the_failback_restores_all(
    design, network, failover
):
    with open_watched_cluster(f"{design}/3", True, failover=failover, home="auto", healthy_for=60) as line:
        fail_while_off(line, network, "pve3")
        line.bring_up("pve3")
        line.watch(line.now + 120)
        check_complete(line)
        assert "corosync.apply" not in line.world.called
        assert line.world.run("corosync.watch")["watch"]["failovers"] == 1
        line.bring_up(network)
        line.watch(line.now + 300)
        assert line.reports[-1]["result"] == "watch-healthy" and line.world.ask_status()["kind"] == "healthy"
        assert read_return_s(line.sim.daemons["pve1"].options[0])


@pytest.mark.parametrize(("design", "network"), [("guide", "private"), ("home lab", "cable")])
def test_traffic_leaves_a_dead_network_after_a_power_cut_although_a_node_stays_off(design, network):
    with open_watched_cluster(f"{design}/3", protect=True) as line:
        before = list_files(line)
        line.cut_power(**{network: NEVER}, pve3=NEVER)
        line.watch(480, lambda: bool(line.world.watch_runs))
        Judge(line.world).check_traffic()
        assert list_files(line) == before and not line.outsiders


@pytest.mark.parametrize("protect", [False, True])
def test_migration_leaves_a_line_of_cables_while_the_node_in_its_middle_is_off(protect):
    """That node forwards the packets of the others, so the network returns with it."""
    with open_watched_cluster("home lab, cable as link 1/3", protect, home="auto", healthy_for=60) as line:
        fail_while_off(line, "cable", "pve2")
        line.sim.repair("cable")
        line.bring_up("pve2")
        assert not line.outsiders
        line.watch(line.now + 300)
        assert line.reports[-1]["result"] == "watch-healthy" and line.world.ask_status()["kind"] == "healthy"
        assert "10.2.0." in line.world.nodes.datacenter_cfg


def test_highstate_meanwhile_does_not_lock_the_node_out():
    with open_watched_cluster("guide/3", protect=True) as line:
        fail_while_off(line, "private", "pve3")
        before = list_files(line)
        line.world.highstate("pve1")
        assert list_files(line) == before
        Judge(line.world).check_traffic()


def test_a_failover_is_no_longer_active_once_an_edit_by_hand_prefers_the_failed_network():
    with open_watched_cluster("home lab, cable as link 1/3") as line:
        fail_while_off(line, "cable", "pve3")
        assert line.world.run("corosync.status")["in_force"] == ["avoid-cable"]
        for name in line.world.running:
            daemon = line.sim.daemons[name]
            text = daemon.local.replace(f"config_version: {daemon.version}", "config_version: 99")
            text = text.replace("linknumber: 1\n", "linknumber: 1\n    knet_link_priority: 99\n")
            daemon.local = daemon.cluster = text
        line.sim.change(line.world.running)
        assert "avoid-cable" not in line.world.run("corosync.status")["in_force"]


def test_a_change_of_the_links_is_no_longer_active_once_the_old_file_is_restored_by_hand():
    with open_watched_cluster("minimum/3") as line:
        daemon = line.sim.daemons["pve1"]
        old = daemon.local.replace(f"config_version: {daemon.version}", "config_version: 99")
        line.cut_network("ring0")
        assert line.world.run("corosync.apply", "avoid-ring0")["steps"]
        for daemon in line.sim.daemons.values():
            daemon.local = daemon.cluster = old
        line.sim.change(line.world.running)
        assert "avoid-ring0" not in line.world.run("corosync.status")["in_force"]


def test_the_links_wait_for_the_last_of_two_nodes():
    with open_watched_cluster("guide/5", protect=True) as line:
        fail_while_off(line, "private", "pve4", "pve5")
        before = list_files(line)
        line.bring_up("pve4")
        line.watch(line.now + 120)
        Judge(line.world).check_traffic()
        assert list_files(line) == before
        line.bring_up("pve5")
        line.watch(line.now + 120)
        check_complete(line)


def test_a_derived_layout_stands_in_for_one_of_the_pillar_that_has_other_links():
    with open_watched_cluster("recommended/3") as line:
        links = {0: {"network": "ring0"}, 1: {"network": "bulk"}}
        line.world.pillar["layouts"]["nominal"]["links"][1] = {"network": "lan"}
        line.world.pillar["layouts"]["degraded"] = {"links": links, "primary": "bulk"}
        assert line.world.run("corosync.apply")["retcode"] == 0
        fail_while_off(line, "lan", "pve3")
        assert line.world.watch_runs[0][0].startswith("avoid-lan")


def test_an_outage_after_the_move_still_changes_the_links():
    with open_watched_cluster("recommended/3", protect=True) as line:
        fail_while_off(line, "lan", "pve3")
        line.cut_network("ring0", "ring1")
        line.watch(40, lambda: not line.outsiders)
        assert not line.outsiders


def test_a_node_that_is_reinstalled_meanwhile_joins_by_its_highstate():
    with open_watched_cluster("home lab/3", protect=True) as line:
        add_reactor(line.world)
        fail_while_off(line, "cable", "pve3")
        reinstall(line.world, "pve3")
        assert all(row["result"] for row in line.world.highstate("pve3").values())
        line.watch(line.now + 60)
        check_complete(line)


def test_a_typed_failback_needs_no_completed_failover():
    with open_watched_cluster("home lab/3", protect=True) as line:
        fail_while_off(line, "cable", "pve3")
        line.world.run("corosync.watch", pause=3600)
        line.bring_up("cable")
        line.bring_up("pve3")
        line.watch(line.now + 60)
        assert line.world.follow(line.world.ask_status()["command"])["retcode"] == 0
        assert line.world.ask_status()["kind"] == "healthy"
