"""Whatever the pillar says, the firewall state leaves the members their links and their SSH."""

import itertools

import pytest

from tests.support.incidents.world import open_plain_world

THREE = ("pve1", "pve2", "pve3")
ON = "[OPTIONS]\nenable: 1\n"
BACKENDS = pytest.mark.parametrize("cluster_fw", [None, ON], ids=["nftables", "pve-firewall"])


@pytest.fixture
def world():
    with open_plain_world(THREE) as world:
        world.pillar["firewall"] = {"management": []}
        yield world


@BACKENDS
def test_the_rules_admit_the_members_and_no_stranger(world, cluster_fw):
    world.nodes.cluster_fw = cluster_fw
    for is_first in (True, False):
        changed = [world._get_minion(name).call("pve_firewall.apply")["changed"] for name in THREE]
        assert changed == [is_first] * 3
    assert all(world.sim.has_quorum(name) for name in THREE)
    assert all(world.nodes.passes_ssh("vrack", *pair) for pair in itertools.permutations(THREE, 2))
    assert not world.sim.admits_ssh("10.66.0.200", "pve1")
