"""What 0.11.0 was the first to store keeps its effect: the watch's notes, and a failover by priorities."""

import json
import time

import pytest
from pve_corosync.adapters import lookup
from pve_corosync.node import boot, files, partial_volumes, runs
from pve_corosync.tools import datacenter, firewall_table, hosts
from pve_corosync.watch.state import State
from pve_corosync.watch.store import REPEAT_AFTER_S

from tests.support.incidents import rules
from tests.support.simulator.importer import Importer
from tests.support.simulator.timeline import Timeline
from tests.support.stored import STORED, is_part_of, restore_master

pytestmark = pytest.mark.slow

CLUSTER_FW = "firewall/cluster.fw"


def read_stored(path):
    return (STORED / f"7ea02e5b-{path}").read_text()


def cut(world, network):
    world.sim.dead.add(network)
    world.settle()


def repair(world):
    world.sim.dead.clear()
    world.settle()
    world.nodes.sleep(600)


def list_networks(world):
    return set(rules.find_routes(world.sim, world.running).values())


@pytest.mark.parametrize("folder", ["outage", "skipped"])
def test_every_field_of_the_watchs_state_is_read(folder):
    stored = json.loads(read_stored(f"{folder}-master/prod/watch.json"))
    assert is_part_of(stored, json.loads(json.dumps(State.from_dict(stored).to_dict())))


def test_the_recorded_members_are_read():
    members = lookup.get(str(STORED / "7ea02e5b-outage-master"), lookup.MEMBERS)
    assert members == {"prod": [f"pve{number}.site.example" for number in (1, 2, 3)]}


def test_the_watch_ends_a_stored_outage_without_a_grace_after_ha_has_reset_the_nodes(design_world):
    world = design_world("guide/3/generated")
    world.pillar["watch"] = {"failover": "auto"}
    world.nodes.sleep(json.loads(read_stored("outage-master/prod/watch.json"))["outage"]["seen"] - world.now)
    restore_master(world, "7ea02e5b-outage")
    cut(world, "private")
    line = Timeline(world)
    line.cut_power(dark_s=90)
    line.watch(60, lambda: not line.outsiders)
    assert not line.outsiders and world.watch_runs == [("degraded", [])]


def test_the_watch_brings_back_the_node_that_it_has_stored_as_skipped(design_world):
    world = design_world("guide/3/generated")
    world.pillar["watch"] = {"failover": "auto", "home": "auto", "healthy_for": 60}
    world.power_off("pve3")
    cut(world, "private")
    assert world.run("corosync.failover", skip="pve3")["retcode"] == 0
    restore_master(world, "7ea02e5b-skipped")
    world.nodes.sleep(60)
    line = Timeline(world)
    line.bring_up("pve3")
    line.watch(60, lambda: not line.outsiders)
    assert not line.outsiders


def test_the_failover_that_has_given_up_on_a_task_is_finished_by_the_same_command(design_world):
    world = design_world("guide/2/generated")
    assert world.run("corosync.apply", "degraded")["result"] == "reached"
    restore_master(world, "7ea02e5b-tasks")
    assert (world.run("corosync.failover")["retcode"], list_networks(world)) == (0, {"public"})


def test_a_reported_import_is_not_reported_again_at_once(plain_world):
    world = plain_world()
    world.pillar["watch"] = {"failover": "degraded"}
    node = Importer(world)
    node.recover_guest()
    node.is_orphan = False
    restore_master(world, "7ea02e5b-import")
    assert "watch-import" not in node.check()[1]
    world.nodes.sleep(REPEAT_AFTER_S + 10)
    assert "watch-import" in node.check()[1]


def test_a_failover_by_priorities_is_active_and_fails_back(design_world):
    world = design_world("home lab/2/generated")
    world.pillar.update(json.loads(read_stored("node-pillar.json")))
    assert world.run("corosync.apply")["retcode"] == 0
    cut(world, "lan")
    assert world.run("corosync.failover")["retcode"] == 0
    for name, daemon in world.sim.daemons.items():
        daemon.cluster = read_stored("node/etc/pve/corosync.conf")
        daemon.start(daemon.cluster)
        world.nodes.reached[name] = json.loads(read_stored("node/var/lib/pve-corosync/reached.json"))
    world.settle()
    world.sim.write_etc_pve("pve1", CLUSTER_FW, read_stored(f"node/etc/pve/{CLUSTER_FW}"))
    assert world.run("corosync.status")["in_force"] == ["degraded"]

    repair(world)
    assert world.run("corosync.failback")["retcode"] == 0
    assert (world.run("corosync.status")["in_force"], list_networks(world)) == (["nominal"], {"lan", "cable"})
    text = world.sim.read_etc_pve("pve1")[CLUSTER_FW]
    assert "as the set management" in text and "[IPSET management]" not in text


def test_the_failback_deletes_the_cluster_fw_that_the_failover_has_made(design_world):
    world = design_world("guide/2/generated")
    cut(world, "private")
    assert world.run("corosync.failover")["retcode"] == 0
    world.sim.write_etc_pve("pve1", CLUSTER_FW, read_stored(f"node-no-firewall/etc/pve/{CLUSTER_FW}"))
    repair(world)
    assert world.run("corosync.failback")["retcode"] == 0
    assert CLUSTER_FW not in world.sim.read_etc_pve("pve1")


def test_the_failback_restores_the_recorded_migration_network(design_world):
    world = design_world("rented, private migration/2/generated")
    cut(world, "private")
    assert world.run("corosync.failover")["retcode"] == 0
    for name in ("datacenter.cfg", datacenter.RECORD):
        world.sim.write_etc_pve("pve1", name, read_stored(f"node-table/etc/pve/{name}"))
    repair(world)
    assert world.run("corosync.failback")["retcode"] == 0
    restored = world.sim.read_etc_pve("pve1")
    assert restored["datacenter.cfg"] == "keyboard: en-us\nmigration: network=10.66.0.1/24,type=secure\n"
    assert datacenter.RECORD not in restored


def test_the_stored_table_is_known_to_admit_contacted_addresses():
    assert firewall_table.has_dynamic_sets(read_stored("node-table/etc/pve-corosync/firewall.nft"))


def test_the_notes_above_added_lines_of_the_hosts_file_lead_back():
    moved = hosts.move(read_stored("node-notes/etc/hosts"), {"pve1": "10.66.0.1", "pve2": "10.66.0.2"})
    assert moved.decode() == read_stored("node-notes/hosts.before")


def test_the_notes_of_a_node_are_read(monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(STORED / "7ea02e5b-node-notes"))
    assert runs.is_watch_blocked()
    assert partial_volumes.list_volumes() == []
    monkeypatch.setattr(partial_volumes, "_identify_file", lambda path: "2253872 1798879540392042946")
    assert partial_volumes.list_volumes() == ["local:100/vm-100-disk-0.raw"]


def test_the_lock_of_a_run_follows_a_clock_that_was_set(monkeypatch):
    stored = json.loads(read_stored("node-notes/run/pve-corosync/run.json"))
    shift = time.time() - stored["since"]
    monkeypatch.setattr(files, "root", lambda: str(STORED / "7ea02e5b-node-notes"))
    monkeypatch.setattr(boot, "read_boot_time", lambda: stored["booted"] + shift)
    assert runs.holder()["until"] == pytest.approx(stored["until"] + shift, abs=1)
