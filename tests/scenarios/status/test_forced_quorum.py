"""No command and no screen takes away a quorum that somebody has restored by hand."""

from dataclasses import replace

import pytest
from pve_corosync import render
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.planning import plan_request

from tests.support.builders.clusters import as_cluster
from tests.support.incidents.reinstallation import reinstall
from tests.support.simulator.simulated_daemon import version_of
from tests.support.simulator.simulated_minion import Minion

pytestmark = pytest.mark.slow

TWO_NODE = ("quorum {\n", "quorum {\n  two_node: 1\n")
#: how the owner has restored quorum -> the edit of the local file, and the setting that screens must name.
REPAIRS = {
    "expected": (None, "pvecm expected 1"),
    "two-node": (TWO_NODE, "two_node"),
    "arbiter-gone": (TWO_NODE, "two_node"),
    "second-vote": (("quorum_votes: 1", "quorum_votes: 2"), "quorum_votes"),
    "literal": (("quorum {\n", "quorum {\n  expected_votes: 1\n"), "expected_votes"),
}
FAILOVER = "salt-run corosync.failover degraded"
MOVE_PRIMARY = "salt-run corosync.move_primary degraded"


@pytest.fixture
def survivor(plain_world):
    """Return a function that opens a pair whose second node is off and skipped, after one of REPAIRS."""

    def open_survivor(repair):
        world = plain_world()
        first = world.sim.daemons["pve1"]
        plain = first.local
        if repair == "arbiter-gone":
            world.sim.add_qdevice("mute")
            world.sim.stop_qdevice("pve1")
        world.power_off("pve2")
        world.pillar["skip"] = ["pve2"]
        if edit := REPAIRS[repair][0]:
            first.start(plain.replace(*edit, 1))
        if repair in ("expected", "arbiter-gone"):
            world.sim.expect_votes("pve1", 1)
        world.settle()
        assert world.sim.has_quorum("pve1") and (first.local != first.cluster) == bool(edit)
        return world

    return open_survivor


def find_errors(report):
    return {item["code"]: item for item in report["findings"] if item["severity"] == "error"}


def read_notes(verdict):
    return " ".join(verdict["also"])


def publish_local_file(world):
    first = world.sim.daemons["pve1"]
    version = version_of(first.local)
    first.cluster = first.local.replace(f"config_version: {version}", f"config_version: {version + 1}")
    world.settle()
    world.sim.change(["pve1"])


def test_a_lone_pmxcfs_replaces_the_local_edit_only_when_it_starts(survivor):
    world = survivor("two-node")
    world.sim.start_pmxcfs("pve1")
    assert not world.sim.has_quorum("pve1")


@pytest.mark.parametrize("repair", REPAIRS)
def test_no_way_in_reloads_the_survivor(survivor, repair):
    world = survivor(repair)
    first = world.sim.daemons["pve1"]
    before = first.local, first.cluster, first.starts
    for line in (
        FAILOVER,
        "salt-run corosync.restart",
        "salt-call --local corosync.apply degraded degraded=True",
    ):
        (report,) = world.type(line, ["pve1"])
        assert find_errors(report)["ends-quorum"]["data"]["setting"] == REPAIRS[repair][1], line
    world.type("salt-run corosync.failback skip=pve2")
    world.type("salt-run corosync.move_primary nominal")
    world.highstate("pve1")
    world.pillar["watch"] = {"failover": True, "home": "auto"}
    for _check in range(3):
        world.type("salt-run corosync.watch_look")
        world.nodes.sleep(60)
    assert world.sim.has_quorum("pve1") and (first.local, first.cluster, first.starts) == before


@pytest.mark.parametrize("repair", REPAIRS)
def test_the_force_that_move_primary_offers_keeps_quorum(survivor, repair):
    """pmxcfs keeps running, so it does not replace an edited file."""
    world = survivor(repair)
    assert "links-not-ready" in find_errors(world.type(MOVE_PRIMARY)[0])
    edited = world.sim.daemons["pve1"].local
    world.type(f"{MOVE_PRIMARY} force=links-not-ready")
    assert world.sim.has_quorum("pve1") and world.sim.daemons["pve1"].local == edited
    assert world.sim.nets[world.sim.daemons["pve1"].published] == "public"


