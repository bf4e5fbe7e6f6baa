"""The block of an unstable network, measured against HA's watchdog."""

import pytest

pytest.importorskip("salt")

from pve_corosync.cluster.ha import SAFE_LOSS

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.simulated_cluster import ARMED

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("count", [3, 5, 8, 16])
@pytest.mark.parametrize("percent", [5, 30])
def test_the_block_ends_in_time_and_lets_every_node_form_a_membership(count, percent):
    with build_world(Sequence("guide", count, "generated")) as world:
        world.sim.lose("private", percent, "pve2")
        report = world.run("corosync.plan", "degraded")
    (finding,) = (item for item in report["findings"] if item["code"] == "link-block")
    block = report["steps"][0]["block"]
    assert max(block["after_s"].values()) + block["loss_s"] < finding["data"]["seconds"] <= SAFE_LOSS
    assert (block["after_s"]["pve2"] == 0) == (percent == 30)


@pytest.mark.parametrize(("token", "acts"), [(3650, True), (20000, False)])
def test_the_watch_starts_no_block_that_would_outlast_the_watchdog(token, acts):
    with build_world(Sequence("guide", 3, "generated")) as world:
        report_facts = world.nodes.report_facts

        def report_armed(name):
            facts = report_facts(name) | {"ha": ARMED}
            facts["runtime"] |= {"token": token, "consensus": token * 6 // 5}
            return facts

        world.nodes.report_facts = report_armed
        world.pillar["watch"] = {"failover": "auto"}
        world.sim.lose("private", 30)
        report = world.run("corosync.watch_look")
        assert bool(world.nodes.blocks) == acts
        assert ("watch-ha" in [item["code"] for item in report["findings"]]) != acts
