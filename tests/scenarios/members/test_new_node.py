"""A new node lacks our code, and its join turns on the cluster's firewall there."""

import pytest

from lab.runbook import commands
from tests.support.remedies.following import find_finding
from tests.support.remedies.terminal import Terminal
from tests.support.simulator.simulated_firewall import CLUSTER_FW

pytestmark = pytest.mark.slow

HOST_FW = "nodes/pve4/host.fw"


@pytest.fixture
def premises(open_cluster):
    premises = open_cluster("2")
    premises.sim.write_etc_pve("pve1", CLUSTER_FW, "[OPTIONS]\nenable: 1\n")
    return premises


def rebuild(premises, **options):
    return premises.world.run("corosync.rebuild", "pve4", **options)


def test_each_command_of_the_page_works_at_its_first_try(premises):
    premises.install("pve4")
    terminal = Terminal(premises)
    for line in commands("Add a node", "nodes.md"):
        report = terminal.type(line)
        assert report["retcode"] == 0, (line, report["findings"])
    assert "pve4" in premises.list_quorate() and not premises.world.cut_off_until


def test_a_new_node_joins_by_its_highstate_alone(premises):
    premises.install("pve4")
    assert all(row["result"] for row in premises.world.highstate("pve4").values())
    assert "pve4" in premises.list_quorate() and not premises.world.cut_off_until


@pytest.mark.nightly
def test_a_reinstalled_node_gets_the_rule_before_those_of_its_administrator(premises):
    theirs = "IN DROP -source 203.0.113.0/24\n"
    premises.sim.write_etc_pve("pve1", "nodes/pve2/host.fw", f"[RULES]\n{theirs}")
    premises.reinstall("pve2")
    assert premises.world.run("corosync.rebuild", "pve2")["result"] == "rebuilt"
    assert premises.sim.read_etc_pve("pve2")["nodes/pve2/host.fw"].endswith(theirs)
    assert not premises.world.cut_off_until


@pytest.mark.nightly
def test_a_preview_and_a_cluster_without_that_firewall_get_no_file(premises):
    premises.install("pve4", is_synced=True)
    assert rebuild(premises, test=True)["result"] == "test"
    premises.sim.write_etc_pve("pve1", CLUSTER_FW, "[OPTIONS]\nenable: 0\n")
    assert rebuild(premises)["result"] == "rebuilt"
    assert HOST_FW not in premises.sim.read_etc_pve("pve1")


@pytest.mark.parametrize("is_listed", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_a_failed_join_keeps_the_file_only_if_the_cluster_lists_the_node(premises, is_listed):
    premises.install("pve4", is_synced=True)
    nodes = premises.world.nodes
    join = nodes.pvecm_add

    def fail(name, **arguments):
        assert HOST_FW in premises.sim.read_etc_pve("pve1")
        if is_listed:
            join(name, **arguments)
            premises.reinstall(name)
        return "can't rsync data from host"

    nodes.pvecm_add = fail
    assert rebuild(premises)["result"] == "failed"
    assert (HOST_FW in premises.sim.read_etc_pve("pve1")) == is_listed
    nodes.pvecm_add = join
    assert rebuild(premises)["result"] == "rebuilt"


@pytest.mark.nightly
@pytest.mark.parametrize("function", ["pve_firewall.list_masters", "pve_firewall.admit_masters"])
def test_nodes_of_an_earlier_release_join_and_the_screen_explains_the_silence(premises, function):
    premises.install("pve4", is_synced=True)
    for name in premises.sim.daemons:
        premises.world.nodes.returns[function, name] = f"'{function}' is not available."
    find_finding(lambda: rebuild(premises), "rebuild-firewall")
    assert "pve4" in premises.list_quorate() and not premises.world.is_connected("pve4")
    premises.world.cut_off_until.clear()  # its minion is restarted
    assert rebuild(premises)["retcode"] == 0
