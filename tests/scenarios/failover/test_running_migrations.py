"""A planned failover does not wait for a migration, and says that the old network is still needed."""

import pytest
from pve_corosync import render

from tests.support.incidents.world import open_plain_world

pytestmark = pytest.mark.slow

CONSOLE = "salt-call --local corosync.apply degraded names=True"


@pytest.fixture
def world():
    with open_plain_world() as world:
        yield world


def list_named(report):
    return [item["data"] for item in report["findings"] if item["code"] == "migration-on-old-network"]


@pytest.mark.parametrize("source", ["pve1", "pve2"])
@pytest.mark.parametrize("command", ["salt-run corosync.failover degraded", CONSOLE])
def test_a_planned_failover_names_the_migration(world, command, source):
    task = world.nodes.start_task(source, "qmigrate")
    (report,) = world.type(command, ["pve1"])
    assert report["retcode"] == 0
    assert list_named(report) == [{"node": source, "guest": "100", "task": task.upid, "networks": ["vrack"]}]
    assert task.upid in "".join(render.format_report(report, 500))


def test_a_highstate_warns_of_it(world, monkeypatch):
    task = world.nodes.start_task("pve2", "qmigrate")
    monkeypatch.setattr("pve_corosync.node.transfers.list_transfers", lambda: [task.describe_transfer()])
    world.run("corosync.apply", "degraded")
    assert task.upid in " ".join(world.highstate("pve2")["pve_node.primary"]["warnings"])


def test_the_repeated_command_names_it_until_it_has_ended(world):
    task = world.nodes.start_task("pve2", "qmigrate")
    world.run("corosync.failover", "degraded")
    assert list_named(world.run("corosync.failover", "degraded"))
    task.ends = 0
    assert not list_named(world.run("corosync.failover", "degraded"))


def test_neither_a_backup_nor_a_migration_on_the_new_network_is_named(world):
    world.nodes.start_task("pve1", "vzdump")
    assert not list_named(world.run("corosync.failover", "degraded"))
    world.nodes.start_task("pve2", "qmigrate")
    assert not list_named(world.run("corosync.failover", "degraded"))


def test_a_migration_whose_address_is_not_known_is_named(world):
    task = world.nodes.start_task("pve2", "qmigrate")
    migrations = [{"guest": "100", "task": task.upid, "addresses": []}]
    answer = {"ended": [], "left": [], "migrations": migrations}
    world.nodes.returns["pvesr.end_stalled", "pve2"] = answer
    assert [row["networks"] for row in list_named(world.run("corosync.failover", "degraded"))] == [["vrack"]]
