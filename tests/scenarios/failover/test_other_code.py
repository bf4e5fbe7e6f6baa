"""A node that has missed an upgrade: quorum first, then the sync, then the rest."""

import json

import pytest
from pve_corosync import commands

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.timeline import open_watched_cluster

MINION = "pve2.site.example"
SYNC = "saltutil.sync_all"
PUBLIC = {"pve1": "198.51.100.1", "pve2": "198.51.100.2"}


@pytest.fixture
def world(plain_world):
    """A cluster whose pve2 has the previous release."""
    world = plain_world()
    world.miss_upgrade("pve2")
    return world


def list_published(world):
    return {name: daemon.published for name, daemon in world.sim.daemons.items()}


def list_severities(report):
    return [item["severity"] for item in report["findings"] if item["code"] == "code-differs"]


def list_synced(world):
    return [nodes for function, nodes, _arguments in world.calls if function == SYNC]


def serve_nothing(world):
    world.nodes.served = None


def serve_another_release(world):
    world.nodes.served = world.nodes.served.with_name("commands.py")


def assign_another_environment(world):
    world.nodes.top = {"dev": ["users"]}


def fail_to_sync(world):
    world.nodes.returns[SYNC, "pve2"] = "No space left on device"


OBSTACLES = [serve_nothing, serve_another_release, assign_another_environment, fail_to_sync]


@pytest.mark.parametrize("keeps_link", [True, False], ids=["a link stays down", "no link is down afterwards"])
def test_in_an_outage_the_sync_follows_the_links_and_precedes_the_names(world, keeps_link):
    if not keeps_link:
        world.pillar["layouts"]["degraded"]["links"] = {0: {"network": "public"}}
    world.sim.dead = {"vrack"}
    report = world.run("corosync.failover")
    assert (report["result"], list_severities(report)) == ("reached", [])
    assert list_published(world) == PUBLIC and list_synced(world) == [["pve2"]]
    assert (
        world.called.index("corosync.finish")
        < world.called.index(SYNC)
        < world.called.index("pve_node.names")
    )


@pytest.mark.parametrize("top", [{}, {"dev": ["users"], "base": ["corosync"]}])
def test_a_node_is_synced_if_any_of_its_environments_has_the_code(world, top):
    world.nodes.top = top
    assert world.run("corosync.failover")["result"] == "reached" and list_synced(world) == [["pve2"]]


def test_a_planned_failover_syncs_first_and_leaves_the_pillar_alone(world):
    sync = world.nodes.saltutil_sync_all
    refreshes = []
    world.nodes.saltutil_sync_all = lambda name, refresh=True: refreshes.append(refresh) or sync(name)
    report = world.run("corosync.failover")
    assert (report["result"], list_severities(report), refreshes) == ("reached", [], [False])
    assert world.called.index("saltutil.refresh_modules") < world.called.index("corosync.stage")
    assert list_published(world) == PUBLIC


@pytest.mark.parametrize("obstruct", OBSTACLES)
@pytest.mark.parametrize("test", [False, True], ids=["run", "preview"])
def test_a_planned_failover_is_refused_if_the_node_cannot_be_synced(world, obstruct, test):
    obstruct(world)
    report = world.run("corosync.failover", test=test)
    is_foreseen = not test or obstruct is not fail_to_sync
    assert (report["result"], list_severities(report)[:1] == ["error"]) == (
        ("refused", True) if is_foreseen else ("test", False)
    )
    assert "corosync.step" not in world.called and not world.nodes.unsynced
    assert bool(list_synced(world)) == (obstruct is fail_to_sync and not test)


