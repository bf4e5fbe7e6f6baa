"""The pings of a new link: only what both ends have lost speaks against its network."""

import pytest
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import new_links, quality
from pve_corosync.cluster.node import Node

ADDRESSES = {"pve1": "198.51.100.1", "pve2": "198.51.100.2"}


def make_node(name, peer, counters):
    links = {1: {"connected": False, "pings": counters[0], "pongs": counters[1]}} if counters else {}
    return Node(name, {"links": {peer: links}})


@pytest.mark.parametrize(
    ("one", "two", "state"),
    [
        pytest.param((20, 19), (20, 20), "", id="sound"),
        pytest.param((140, 0), None, "", id="the peer has not reloaded, or does not answer"),
        pytest.param((140, 0), (1, 0), "", id="the peer has just reloaded"),
        pytest.param((140, 40), (40, 40), "", id="the peer was late"),
        pytest.param((3, 0), (3, 0), "", id="slow pings"),
        pytest.param((140, 134), (140, 135), "", id="slight loss"),
        pytest.param((20, 0), (18, 0), "down", id="cut"),
        pytest.param((20, 9), (18, 11), "lossy", id="loss"),
    ],
)
def test_a_new_link_is_judged_by_the_counters_of_both_ends(one, two, state):
    cluster = Cluster({"pve1": make_node("pve1", "pve2", one), "pve2": make_node("pve2", "pve1", two)})
    lost = new_links.find_lost_pings(cluster, 1, ADDRESSES)
    measured = quality.measure_path(new_links.record_lost_pings(cluster, ADDRESSES, lost), ADDRESSES)
    assert bool(lost) == bool(state)
    assert bool(measured and measured.is_unstable) == (state == "lossy")


@pytest.mark.parametrize(
    ("one", "two", "is_confirmed"),
    [
        pytest.param((25, 21), (25, 21), False, id="only the first pings were lost"),
        pytest.param((25, 20), (25, 20), False, id="a ping of each end is under way"),
        pytest.param((25, 16), (20, 16), False, id="the peer has stood still"),
        pytest.param((25, 17), None, False, id="the peer does not answer"),
        pytest.param((25, 19), (25, 20), True, id="the loss goes on"),
        pytest.param((25, 16), (25, 16), True, id="the link was cut meanwhile"),
    ],
)
def test_a_loss_counts_only_if_a_second_reading_shows_more(one, two, is_confirmed):
    first, second = (
        Cluster({"pve1": make_node("pve1", "pve2", own), "pve2": make_node("pve2", "pve1", other)})
        for own, other in (((20, 16), (20, 16)), (one, two))
    )
    suspected = new_links.find_lost_pings(first, 1, ADDRESSES)
    assert suspected
    assert bool(new_links.confirm_lost_pings(first, second, 1, ADDRESSES, suspected)) == is_confirmed
