"""Another formula, or cloud-init, manages /etc/hosts during a failover."""

import pytest
from pve_corosync.node import cloud_init

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world

HOME = {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
AWAY = {"pve1": "198.51.100.1", "pve2": "198.51.100.2"}


@pytest.fixture
def world():
    with build_world(Sequence("guide", 2, "generated")) as built:
        yield built


def fail_over(world, words="", is_cut=True):
    world.sim.dead |= {"private"} if is_cut else set()
    world.settle()
    assert world.type(f"salt-run corosync.failover {words}")[0]["retcode"] == 0
    world.nodes.sleep(60)


def rewrite(world, monkeypatch, name):
    world.sim.daemons[name].hosts = dict(HOME)
    read, changed = world.nodes.read_kept_facts, {"hosts_changed": world.nodes.report_facts(name)["time"]}
    monkeypatch.setattr(
        world.nodes, "read_kept_facts", lambda node: read(node) | (changed if node == name else {})
    )


@pytest.mark.parametrize("cause", ["formula", "formula, planned failover", "cloud-init"])
def test_status_names_one_command_and_it_helps(world, monkeypatch, cause):
    is_planned = "planned" in cause
    fail_over(world, "degraded until=3h" * is_planned, is_cut=not is_planned)
    before = world.type("salt-run corosync.status")[0]
    rewrite(world, monkeypatch, "pve2")
    if cause == "cloud-init":
        world.power_off("pve2")
        world.boot("pve2")
        world.settle()
    report = world.type("salt-run corosync.status")[0]
    command = report["verdict"]["command"]
    assert command == "salt-run corosync.move_primary degraded"
    assert {item["command"] for item in report["findings"] if item.get("command")} <= {command}
    assert world.type(command)[0]["retcode"] == 0
    assert world.sim.daemons["pve2"].hosts == world.nodes.published() == AWAY
    after = world.type("salt-run corosync.status")[0]
    assert (after["verdict"]["command"], after["planned"]) == (
        before["verdict"]["command"],
        before["planned"],
    )


def test_a_failover_that_has_not_moved_the_names_yet_is_resumed_instead(world):
    world.sim.dead.add("private")
    world.settle()
    world.type("salt-run corosync.apply degraded")
    assert "corosync.failover" in world.type("salt-run corosync.status")[0]["verdict"]["command"]


def test_names_that_cloud_init_would_reset_do_not_survive_a_reboot(world):
    def configure(setting):
        for name, daemon in world.sim.daemons.items():
            template = f"{HOME[name]} {{{{fqdn}}}} {{{{hostname}}}}\n"
            daemon.disk = daemon.disk | {cloud_init.CONFIG: setting, cloud_init.TEMPLATE: template.encode()}
            daemon.disk[cloud_init.PROGRAM] = b"#!/usr/bin/python3\n"

    def list_failed(line):
        return [row["item"] for row in world.type(line)[0]["checklist"] if not row["ok"]]

    configure(b"manage_etc_hosts: true\n")
    assert list_failed("salt-run corosync.verify") == [], "the template has the present addresses"
    world.sim.dead.add("private")
    world.settle()
    (report,) = world.type("salt-run corosync.failover")

    assert report["retcode"] == 0 and world.nodes.published() == AWAY
    assert [row["item"] for row in report["checklist"] if not row["ok"]] == ["next start"]
    assert any(cloud_init.CONFIG in item["remedy"] for item in report["findings"])
    configure(b"manage_etc_hosts: false\n")
    assert list_failed("salt-run corosync.verify degraded") == []
