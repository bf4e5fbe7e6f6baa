"""Which packet size that does not pass is a fault of the path."""

import pytest
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.quality import measure_path
from pve_corosync.cluster.node import Node
from pve_corosync.run.exchange import record_exchange

ENDS = {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
#: the largest size that arrived and the route's MTU at each end, the lost packets, and the fault.
CASES = {
    "a silent limit": ((1492, 1500), (1492, 1500), 0, 1492),
    "in one direction": ((1450, 1500), (None, 1500), 0, 1450),
    "a router reports a size between two that are tried": ((1460, 1472), (1460, 1472), 0, None),
    "a silent limit behind that router": ((1400, 1472), (1400, 1472), 0, 1400),
    "only one node has jumbo frames": ((1500, 9000), (None, 1500), 0, None),
    "the largest packets were lost by chance": ((1492, 1500), (None, 1500), 50, None),
    "an earlier release in a tunnel": ((1400, None), (1400, None), 0, None),
    "an earlier release in a black hole": ((1000, None), (1000, None), 0, 1000),
}


@pytest.mark.parametrize(("there", "back", "lost", "expected"), CASES.values(), ids=CASES)
def test_a_limit_counts_if_both_ends_would_exceed_it(there, back, lost, expected):
    results = {
        name: {"peers": {peer: {"sent": 100, "lost": lost, "limit": limit, "route_mtu": mtu}}}
        for name, peer, (limit, mtu) in (("pve1", "pve2", there), ("pve2", "pve1", back))
    }
    cluster = record_exchange(Cluster({name: Node(name, {}) for name in ENDS}), ENDS, results)
    assert measure_path(cluster, ENDS).limit == expected


@pytest.mark.parametrize(
    ("there", "back", "expected"),
    [
        ((1500, 1550, 1550), (1500, 1550, 1550), 1500),
        ((1500, 9000, 9000), (1500, 1600, 1600), 1500),
        ((1500, 1550, 1600), (1500, 1550, 1600), None),
        ((1500, 9000, 9000), (None, 1600, 1600), None),
    ],
    ids=["a switch", "a switch between unequal nodes", "a router", "unequal nodes"],
)
def test_an_unusual_mtu_counts_if_it_was_tried(there, back, expected):
    results = {
        name: {"interface_mtu": mtu, "peers": {peer: {"sent": 100, "limit": limit, "route_mtu": route}}}
        for name, peer, (limit, route, mtu) in (("pve1", "pve2", there), ("pve2", "pve1", back))
    }
    cluster = record_exchange(Cluster({name: Node(name, {}) for name in ENDS}), ENDS, results)
    assert measure_path(cluster, ENDS).limit == expected
