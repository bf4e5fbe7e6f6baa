"""Status names what somebody has done by hand, and its remedy works."""

import re

import pytest
from pve_corosync import render
from pve_corosync.commands import REJOIN
from pve_corosync.masterless.backend import LocalBackend
from pve_corosync.messages import format_message

from tests.support.simulator.simulation import OTHER_KEY

pytestmark = pytest.mark.slow

NODES = ("pve1", "pve2", "pve3")


def read_paragraph(verdict):
    return " ".join([verdict["text"], verdict["command"], *verdict["also"]])


@pytest.mark.parametrize("console", [None, "pve1", "pve3"])
def test_local_mode_beside_a_running_corosync_is_named(plain_world, console):
    world = plain_world(NODES)
    world.sim.daemons["pve3"].local_mode = True
    verdict = world.ask_status(console)
    assert not verdict["ok"] and not verdict["command"]
    assert "systemctl start pve-cluster" in read_paragraph(verdict)
    world.sim.start_pmxcfs("pve3")
    assert world.ask_status(console)["ok"]


@pytest.mark.parametrize("dead", [(), ("vrack", "public")])
def test_local_mode_beside_a_stopped_corosync_ends_before_anything_starts(plain_world, dead):
    world = plain_world(NODES, dead=dead)
    third = world.sim.daemons["pve3"]
    world.sim.harm("pve3", "corosync is stopped")
    third.local_mode = True
    verdict = world.ask_status()
    assert world.messages[verdict["text"]][0] == "local-mode"
    assert not verdict["command"] and "systemctl start" not in read_paragraph(verdict)
    assert format_message("local-mode/one-side", nodes=["pve3"]) in verdict["also"]

    third.local_mode = third.mounted = False
    world.sim.dead.clear()
    world.settle()
    assert world.follow(world.ask_status()["command"])["result"] == "reached"
    assert third.mounted and world.ask_status()["ok"]


def stop_both_services(world, *names):
    for name in names:
        world.sim.harm(name, "corosync is stopped", "/etc/pve is not mounted")
    world.settle()


@pytest.mark.parametrize("console", [None, "pve3"])
def test_a_node_without_etc_pve_rejoins_with_the_file_of_a_failover_that_it_has_missed(plain_world, console):
    world = plain_world(NODES, dead=["vrack"])
    stop_both_services(world, "pve3")
    world.type("salt-run corosync.failover skip=pve3")
    third = world.sim.daemons["pve3"]
    starts = third.starts

    command = world.ask_status(console)["command"]

    assert command.endswith(REJOIN)
    assert world.follow(command, ["pve3"])["result"] == "reached"
    assert third.mounted and third.starts == starts + 1
    assert world.sim.partitions() == [list(NODES)]


def test_a_newer_file_from_local_mode_starts_nothing_and_status_leads_back(plain_world):
    world = plain_world(NODES)
    stop_both_services(world, "pve3")
    third = world.sim.daemons["pve3"]
    third.cluster = re.sub(r"config_version: \d+", "config_version: 50\n  token: 4000", third.cluster)

    assert world.follow(world.ask_status()["command"])["result"] == "refused"
    assert not third.runs

    for _command in ("raise the version on the others", "rejoin"):
        command = world.ask_status()["command"]
        assert command and world.follow(command)["result"] == "reached"
    assert world.ask_status()["ok"]


def test_the_preview_of_a_rejoin_starts_no_pve_cluster(plain_world):
    world = plain_world(NODES)
    stop_both_services(world, "pve3")
    (report,) = world.type(f"salt-call --local {REJOIN} test=True", ["pve3"])
    assert report["result"] == "test" and not world.sim.daemons["pve3"].mounted


def test_a_rejoin_leaves_corosync_stopped_if_pve_cluster_does_not_start(plain_world, monkeypatch):
    world = plain_world(NODES)
    stop_both_services(world, "pve3")
    with monkeypatch.context() as patch:
        patch.setattr(world.nodes, "start_pmxcfs", lambda name: "Job for pve-cluster.service failed")
        (report,) = world.type(f"salt-call --local {REJOIN}", ["pve3"])
    assert report["result"] == "failed" and not world.sim.daemons["pve3"].runs
    assert "pve-not-mounted" in [item["code"] for item in report["findings"]]
    assert world.type(f"salt-call --local {REJOIN}", ["pve3"])[0]["result"] == "reached"


def test_nodes_that_all_lack_etc_pve_wait_for_each_other(plain_world, monkeypatch):
    world = plain_world(NODES[:2])
    stop_both_services(world, *NODES[:2])
    command = world.ask_status()["command"]
    assert command.endswith(REJOIN)

    def start_pve2_meanwhile(_backend, seconds):
        """The same command runs on pve2, where pve-cluster takes longer to start."""
        world.nodes.sleep(seconds)
        world.nodes.start_pmxcfs("pve2")

    monkeypatch.setattr(LocalBackend, "sleep", start_pve2_meanwhile)
    world.follow(command)
    assert world.ask_status()["ok"]


