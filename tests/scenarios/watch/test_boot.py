"""The armed watch after a power cut or a reboot: what is not up yet has not failed."""

import pytest

from tests.support.simulator import simulation
from tests.support.simulator.simulated_daemon import read_return_s
from tests.support.simulator.timeline import NEVER, begins_like, open_watched_cluster

pytestmark = pytest.mark.slow


def check_left_alone(line, **delays):
    line.cut_power(**delays)
    line.watch(max(delays.values()) + 60)
    assert line.is_unchanged and not line.outsiders
    assert line.reports[-1]["result"] == "watch-healthy"


@pytest.mark.parametrize("last_boot", [90, 0], ids=["a node is late too", "all nodes are up"])
def test_the_timers_stay_while_the_fallback_is_late(last_boot):
    with open_watched_cluster("recommended/3", protect=True) as line:
        check_left_alone(line, ring1=60, pve3=last_boot)


def test_late_rings_cause_no_failover_without_the_slowest_node():
    with open_watched_cluster("recommended/3", home="auto") as line:
        check_left_alone(line, ring0=60, ring1=60, pve3=90)


@pytest.mark.parametrize("late", [60, 280])
def test_a_late_switch_moves_nothing(late):
    with open_watched_cluster("guide/3") as line:
        check_left_alone(line, private=late)


def test_the_names_stay_while_their_network_is_late_and_the_rings_have_quorum():
    with open_watched_cluster("recommended/3") as line:
        check_left_alone(line, lan=200)


def test_a_late_port_of_one_node_moves_nothing_while_the_others_write():
    with open_watched_cluster("guide/3") as line:
        line.sim.dead |= {("private", "pve3", peer) for peer in ("pve1", "pve2")}
        line.cut_power()
        line.watch(200)
        assert line.is_unchanged and line.outsiders == ["pve3"]


@pytest.mark.parametrize("delays", [{}, {"pve3": NEVER}], ids=["all nodes boot", "a node stays off"])
def test_a_network_that_stays_down_is_left_when_the_grace_ends(delays):
    with open_watched_cluster("guide/3") as line:
        line.cut_power(private=NEVER, **delays)
        line.watch(420, lambda: not line.outsiders)
        assert not line.outsiders
        assert 300 <= line.reports[-1]["times"]["links"] - simulation.NOW - line.start < 330


@pytest.mark.parametrize(("grace", "due"), [(0, 15), ("2m", 120)])
def test_the_pillar_sets_the_grace(grace, due):
    with open_watched_cluster("guide/3", boot_grace=grace) as line:
        line.cut_power(private=NEVER)
        line.watch(420, lambda: not line.outsiders)
        assert due <= line.reports[-1]["times"]["links"] - simulation.NOW - line.start < due + 30


def test_the_grace_counts_from_the_first_node_that_has_booted():
    with open_watched_cluster("guide/3") as line:
        line.cut_power(private=NEVER, pve2=100, pve3=200)
        line.watch(420, lambda: line.now > 200 and not line.outsiders)
        assert not line.outsiders
        assert 300 <= line.reports[-1]["times"]["links"] - simulation.NOW - line.start < 330


def test_one_node_that_has_run_for_long_ends_the_grace():
    with open_watched_cluster("guide/3") as line:
        for name in ("pve2", "pve3"):
            line.world.power_off(name)
            line.world.boot(name)
        line.cut_network("private")
        line.watch(60, lambda: not line.outsiders)
        assert not line.outsiders


def test_writes_that_have_worked_since_the_boot_are_restored_at_once_and_failed_back():
    """HA's watchdog may run, however young the nodes are."""
    with open_watched_cluster("guide/3", home="auto", healthy_for=20) as line:
        line.cut_power()
        line.watch(30)
        line.cut_network("private")
        line.watch(60, lambda: not line.outsiders)
        assert line.reports[-1]["times"]["links"] - simulation.NOW - line.start <= 12
        line.bring_up("private")
        line.watch(line.now + 120)
        assert [layout for layout, _skip in line.world.watch_runs] == ["degraded", "nominal"]


