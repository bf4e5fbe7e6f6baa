"""What 0.16.0 was the first to store keeps its effect: moves that SSH has refused, and lines made secure."""

import json

import pytest
from pve_corosync.tools import datacenter

from tests.support.simulator.failback_site import FAILBACK, FAILOVER, run
from tests.support.simulator.failed_over_site import (
    ask,
    describe,
    failed_over,
    open_site,
    run_highstate,
    set_down,
)
from tests.support.simulator.timeline import open_watched_cluster
from tests.support.stored import STORED, restore_master

pytestmark = pytest.mark.slow


def read_stored(path):
    return (STORED / f"48aed272-{path}").read_text()


def restore_record(world, folder):
    record = json.loads(read_stored(f"{folder}/var/lib/pve-corosync/reached.json"))
    for name in world.running:
        world.nodes.reached[name] = dict(record)


def restore_datacenter(world, folder):
    for name in ("datacenter.cfg", datacenter.RECORD):
        world.sim.write_etc_pve("pve1", name, read_stored(f"{folder}/etc/pve/{name}"))


def find_names(world):
    return {world.sim.nets[daemon.published] for daemon in world.sim.daemons.values()}


def test_a_refused_failback_waits_for_a_typed_one():
    with failed_over() as (world, before):
        set_down(world)
        restore_record(world, "node-refused")
        world.sim.no_login = frozenset({"private"})

        for _ in range(2):
            world.nodes.sleep(3600)
            run_highstate(world)

        assert (ask(world), find_names(world)) == ("given-up", {"public"})
        assert not world.sim.refused_logins
        world.sim.no_login = frozenset()
        assert run(world, FAILBACK)["retcode"] == 0
        assert describe(world) == before
        assert not any(record.get("refused") for record in world.nodes.reached.values())


def test_a_record_that_only_holds_a_refusal_is_no_failover():
    with open_site() as world:
        restore_record(world, "node-first-record")
        assert world.ask_status()["kind"] == "healthy"

        world.pillar["layout"] = "degraded"
        assert not all(row["result"] for row in world.highstate("pve1").values())
        assert find_names(world) == {"private"}
        assert run(world, f"{FAILOVER} degraded")["retcode"] == 0
        assert find_names(world) == {"public"}


def test_the_watch_leaves_a_failback_that_it_has_given_up():
    with open_watched_cluster("guide/2", failover="auto", home="auto", healthy_for=60) as line:
        line.cut_network("private")
        line.watch(60)
        restore_master(line.world, "48aed272-given-up")
        line.bring_up("private")

        line.watch(3600)

        assert {row["result"] for row in line.world.run("corosync.journal")["runs"]} == {"reached", "refused"}
        assert find_names(line.world) == {"public"}
        assert any("corosync.probe nominal" in note for note in line.world.ask_status()["also"])


def test_a_checklist_in_which_ssh_has_failed_counts_until_a_probe_passes(plain_world):
    world = plain_world(("pve1", "pve2"))
    assert run(world, f"{FAILOVER} degraded")["retcode"] == 0
    restore_master(world, "48aed272-ssh")
    assert run(world, FAILBACK)["retcode"] == 0

    verdict = world.ask_status()

    assert (verdict["kind"], verdict["next"]["ok"]) == ("no-failover", False)
    assert run(world, verdict["command"])["retcode"] == 0
    assert world.ask_status()["next"]["ok"]


def test_the_failback_restores_the_old_key_with_its_spelling():
    with failed_over() as (world, _before):
        restore_datacenter(world, "node-old-key")
        set_down(world)
        world.nodes.sleep(900)
        assert run(world, FAILBACK)["retcode"] == 0
        assert world.nodes.datacenter_cfg == "migration_unsecure: Yes\n"


def test_a_line_stays_secure_while_a_layout_of_the_pillar_has_public_names():
    with open_site() as world:
        world.pillar.update(json.loads(read_stored("node-public-pillar.json")))
        assert run(world, FAILBACK)["retcode"] == 0
        restore_datacenter(world, "node-public")

        run_highstate(world)
        assert (find_names(world), world.nodes.datacenter_cfg) == ({"public"}, "migration: secure\n")

        world.pillar["layout"] = "nominal"
        assert run(world, FAILBACK)["retcode"] == 0
        assert world.nodes.datacenter_cfg == "migration: insecure\n"