def test_the_state_for_the_names_keeps_a_quorum_that_rests_on_an_edit(survivor):
    world = survivor("two-node")
    state = Minion(world.nodes, "pve1", world.pillar).apply_state("pve_node.primary", layout="degraded")
    assert world.sim.has_quorum("pve1") and state["result"] is True
    assert world.sim.nets[world.sim.daemons["pve1"].published] == "public"


@pytest.mark.parametrize("is_skipped", [True, False])
@pytest.mark.parametrize("repair", REPAIRS)
def test_status_names_the_setting_and_no_run(survivor, repair, is_skipped):
    world = survivor(repair)
    if not is_skipped:
        del world.pillar["skip"]
    for console in (None, "pve1"):
        verdict = world.ask_status(console)
        assert REPAIRS[repair][1] in " ".join([verdict["text"], *verdict["also"]])
        assert not verdict["ok"] and "corosync." not in verdict["command"]


def test_a_failback_without_steps_does_not_name_itself(survivor):
    (report,) = survivor("expected").type("salt-run corosync.failback")
    screen = " ".join(render.format_report(report, 500))
    assert report["retcode"] and "pvecm expected 1" in screen and "corosync.failback" not in screen


@pytest.mark.parametrize("repair", REPAIRS)
def test_the_removal_that_status_offers_keeps_quorum(survivor, repair):
    world = survivor(repair)
    remove = "salt-run corosync.remove pve2"
    remedy = world.ask_status()["also"][0]
    assert remove in remedy
    if repair not in ("expected", "literal"):  # a removal takes expected_votes out by itself
        assert find_errors(world.run("corosync.remove", "pve2"))["remove-not-level"]["remedy"] in remedy
        publish_local_file(world)
    assert world.type(remove)[0]["result"] == "removed"
    assert world.sim.has_quorum("pve1")


@pytest.mark.parametrize("repair", ["two-node", "second-vote"])
def test_the_rebuild_of_the_other_node_waits_only_for_the_local_edit_to_be_published(survivor, repair):
    world = survivor(repair)
    del world.pillar["skip"]
    reinstall(world, "pve2")
    rebuild = "salt-run corosync.rebuild pve2"

    refusal = find_errors(world.type(rebuild)[0])["rebuild-not-level"]
    (status,) = world.type("salt-run corosync.status")

    in_file = format_message("in-cluster-file", version=version_of(world.sim.daemons["pve1"].local) + 1)
    assert in_file in refusal["remedy"] and rebuild in refusal["remedy"] and not refusal.get("command")
    assert refusal["remedy"] in read_notes(status["verdict"]) and not status["verdict"]["command"]
    (dropped,) = [item for item in status["findings"] if item["code"] == "copy-dropped"]
    assert in_file in dropped["remedy"]
    publish_local_file(world)
    assert world.ask_status()["command"] == rebuild
    assert world.type(rebuild)[0]["result"] == "rebuilt"
    assert world.sim.partitions() == [["pve1", "pve2"]]


@pytest.mark.parametrize("repair", ["expected", "literal"])
def test_status_names_the_rebuild_if_no_local_edit_is_in_its_way(survivor, repair):
    world = survivor(repair)
    del world.pillar["skip"]
    reinstall(world, "pve2")
    assert world.type(world.ask_status()["command"])[0]["result"] == "rebuilt"


@pytest.mark.parametrize("repair", ["expected", "two-node"])
def test_the_survivor_is_rebooted_only_by_force(survivor, repair):
    world = survivor(repair)
    first = world.sim.daemons["pve1"]
    starts = first.starts
    assert [*find_errors(world.type("salt-run corosync.reboot pve1")[0])] == ["reboot-quorum"]
    assert world.sim.has_quorum("pve1") and first.starts == starts
    world.type("salt-run corosync.reboot pve1 force=reboot-quorum")
    assert first.starts > starts


def test_a_rollback_is_not_refused(survivor):
    world = survivor("two-node")
    request = build_request(load_config(world.pillar))
    observed = as_cluster(world.sim.observed())
    assert not plan_request(request, observed).steps
    assert plan_request(replace(request, is_rollback=True), observed).steps