def test_an_open_watchdog_ends_the_grace_although_corosync_has_forgotten_its_members():
    with open_watched_cluster("guide/3") as line:
        line.cut_power(private=NEVER)
        line.sim.daemons["pve1"].ha = {"armed": True, "configured": True}
        line.watch(30)
        assert "watch-failover" in [report["result"] for report in line.reports]


def test_one_check_that_mistakes_a_new_member_for_a_lost_one_ends_no_grace():
    with open_watched_cluster("guide/3") as line:
        line.cut_power(private=NEVER)
        line.watch(60)
        daemon, publish = line.sim.daemons["pve1"], line.world.publish

        def publish_and_forget(*args):
            events = publish(*args)
            daemon.met = frozenset()
            return events

        daemon.met, line.world.publish = frozenset({"pve1", "pve2"}), publish_and_forget
        assert line.world.run("corosync.watch_look")["result"] == "watch-booting"
        assert line.world.events[-2][0].endswith("/watch-second-look") and line.is_unchanged


def see_outage(line):
    """Have the watch see the ring fail, and not end that."""
    line.world.pillar["watch"]["failover"] = None
    line.cut_network("private")
    line.watch(20)
    line.world.pillar["watch"]["failover"] = "auto"


def test_after_a_reset_by_ha_the_watch_waits_only_for_the_last_node():
    with open_watched_cluster("guide/3") as line:
        see_outage(line)
        line.cut_power(dark_s=120, pve3=90)
        line.watch(89)
        assert line.is_unchanged
        line.watch(150, lambda: not line.outsiders)
        assert not line.outsiders and line.world.watch_runs == [("degraded", [])]


@pytest.mark.parametrize(("is_repaired", "dark_s"), [(True, 120), (False, 86400)], ids=["over", "old"])
def test_an_earlier_outage_is_no_reset_by_ha(is_repaired, dark_s):
    with open_watched_cluster("guide/3") as line:
        see_outage(line)
        if is_repaired:
            line.bring_up("private")
            line.watch(line.now + 20)
        line.cut_power(dark_s, private=100)
        line.watch(160)
        assert line.is_unchanged and not line.outsiders


def test_a_second_power_cut_within_the_grace_is_no_reset_by_ha():
    with open_watched_cluster("guide/3") as line:
        line.cut_power(private=NEVER)
        line.watch(100)
        line.cut_power(dark_s=30, private=100)
        line.watch(160)
        assert line.is_unchanged and not line.outsiders


def test_the_watch_and_status_say_what_they_wait_for_and_a_typed_failover_does_not_wait():
    with open_watched_cluster("guide/3") as line:
        line.cut_power(private=NEVER, pve3=NEVER)
        line.watch(50)
        decision = line.reports[-1]["decision"]
        assert (decision["code"], decision["do"], decision["severity"]) == (
            "watch-booting",
            "wait",
            "warning",
        )
        assert "private" in decision["text"] and "pve3" in decision["text"]
        verdict = line.world.ask_status()
        assert begins_like(verdict["text"], "watch/boot-grace")
        assert verdict["command"] == decision["remedy"] == "salt-run corosync.failover skip=pve3"
        assert line.world.follow(verdict["command"])["retcode"] == 0
        assert not line.outsiders and line.now < 200


def test_a_clock_that_is_set_forward_does_not_end_healthy_for(monkeypatch):
    with open_watched_cluster("guide/3", home="auto") as line:
        line.cut_network("private")
        line.watch(60)
        line.bring_up("private")
        line.watch(200)
        monkeypatch.setattr(simulation, "NOW", simulation.NOW + 7200)
        line.watch(600)
        assert len(line.world.watch_runs) == 1
        line.watch(760)
        assert [layout for layout, _skip in line.world.watch_runs] == ["degraded", "nominal"]


