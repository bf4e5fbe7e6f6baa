"""The unmounted /etc/pve of a node has entries, so pve-cluster cannot start: what the screens say."""

import pytest
from pve_corosync import render
from pve_corosync.commands import REJOIN

pytestmark = pytest.mark.slow

NODES = ("pve1", "pve2", "pve3")
MOVE = "mv -T /etc/pve /etc/pve.bare && mkdir /etc/pve"
RESET = "systemctl reset-failed pve-cluster"


def leave_entries(world, name, *faults):
    world.sim.harm(name, "/etc/pve is not mounted", *faults)
    world.sim.daemons[name].has_bare_entries = True
    world.settle()


def follow(world, verdict, name):
    """Type the verdict's command, of which the simulator cannot run the first part; return the second."""
    move, _, start = verdict["command"].partition(f" cmd.run '{MOVE} && {RESET}' && ")
    assert move in (f"salt {name}.site.example", "salt-call --local"), verdict
    world.sim.daemons[name].has_bare_entries = False
    world.type(start, verdict.get("on", ()))
    world.settle()
    return start


@pytest.mark.parametrize("console", [None, "pve2"])
@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize(
    ("faults", "start"), [([], "service.start pve-cluster"), (["corosync is stopped"], REJOIN)]
)
def test_one_command_of_status_brings_pve_cluster_back(plain_world, console, count, faults, start):
    world = plain_world(NODES[:count])
    leave_entries(world, "pve2", *faults)
    verdict = world.ask_status(console)
    assert not verdict["ok"] and (verdict["kind"] == "read-only") == (not faults)
    assert follow(world, verdict, "pve2").endswith(start)
    assert world.sim.daemons["pve2"].mounted and world.ask_status()["ok"]


def test_no_finding_advises_the_start_that_would_fail(plain_world):
    world = plain_world(NODES)
    leave_entries(world, "pve2")
    (item,) = [row for row in world.run("corosync.status")["findings"] if row["code"] == "pve-not-mounted"]
    assert MOVE in item["remedy"] and "command" not in item


def test_two_such_nodes_are_repaired_in_turn(plain_world):
    world = plain_world(NODES)
    leave_entries(world, "pve2")
    leave_entries(world, "pve3", "corosync is stopped")
    for name in ("pve2", "pve3"):
        follow(world, world.ask_status(), name)
    assert world.ask_status()["ok"]


def test_in_an_outage_the_failover_comes_first(plain_world):
    world = plain_world(NODES, dead=["vrack"])
    leave_entries(world, "pve2")
    verdict = world.ask_status()
    assert "failover" in verdict and MOVE not in verdict["command"]
    world.follow(verdict["command"])
    assert world.sim.partitions() == [list(NODES)]
    follow(world, world.ask_status(), "pve2")  # although the network is still down
    assert world.sim.daemons["pve2"].mounted


def test_a_rejoin_names_the_cause_and_tries_no_start(plain_world, monkeypatch):
    world = plain_world(NODES)
    leave_entries(world, "pve2", "corosync is stopped")
    started = []
    monkeypatch.setattr(world.nodes, "start_pmxcfs", started.append)
    (report,) = world.type(f"salt-call --local {REJOIN}", ["pve2"])
    assert report["retcode"] and not started and not world.sim.daemons["pve2"].runs
    assert MOVE in " ".join(render.format_report(report, 500))