@pytest.mark.parametrize("obstruct", OBSTACLES)
def test_without_the_sync_quorum_returns_and_the_run_fails_and_names_the_sync(world, obstruct):
    obstruct(world)
    world.sim.dead = {"vrack"}
    report = world.run("corosync.failover")
    assert report["retcode"] == 1 and world.sim.partitions() == [["pve1", "pve2"]]
    assert list_published(world)["pve1"] == PUBLIC["pve1"] and list_published(world)["pve2"] != PUBLIC["pve2"]
    assert report["findings"][0]["code"] == "code-differs" and len(list_synced(world)) <= 1
    assert f"salt {MINION} {SYNC}" in report["findings"][0]["remedy"]

    world.nodes.outdated.clear()
    assert world.run("corosync.failover")["retcode"] == 0 and list_published(world) == PUBLIC


@pytest.mark.parametrize("can_sync", [True, False])
def test_the_failure_of_a_network_without_a_link_is_an_outage_too(can_sync):
    with build_world(Sequence.parse("recommended/3/generated")) as world:
        world.miss_upgrade("pve2")
        if not can_sync:
            serve_nothing(world)
        before = list_published(world)
        world.sim.dead = {"lan"}
        assert "corosync.failover" in world.run("corosync.status")["verdict"]["command"]
        assert world.run("corosync.failover", test=True)["result"] == "test"
        assert world.run("corosync.failover")["retcode"] == int(not can_sync)
        stayed = [name for name, address in list_published(world).items() if address == before[name]]
        assert stayed == ([] if can_sync else ["pve2"])


def test_a_skipped_node_is_not_synced(plain_world):
    world = plain_world(("pve1", "pve2", "pve3"))
    world.miss_upgrade("pve3")
    world.sim.dead = {"vrack"}
    assert world.run("corosync.failover", skip="pve3")["retcode"] == 0 and not list_synced(world)


def list_watch_codes(world):
    return [tag.rpartition("/")[2] for tag, _data in world.events if "/watch/" in tag]


def test_the_watch_syncs_at_rest_without_an_alarm():
    with open_watched_cluster("guide/3") as line:
        line.world.miss_upgrade("pve2")
        line.watch(1200)
        assert list_synced(line.world) == [["pve2"]] and not line.world.nodes.outdated
        assert "watch-synced" in list_watch_codes(line.world)
        assert "watch-blocked" not in list_watch_codes(line.world)


def test_a_watch_whose_sync_fails_says_so_and_tries_again_after_an_hour():
    with open_watched_cluster("guide/3") as line:
        line.world.miss_upgrade("pve2")
        fail_to_sync(line.world)
        line.watch(3000)
        assert len(list_synced(line.world)) == 1 and "watch-synced" not in list_watch_codes(line.world)
        assert (
            line.reports[-1]["result"] == "watch-blocked" and SYNC in line.reports[-1]["decision"]["remedy"]
        )
        line.world.nodes.returns.clear()
        line.watch(4800)
        assert not line.world.nodes.outdated and line.reports[-1]["result"] == "watch-healthy"


@pytest.mark.parametrize(
    "prepare",
    [
        lambda world: world.run("corosync.watch", pause=3600),
        lambda world: world.pillar["watch"].update(failover=None),
        lambda world: world.miss_upgrade("pve1", "pve2", "pve3"),
        serve_nothing,
    ],
    ids=["it is paused", "it only reports", "an upgrade is under way", "nothing is served"],
)
def test_the_watch_does_not_sync(prepare):
    with open_watched_cluster("guide/3") as line:
        line.world.miss_upgrade("pve2")
        prepare(line.world)
        line.watch(1200)
        assert line.reports and not list_synced(line.world)


def test_a_node_with_other_synced_code_is_advised_to_sync(world):
    assert world.run("corosync.status")["verdict"]["command"] == f"salt {MINION} saltutil.sync_all"


@pytest.mark.parametrize("function", ["corosync.status", "corosync.failover"])
def test_the_nodes_of_a_master_with_the_package_are_synced(world, monkeypatch, function):
    monkeypatch.setattr(commands, "IS_PACKAGE", True)
    serve_nothing(world)
    shown = json.dumps(world.run(function))
    assert f"salt {MINION} saltutil.sync_all" in shown and "salt-run corosync.about" in shown
    assert "salt-run saltutil.sync_all" not in shown, "the master has not synced its code"
