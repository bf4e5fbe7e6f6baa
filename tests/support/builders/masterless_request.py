"""The request of one node in a cluster of three without a master."""

from pve_corosync.masterless import node_request

from tests.support.simulator.simulated_cluster import pillar
from tests.support.simulator.simulation import minion

NODES = ("pve1", "pve2", "pve3")


def request(own):
    return node_request.build_node_request(pillar(NODES), minion(own), own, "degraded")
