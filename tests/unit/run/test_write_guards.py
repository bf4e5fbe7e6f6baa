"""What a run concludes from the records of the nodes' write guards."""

import pytest
from pve_corosync.run import write_guards

from tests.support.simulator.simulated_cluster import cluster, pillar

FIRED = {"txn": "run1", "layout": "nominal", "network": "vrack", "failed": 1.0}


def observe(layout, guard):
    """Return a request for a layout, and a cluster on sound networks whose pve1 reports a guard."""
    backend = cluster(layout, dead=(), links={0: "vrack", 1: "public"})
    observed = backend.gather()[0]
    return backend.request, observed.with_nodes(observed.node("pve1").with_facts(guard=guard))


@pytest.mark.parametrize(("layout", "codes"), [("nominal", ["network-relapsed"]), ("degraded", [])])
def test_a_guard_that_has_fired_stops_its_own_change_but_not_the_rollback(layout, codes):
    assert [item["code"] for item in write_guards.check_guards(*observe(layout, FIRED))] == codes


@pytest.mark.parametrize(("change", "has_failed"), [({}, True), ({"failed": None}, False)])
def test_a_network_that_looks_sound_again_has_failed_if_its_guard_has_fired(change, has_failed):
    assert write_guards.has_guarded_network_failed(*observe("nominal", FIRED | change), {}) == has_failed


@pytest.mark.parametrize(("stored", "has_target"), [(pillar(), True), ({"nodes": 5}, False)])
def test_a_record_whose_pillar_is_invalid_has_no_rollback_target(stored, has_target):
    back = {"layout": "degraded", "pillar": stored, "is_in_pillar": True}
    assert bool(write_guards.read_target(FIRED | {"back": back})) == has_target
