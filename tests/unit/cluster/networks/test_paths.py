"""What pings and carriers prove of a path."""

import pytest
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.paths import check_path
from pve_corosync.cluster.node import Node

ENDS = {"pve1": "10.20.0.1", "pve2": "10.20.0.2"}
#: a node that was not asked.
UNASKED = ...


def build_node(name, peer, answer, prefix, **facts):
    pings = {} if answer is UNASKED else {ENDS[peer]: answer}
    return Node(name, {"addresses": {"nic1": [f"{ENDS[name]}/{prefix}"]}, "pings": pings, **facts})


@pytest.mark.parametrize(
    ("there", "back", "is_unplugged", "prefix", "expected"),
    [
        pytest.param(True, True, False, 24, True, id="both answer"),
        pytest.param(True, UNASKED, False, 24, True, id="a console asks"),
        pytest.param(None, None, False, 32, None, id="a firewall may drop ssh"),
        pytest.param(True, False, True, 24, False, id="another card answers for the pulled cable"),
        pytest.param(True, False, False, 24, False, id="another card answers for one that hangs"),
        pytest.param(True, UNASKED, True, 24, False, id="a console knows only of the carrier"),
        pytest.param(True, True, True, 24, True, id="a router leads around the card"),
        pytest.param(True, UNASKED, True, 32, True, id="ssh answers over a router"),
    ],
)
def test_a_reply_to_arp_outranks_nothing(there, back, is_unplugged, prefix, expected):
    first = build_node("pve1", "pve2", there, prefix)
    second = build_node("pve2", "pve1", back, prefix, no_carrier=["nic1"] * is_unplugged)
    assert check_path(Cluster({"pve1": first, "pve2": second}), ENDS) is expected
