"""The first line of status while a run is under way, and one of three nodes lacks quorum."""

import pytest
from pve_corosync.messages import format_message

from tests.support.simulator.timeline import open_watched_cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def line():
    with open_watched_cluster("guide/3") as line:
        line.cut_network(("private", "pve3", "pve1"), ("private", "pve3", "pve2"))
        yield line


def ask_status_during(world, begin_run):
    """Return the report of a status that is typed while a run has the nodes check its files."""
    reports, stage = [], world.nodes.corosync_stage

    def ask_first(*args, **kwargs):
        if not reports:
            reports.append(world.run("corosync.status"))
        return stage(*args, **kwargs)

    world.nodes.corosync_stage = ask_first
    begin_run()
    assert reports[0]["verdict"]["kind"] == "busy"
    assert format_message("quorum/some", nodes=["pve3"]) in reports[0]["verdict"]["text"]
    return reports[0]


def get_message_key(world, report):
    keys = {text: key for text, (key, *_) in world.messages.items()}
    keys |= {format_message("watch/at-work", verdict=text): "watch/at-work" for text in world.messages}
    return keys[report["verdict"]["text"]]


def test_an_armed_watch_says_that_nothing_need_be_typed(line):
    report = ask_status_during(line.world, lambda: line.watch(60))
    assert report["watch"]["state"] == "armed" and get_message_key(line.world, report) == "watch/at-work"


def test_a_watch_whose_tries_keep_failing_reassures_nobody(line):
    line.world.nodes.returns["corosync.stage", "pve3"] = "ERROR: the disk is full"
    line.watch(120)
    report = ask_status_during(line.world, lambda: line.watch(300))
    assert report["watch"]["state"] == "blocked" and get_message_key(line.world, report) == "watch/running"


def test_a_typed_run_is_not_taken_for_that_of_the_watch(line):
    report = ask_status_during(line.world, lambda: line.world.run("corosync.failover"))
    assert report["watch"]["state"] == "armed" and get_message_key(line.world, report) == "busy"


@pytest.mark.parametrize(("fault", "is_named"), [("corosync is stopped", True), ("corosync hangs", False)])
def test_only_a_node_that_is_known_to_lack_quorum_is_named(plain_world, fault, is_named):
    world = plain_world(("pve1", "pve2", "pve3"))
    world.sim.harm("pve3", fault)
    report_facts = world.nodes.report_facts
    lock = {"txn": "20270104000000000001", "by": "root", "since": world.now}
    world.nodes.report_facts = lambda name: report_facts(name) | {"busy": lock}
    verdict = world.ask_status()
    assert verdict["kind"] == "busy"
    assert (format_message("quorum/some", nodes=["pve3"]) in verdict["text"]) == is_named