@pytest.mark.parametrize("code", ["ends-quorum", "skip-no-quorum"])
def test_the_refusal_yields_to_force(survivor, code):
    world = survivor("two-node")
    world.type(f"salt-run corosync.apply force={code}")
    assert "two_node" not in world.sim.daemons["pve1"].text


@pytest.mark.parametrize("repair", ["expected", "two-node", "second-vote"])
def test_the_run_is_accepted_once_the_other_node_is_back(survivor, repair):
    world = survivor(repair)
    world.boot("pve2")
    world.settle()
    del world.pillar["skip"]
    assert world.type(FAILOVER)[0]["retcode"] == 0
    assert world.sim.partitions() == [["pve1", "pve2"]]


def test_two_node_in_the_cluster_file_outlasts_a_reload_but_no_restart(survivor):
    world = survivor("two-node")
    publish_local_file(world)
    assert "ends-quorum" in find_errors(world.type("salt-run corosync.restart")[0])
    assert world.type("salt-run corosync.apply degraded")[0]["retcode"] == 0
    assert world.sim.has_quorum("pve1")


@pytest.fixture
def cut_pair(plain_world):
    """The only link is down, and pve1 expects one vote."""
    world = plain_world()
    world.sim.dead.add("vrack")
    world.sim.expect_votes("pve1", 1)
    world.settle()
    return world


def test_a_failover_that_reconnects_the_nodes_is_not_refused(cut_pair):
    assert cut_pair.follow(cut_pair.ask_status()["command"])["retcode"] == 0
    assert cut_pair.sim.partitions() == [["pve1", "pve2"]]


@pytest.mark.parametrize("consoles", [("pve2", "pve1"), ("pve1", "pve2")])
def test_the_consoles_reconnect_the_nodes_in_either_order(cut_pair, consoles):
    reports = cut_pair.type("salt-call --local corosync.apply degraded degraded=True", consoles)
    assert [report["result"] for report in reports] == ["waiting", "reached"]
    assert cut_pair.sim.partitions() == [["pve1", "pve2"]]


@pytest.mark.parametrize(
    "line",
    ["salt-run corosync.failover", "salt-run corosync.apply degraded", "salt-run corosync.failover degraded"],
)
def test_a_merge_that_cannot_save_etc_pve_names_the_split_brain_as_status_does(cut_pair, line):
    cut_pair.sim.expect_votes("pve2", 1)
    cut_pair.nodes.returns = cut_pair.nodes.returns | {("pmxcfs.save", "pve2"): "No space left on device"}

    (report,) = cut_pair.type(f"{line} force=quorate-halves")

    assert "halves-unsaved" in find_errors(report)
    verdict, status = report["verdict"], cut_pair.ask_status()
    assert verdict["kind"] == "halves"
    assert (verdict["text"], verdict["command"]) == (status["text"], status["command"])
    assert "corosync.remove" not in read_notes(verdict)


def test_highstate_names_only_the_failover(cut_pair):
    cut_pair.pillar["layouts"]["nominal"]["links"][1] = {"network": "public"}
    for node in ("pve1", "pve2"):
        comment = cut_pair.highstate(node)["corosync.ring_layout"]["comment"]
        assert "corosync.failover" in comment and "corosync.failback" not in comment
    assert cut_pair.sim.has_quorum("pve1")


def test_a_failover_that_reconnects_nobody_is_refused(cut_pair):
    cut_pair.sim.dead.add("public")
    assert not cut_pair.ask_status()["command"]
    assert cut_pair.type(FAILOVER)[0]["result"] == "refused"
    assert cut_pair.sim.has_quorum("pve1")


def test_a_restart_counts_on_a_stopped_node_only_if_its_network_works(cut_pair):
    cut_pair.nodes.service_stop("pve2", "corosync")
    cut_pair.settle()
    assert "ends-quorum" in find_errors(cut_pair.type("salt-run corosync.restart")[0])
    assert cut_pair.sim.has_quorum("pve1")
    cut_pair.sim.dead.clear()
    assert cut_pair.type("salt-run corosync.restart")[0]["retcode"] == 0
    assert cut_pair.sim.partitions() == [["pve1", "pve2"]]
