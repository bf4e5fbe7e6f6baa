"""The shortest test of a run on the simulated cluster."""

from tests.support.simulator.simulated_cluster import cluster, run


def test_the_others_fail_over_without_a_node_that_is_offline():
    backend = cluster("degraded", nodes=("pve1", "pve2", "pve3"), skip=["pve3"])
    backend.sim.harm("pve3", "it is off")
    assert run(backend)["result"] == "reached"
    assert backend.sim.partitions() == [["pve1", "pve2"]]
