"""Remedies of a removal: of a wrong name, and of the votes of offline nodes."""

import re

import pytest

from tests.support.remedies.following import find_finding, follow_remedy
from tests.support.remedies.operator import Operator
from tests.support.simulator.simulated_qdevice import LMS_SECTION

pytestmark = pytest.mark.slow

REMOVE = "salt-run corosync.remove pve2"


def start(premises, name):
    premises.gone.remove(name)
    premises.pillar["skip"] = []
    premises.world.boot(name)
    premises.world.settle()


@pytest.mark.parametrize("is_in_pillar", [True, False])
def test_a_mistyped_name_is_replaced_by_an_allowed_one(open_cluster, is_in_pillar):
    premises = open_cluster()
    premises.lose("pve3")
    if not is_in_pillar:
        del premises.pillar["nodes"]["pve3"]
    item = find_finding(lambda: premises.world.run("corosync.remove", "pve33"), "remove-unknown")
    allowed = re.findall(r"\bpve\d\b", item["text"])
    assert premises.world.run("corosync.remove", allowed[-1])["result"] == "removed"
    assert premises.list_members() == ["pve1", "pve2"]


def test_the_name_of_the_survivor_is_replaced_by_that_of_the_dead_node(open_cluster):
    premises = open_cluster("2")
    premises.lose("pve2")
    del premises.pillar["nodes"]["pve2"]
    find_finding(lambda: premises.world.run("corosync.remove", "pve1"), "remove-not-level/only")
    Operator(premises).obey(REMOVE)
    assert premises.list_members() == ["pve1"]


def test_a_forced_removal_does_not_advise_to_start_the_removed_node(open_cluster):
    premises = open_cluster("2")
    premises.lose("pve2")
    operator = Operator(premises)
    refusal = find_finding(lambda: operator.type(REMOVE), "remove-no-quorum")
    warning = find_finding(
        lambda: operator.type(f"{REMOVE} force=remove-no-quorum"), "remove-no-quorum/forced"
    )
    assert warning["remedy"] != refusal["remedy"] and premises.list_members() == ["pve1"]


@pytest.fixture
def last_node(open_cluster):
    """Of three nodes, two are off; the pillar skips pve3."""
    premises = open_cluster()
    premises.lose("pve2")
    premises.lose("pve3")
    premises.pillar["skip"] = ["pve3"]
    return premises


def test_a_node_is_started_before_the_removal_ends_pvecm_expected(last_node):
    last_node.sim.daemons["pve1"].needs = 1
    follow_remedy(last_node, REMOVE, "remove-no-quorum/reload", lambda item: start(last_node, "pve3"))
    assert last_node.list_quorate() == last_node.list_members() == ["pve1", "pve3"]


def test_both_dead_nodes_are_removed_after_pvecm_expected(last_node):
    last_node.sim.daemons["pve1"].needs = 1
    world = last_node.world
    item = find_finding(lambda: world.type(REMOVE)[0], "remove-no-quorum/reload")
    force = re.search(r"force=[\w-]+", item["remedy"])[0]
    item = find_finding(lambda: world.type(f"{REMOVE} {force}")[0], "remove-no-quorum/still")
    Operator(last_node).carry_out(REMOVE, item["remedy"])
    assert last_node.list_quorate() == last_node.list_members() == ["pve1"]


def test_a_node_that_could_inherit_the_arbiter_is_started(last_node):
    last_node.sim.add_qdevice(section=LMS_SECTION)
    last_node.pillar["device"] = False
    follow_remedy(last_node, REMOVE, "remove-qdevice/heirs", lambda item: start(last_node, "pve3"))
    assert last_node.list_quorate() == ["pve1", "pve3"] and not last_node.has_device_vote()


def test_a_node_that_could_inherit_the_arbiter_leaves_with_the_qdevice(open_cluster):
    premises = open_cluster()
    premises.sim.add_qdevice(section=LMS_SECTION)
    premises.lose("pve3")
    premises.pillar["device"] = False
    follow_remedy(premises, "salt-run corosync.device", "device-not-whole/heirs")
    assert premises.list_members() == ["pve1", "pve2"] and not premises.has_device_vote()