def test_local_mode_on_one_node_hides_no_failover_of_the_others(plain_world):
    world = plain_world(NODES, dead=["vrack"])
    world.sim.harm("pve3", "corosync is stopped")
    world.sim.daemons["pve3"].local_mode = True
    world.follow(world.ask_status()["command"])
    assert world.sim.partitions() == [["pve1", "pve2"]]
    assert world.messages[world.ask_status()["text"]][0] == "local-mode"


def test_expected_votes_that_quorum_does_not_need_are_undone_without_a_run(plain_world):
    world = plain_world(NODES)
    world.power_off("pve3")
    world.pillar["skip"] = ["pve3"]
    world.sim.expect_votes("pve1", 2)
    assert world.ask_status()["command"] == "salt pve1.site.example cmd.run 'pvecm expected 3'"
    world.sim.expect_votes("pve1", 3)
    assert world.ask_status()["ok"]


def test_two_node_on_a_healthy_pair_is_a_risk_and_no_split_brain(plain_world):
    world = plain_world()
    plain = world.sim.daemons["pve1"].local
    for daemon in world.sim.daemons.values():
        daemon.cluster = plain.replace("quorum {\n", "quorum {\n  two_node: 1\n")
        daemon.start(daemon.cluster)
    verdict = world.ask_status()
    assert (verdict["kind"], verdict["command"]) == ("no-failover", "")
    assert "two_node" in verdict["text"] and "force=" not in read_paragraph(verdict)

    world.sim.daemons["pve1"].cluster = plain.replace("config_version: 5", "config_version: 6")
    world.settle()
    world.sim.change(["pve1", "pve2"])
    assert world.ask_status()["kind"] == "healthy"


def copy_key(world, name):
    """Start a node with another key, and then give it the cluster's."""
    daemon = world.sim.daemons[name]
    daemon.key = OTHER_KEY
    daemon.start(daemon.local)
    daemon.key = world.sim.daemons["pve1"].key
    world.settle()


@pytest.mark.parametrize("nodes", [NODES[:2], NODES])
def test_a_copied_key_needs_a_restart(plain_world, nodes):
    world = plain_world(nodes)
    copy_key(world, "pve2")
    command = world.ask_status()["command"]
    assert command == "salt pve2.site.example service.restart corosync"
    world.follow(command)
    assert world.ask_status()["ok"]


def test_a_node_with_a_copied_key_is_not_started_with_an_old_file(plain_world):
    world = plain_world(NODES)
    second = world.sim.daemons["pve2"]
    second.local = second.cluster = second.local.replace("config_version: 5", "config_version: 4")
    copy_key(world, "pve2")
    for _command in range(2):
        world.follow(world.ask_status()["command"])
        assert not second.has_quit
    assert world.ask_status()["ok"]


def test_a_copied_key_does_not_explain_a_network_that_is_down(plain_world):
    world = plain_world(dead=["vrack"])
    copy_key(world, "pve2")
    assert world.follow(world.ask_status()["command"])["do"] == "failover"
    assert world.sim.partitions() == [["pve1", "pve2"]]


def test_status_shows_no_error_for_each_node_that_a_run_holds(plain_world):
    world = plain_world(NODES)
    world.nodes.busy = dict.fromkeys(NODES, "17")
    world.nodes.locked_at = dict.fromkeys(NODES, world.nodes.clock)
    for line in ("salt-run corosync.status", "salt-call --local corosync.status"):
        (report,) = world.type(line, ["pve1"])
        screen = "\n".join(render.format_report(report, 500))
        assert [item["code"] for item in report["findings"]].count("run-busy") == 3
        assert "run-busy" not in screen and screen.count("corosync.finish 17") == 1


def test_a_link_on_an_old_subnet_stays_only_until_the_skipped_node_is_removed(plain_world):
    world = plain_world(NODES)
    for number, name in enumerate(NODES, 1):
        world.sim.renumber("vrack", name, f"10.77.0.{number}")
        world.pillar["nodes"][name]["addresses"]["vrack"] = f"10.77.0.{number}"
        world.sim.daemons[name].published = f"10.77.0.{number}"
    world.power_off("pve3")
    world.pillar["skip"] = ["pve3"]
    world.follow(world.ask_status()["command"])
    assert any("10.66.0.1" in note and "pve3" in note for note in world.ask_status()["also"])

    assert world.run("corosync.remove", "pve3")["result"] == "removed"
    del world.pillar["skip"], world.pillar["nodes"]["pve3"]
    world.type(world.ask_status()["command"])
    assert world.ask_status()["ok"] and "10.66.0." not in world.sim.daemons["pve1"].text
