"""A join reloads Corosync, which ends ``pvecm expected``."""

import pytest

from tests.support.remedies.following import find_finding, follow_remedy
from tests.support.remedies.premises import RING
from tests.support.remedies.terminal import Terminal

pytestmark = pytest.mark.slow

REBUILD = "salt-run corosync.rebuild pve2"


def leave_first_node_alone(premises, offline):
    premises.reinstall("pve2")
    premises.pillar["skip"] = offline
    for name in offline:
        premises.lose(name)
    premises.sim.expect_votes("pve1", 1)
    premises.world.settle()


@pytest.mark.parametrize(("size", "offline"), [("2", []), ("3", ["pve3"])])
def test_a_join_that_makes_a_majority_is_accepted(open_cluster, size, offline):
    premises = open_cluster(size)
    leave_first_node_alone(premises, offline)
    assert premises.world.ask_status()["command"] == REBUILD
    assert Terminal(premises).type(REBUILD)["result"] == "rebuilt"
    assert premises.list_quorate() == ["pve1", "pve2"]


def test_a_join_that_makes_no_majority_waits_for_the_other_nodes(open_cluster):
    premises = open_cluster("4")
    leave_first_node_alone(premises, ["pve3", "pve4"])
    assert not premises.world.ask_status()["command"]

    def bring_back(item):
        assert premises.list_quorate() == ["pve1"]
        premises.pillar["skip"] = []
        for name in item["data"]["away"]:
            premises.gone.remove(name)
            premises.world.boot(name)
        premises.world.settle()

    follow_remedy(premises, REBUILD, "ends-quorum/join", bring_back)
    assert len(premises.list_quorate()) == 4


def test_a_join_is_refused_while_the_network_parts_the_members(open_cluster):
    premises = open_cluster("3")
    premises.sim.dead.add(RING)
    leave_first_node_alone(premises, [])
    find_finding(lambda: Terminal(premises).type(REBUILD), "ends-quorum/join")
    assert premises.list_quorate() == ["pve1"]
    assert premises.world.run("corosync.rebuild", "pve2", test=True, force="ends-quorum")["result"] == "test"
