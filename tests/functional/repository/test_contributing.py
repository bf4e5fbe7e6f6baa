"""The examples of CONTRIBUTING.md, word for word."""

import inspect
import re

import pytest

from tests.support.package_layout import REPO

pytestmark = pytest.mark.slow


def test_ring_layout_changes_nothing_without_quorum(pair, states):
    pair.quorum(False, dead=[0])
    before = pair.texts()

    ret = states.corosync.ring_layout("links", layout="degraded")

    assert ret.result is False
    assert ret.changes == {}
    assert "salt-run" in ret.comment
    assert pair.texts() == before


def test_a_failover_restores_quorum_while_a_node_is_offline(plain_world):
    world = plain_world(("pve1", "pve2", "pve3"))
    world.power_off("pve3")
    world.sim.dead.add("vrack")
    assert not world.sim.has_quorum("pve1")

    (report,) = world.type("salt-run corosync.failover skip=pve3")

    assert report["retcode"] == 0
    assert world.sim.partitions() == [["pve1", "pve2"]]


def test_the_page_shows_these_examples():
    examples = [
        test_ring_layout_changes_nothing_without_quorum,
        test_a_failover_restores_quorum_while_a_node_is_offline,
    ]
    blocks = re.findall(r"```python\n(.*?)```", (REPO / "CONTRIBUTING.md").read_text(), re.S)
    assert blocks == list(map(inspect.getsource, examples))