def reboot_with_late_ports(line, *networks, node="pve3"):
    """Reboot one node, whose ports on some networks do not forward; return those paths."""
    paths = {(network, node, peer) for network in networks for peer in line.sim.daemons if peer != node}
    line.world.power_off(node)
    line.settle()
    line.watch(line.now + 60)
    line.sim.dead |= paths
    line.bring_up(node)
    line.begin()
    return paths


def list_results(line):
    return [report["result"] for report in line.reports]


def time_first_run(line, limit):
    """Return the second at which the watch's first run has changed the links."""
    line.settle()
    line.watch(limit, lambda: any(report.get("steps") for report in line.reports))
    times = [report["times"]["links"] for report in line.reports if report.get("steps")]
    return times[0] - simulation.NOW - line.start if times else NEVER


def has_timers(line):
    return bool(read_return_s(line.sim.daemons["pve1"].options[0]))


@pytest.mark.parametrize(
    ("setup", "protect", "networks"),
    [
        ("recommended/3", True, ["ring0", "ring1"]),
        ("recommended/3", True, ["lan"]),
        ("guide/3", True, ["private"]),
        ("guide/3", False, ["private"]),
    ],
)
def test_a_node_whose_ports_forward_late_after_its_reboot_moves_nothing(setup, protect, networks):
    with open_watched_cluster(setup, protect) as line:
        paths = reboot_with_late_ports(line, *networks)
        line.watch(50)
        assert line.reports[-1]["result"] == "watch-booting"
        assert begins_like(line.world.ask_status()["text"], "watch/boot-grace")
        line.sim.dead -= paths
        line.settle()
        line.watch(200)
        assert line.is_unchanged and not line.outsiders
        assert line.reports[-1]["result"] == "watch-healthy"


def test_a_port_that_stays_down_is_left_when_the_grace_of_its_node_ends():
    with open_watched_cluster("guide/3") as line:
        reboot_with_late_ports(line, "private")
        assert 300 <= time_first_run(line, 420) < 330 and not line.outsiders


def test_a_late_port_on_the_substitute_causes_no_second_failover():
    with open_watched_cluster("recommended/3") as line:
        line.cut_network("ring0", "ring1")
        line.watch(60)
        reboot_with_late_ports(line, "lan")
        line.watch(200)
        assert line.is_unchanged and line.reports[-1]["result"] == "watch-booting"


def test_a_late_port_gets_no_grace_if_the_older_node_has_no_quorum():
    with open_watched_cluster("guide/2") as line:
        reboot_with_late_ports(line, "private", node="pve2")
        assert time_first_run(line, 60) < 30 and not line.outsiders


def test_a_young_node_that_loses_its_quorum_gets_no_grace():
    with open_watched_cluster("guide/3") as line:
        reboot_with_late_ports(line)
        line.watch(30)
        line.begin()
        line.sim.dead |= {("private", "pve3", "pve1"), ("private", "pve3", "pve2")}
        assert time_first_run(line, 60) < 20 and not line.outsiders


def test_a_fault_between_older_nodes_gets_no_grace_beside_a_late_port():
    with open_watched_cluster("recommended/3", protect=True) as line:
        reboot_with_late_ports(line, "lan")
        line.sim.dead.add("lan")
        assert time_first_run(line, 120) < 60


def test_a_late_port_delays_the_failover_and_not_the_lift_of_the_timers():
    with open_watched_cluster("recommended/3", protect=True) as line:
        reboot_with_late_ports(line, "ring1", "lan")
        assert time_first_run(line, 120) < 45 and not has_timers(line)
        line.watch(200)
        assert "watch-failover" not in list_results(line)


@pytest.mark.parametrize("networks", [["ring1"], ["ring1", "lan"]])
def test_a_fallback_that_has_worked_since_a_power_cut_gets_no_grace(networks):
    with open_watched_cluster("recommended/3", protect=True) as line:
        line.cut_power()
        line.watch(40)
        line.cut_network(*networks)
        assert time_first_run(line, 60) < 12 and not has_timers(line)
        line.watch(200)
        assert "watch-failover" not in list_results(line)
