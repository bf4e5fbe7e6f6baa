"""What 0.15.0 was the first to store keeps its effect: lines made secure, and a permanent failover."""

import json

import pytest
from pve_corosync.tools import datacenter

from tests.support.stored import STORED, restore_master

pytestmark = pytest.mark.slow

#: ``{stored folder: datacenter.cfg as it was before the failover}``
INSECURE_FILES = {
    "node-insecure": "migration: type=insecure\nreplication: network=10.66.0.0/24,type=insecure\n",
    "node-old-key": "migration_unsecure: 1\n",
}


def read_stored(path):
    return (STORED / f"caf790a4-{path}").read_text()


def fail_over(world):
    world.sim.dead.add("private")
    world.settle()
    assert world.run("corosync.failover")["retcode"] == 0


def run_highstate(world):
    for name in world.running:
        assert all(row["result"] for row in world.highstate(name).values())


@pytest.mark.parametrize("folder", INSECURE_FILES)
def test_lines_that_were_made_secure_stay_so_until_the_failback_restores_them(design_world, folder):
    world = design_world("guide/2/generated")
    fail_over(world)
    for name in ("datacenter.cfg", datacenter.RECORD):
        world.sim.write_etc_pve("pve1", name, read_stored(f"{folder}/etc/pve/{name}"))

    run_highstate(world)
    assert world.run("corosync.failover")["retcode"] == 0
    assert world.nodes.datacenter_cfg == read_stored(f"{folder}/etc/pve/datacenter.cfg")

    world.sim.dead.clear()
    world.settle()
    world.nodes.sleep(900)
    assert world.run("corosync.failback")["retcode"] == 0
    assert world.nodes.datacenter_cfg == INSECURE_FILES[folder]
    assert datacenter.RECORD not in world.sim.read_etc_pve("pve1")


def test_the_firewall_entries_of_a_permanent_failover_stay(design_world):
    world = design_world("guide/2/generated")
    fail_over(world)
    world.pillar.clear()
    world.pillar.update(json.loads(read_stored("node-permanent-pillar.json")))
    assert world.run("corosync.failback")["retcode"] == 0
    stored = read_stored("node-permanent/etc/pve/firewall/cluster.fw")
    world.nodes.cluster_fw = stored

    run_highstate(world)
    assert world.run("corosync.failback")["retcode"] == 0
    assert world.nodes.cluster_fw == stored


def test_a_probe_that_failed_in_an_outage_is_no_test_of_the_layout(design_world):
    world = design_world("guide/2/generated")
    restore_master(world, "caf790a4-probe")
    (run,) = world.run("corosync.journal")["runs"]
    assert [phase["inconclusive"] for phase in run["phases"]] == [True]
    assert world.ask_status()["kind"] == "healthy"
