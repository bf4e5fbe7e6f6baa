"""What a failover without a master has moved returns on all nodes, and only when it is asked to."""

import pytest
from pve_corosync.node import subprocesses

from tests.support.incidents import rules
from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.salt_ssh import type_over_ssh
from tests.support.simulator.simulated_minion import PeerSsh

pytestmark = pytest.mark.slow

NODES = ["pve1", "pve2", "pve3"]


@pytest.fixture
def world():
    with build_world(Sequence.parse("guide/3/generated")) as built:
        yield built


def apply(world, words, nodes=("pve1",)):
    return world.type(f"salt-call --local corosync.apply {words}", nodes)[-1]


def fail_over_and_repair(world, words="degraded degraded=True"):
    world.sim.dead = {"private"}
    world.settle()
    assert apply(world, words, NODES)["retcode"] == 0 and list_networks(world) == {"public"}
    world.sim.dead = set()
    world.settle()


def list_networks(world):
    """Return the networks that names, migration and replication use between any two nodes."""
    return set(rules.find_routes(world.sim, NODES).values())


def find_pending(report):
    """Return ``{node: command}`` of the warnings on nodes that have yet to move their names."""
    warnings = [item for item in report["findings"] if item["code"] == "alone-to-follow"]
    return {item["data"]["node"]: item["remedy"] for item in warnings}


def remove_salt(monkeypatch):
    """Leave the nodes with no Salt but the one that salt-ssh brings along."""
    ask = PeerSsh.ask

    def answer(ssh, name, address, command, *more):
        if command[0] == "salt-call":
            return subprocesses.Result(127, "", "bash: line 1: salt-call: command not found", 0.0)
        return ask(ssh, name, address, command, *more)

    monkeypatch.setattr(PeerSsh, "ask", answer)


@pytest.mark.parametrize(
    "line", ["pve2 corosync.failback", "-L pve1,pve3 corosync.apply nominal"], ids=["one", "two"]
)
def test_salt_ssh_returns_the_nodes_that_it_does_not_list(world, line):
    fail_over_and_repair(world)
    assert {report["retcode"] for report in type_over_ssh(world, f"salt-ssh {line}")} == {0}
    assert list_networks(world) == {"private"}


@pytest.mark.nightly
def test_a_failback_on_all_nodes_needs_no_salt_on_them(world, monkeypatch):
    fail_over_and_repair(world)
    remove_salt(monkeypatch)
    reports = type_over_ssh(world, "salt-ssh -L pve1,pve2,pve3 corosync.apply nominal")
    assert {report["retcode"] for report in reports} == {0} and list_networks(world) == {"private"}


@pytest.mark.parametrize("words", ["nominal", pytest.param("nominal names=True", marks=pytest.mark.nightly)])
def test_a_script_fails_back_one_node_after_another_without_salt_on_them(world, monkeypatch, words):
    fail_over_and_repair(world)
    remove_salt(monkeypatch)
    for count, name in enumerate(NODES, 1):
        (report,) = type_over_ssh(world, f"salt-ssh {name} corosync.apply {words}")
        assert (report["retcode"], [*find_pending(report)]) == (0, NODES[count:])
    assert list_networks(world) == {"private"} and not report.get("backup_links")


def test_a_failback_that_leaves_names_behind_warns_until_they_have_moved(world, monkeypatch):
    fail_over_and_repair(world)
    line = "salt-ssh pve1 corosync.apply nominal"
    with monkeypatch.context() as patch:
        remove_salt(patch)
        (report,) = type_over_ssh(world, line)
    command = f"salt-ssh -L {','.join(world.node_of)} corosync.failback"
    assert report["retcode"] == 0 and find_pending(report) == {"pve2": command, "pve3": command}
    assert type_over_ssh(world, line)[0]["retcode"] == 0 and list_networks(world) == {"private"}


@pytest.mark.parametrize(
    ("layout", "words"), [("nominal", ""), pytest.param("degraded", "nominal", marks=pytest.mark.nightly)]
)
def test_one_console_ends_a_failover_that_the_pillar_has_named(world, layout, words):
    world.pillar["layout"] = "degraded"
    fail_over_and_repair(world, "degraded=True")
    world.pillar["layout"] = layout
    assert apply(world, words)["retcode"] == 0 and list_networks(world) == {"private"}


def test_after_a_failback_apply_moves_only_the_links_again(world):
    fail_over_and_repair(world)
    assert apply(world, "nominal degraded=True", NODES)["retcode"] == 0
    assert apply(world, "degraded")["result"] == "reached" and list_networks(world) == {"private"}
