"""The runners for the steps by hand work on a cluster that has failed over, and need no layout."""

import pytest
from pve_corosync.render import format_report

from tests.support.incidents import rules
from tests.support.manual_commands import read_guide_steps
from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


def list_routes(world):
    return rules.find_routes(world.sim, world.running)


def fail_over(line, network, **options):
    line.cut_network(network)
    report = line.world.run("corosync.failover", **options)
    assert report["retcode"] == 0
    return report["layout"]


@pytest.mark.parametrize(
    ("setup", "protect", "network"),
    [("guide/2", False, "private"), ("guide/2", True, "private"), ("recommended/2", True, "lan")],
)
def test_each_runner_of_the_table_succeeds_and_stays_on_the_failover(setup, protect, network):
    runners = [step for step in read_guide_steps() if step.startswith("salt-run")]
    assert "salt-run corosync.update_certs" in runners
    with open_watched_cluster(setup, protect) as line:
        layout = fail_over(line, network)
        routes = list_routes(line.world)
        for step in runners:
            command = step.replace("LAYOUT", layout)
            (report,) = line.world.type(command)
            assert (report["retcode"], report["layout"]) == (0, layout), format_report(report)
            assert list_routes(line.world) == routes


@pytest.mark.parametrize(
    ("setup", "network", "skip"),
    [("recommended/2", "bulk", None), ("recommended/2", "ring0", None), ("guide/3", "private", "pve3")],
)
def test_each_phase_succeeds_after_a_failover_that_has_moved_only_a_part(setup, network, skip):
    with open_watched_cluster(setup, protect=True) as line:
        if skip:
            line.world.power_off(skip)
        fail_over(line, network, skip=skip)
        routes = list_routes(line.world)
        for phase in ("move_primary", "update_certs", "reload_services", "replicate"):
            report = line.world.run(f"corosync.{phase}", skip=skip)
            assert report["retcode"] == 0, format_report(report)
        assert list_routes(line.world) == routes


def test_the_names_follow_links_that_were_moved_alone():
    with open_watched_cluster("guide/2") as line:
        line.cut_network("private")
        assert line.world.run("corosync.apply", "degraded")["retcode"] == 0
        assert line.world.run("corosync.update_certs")["layout"] == "nominal"  # where the names still are
        assert line.world.run("corosync.move_primary", test=True)["layout"] == "degraded"
        assert line.world.run("corosync.move_primary")["retcode"] == 0
        assert set(list_routes(line.world).values()) == {"public"}


@pytest.mark.parametrize(
    ("setup", "network", "runners"),
    [("guide/2", "private", ["apply", "move_primary"]), ("recommended/2", "lan", ["move_primary"])],
)
def test_the_names_return_once_the_pillars_links_run_and_its_network_is_up(setup, network, runners):
    with open_watched_cluster(setup) as line:
        routes = list_routes(line.world)
        fail_over(line, network)
        line.bring_up(network)
        for runner in runners:
            assert line.world.run(f"corosync.{runner}", "nominal")["retcode"] == 0
        assert list_routes(line.world) == routes


def test_a_named_layout_that_does_not_run_is_refused_in_plain_words():
    with open_watched_cluster("guide/2", protect=True) as line:
        fail_over(line, "private")
        report = line.world.run("corosync.move_primary", "nominal")
        (text,) = [item["text"] for item in report["findings"] if item["code"] == "links-not-ready"]
        assert "knet_link_priority 2" in text and "{" not in text


@pytest.mark.parametrize("network", ["lan", pytest.param("bulk", marks=pytest.mark.nightly)])
def test_a_move_to_the_pillars_layout_fails_while_the_network_is_down_and_succeeds_afterwards(network):
    with open_watched_cluster("recommended/2") as line:
        home = list_routes(line.world)
        fail_over(line, network)
        away = list_routes(line.world)
        report = line.world.run("corosync.move_primary", "nominal")
        assert (report["retcode"], report["layout"], list_routes(line.world)) == (1, "nominal", away)
        line.sim.lose(network, 10)
        line.bring_up(network)
        assert line.world.run("corosync.move_primary")["retcode"] == 0 and list_routes(line.world) == away
        report = line.world.run("corosync.move_primary", "nominal")
        assert (report["retcode"], report["layout"], list_routes(line.world)) == (0, "nominal", home)
