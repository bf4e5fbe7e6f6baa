"""The second reading of knet's totals, which tells a link that counts pongs from one that is down."""

import pytest
from pve_corosync.cluster.node import Node
from pve_corosync.node import daemon, sampler, subprocesses

SLOW = {"knet_ping_interval": 200, "knet_ping_timeout": 500, "knet_pong_count": 100}
CMAP = "nodelist.node.1.name (str) = pve2\nnodelist.node.1.nodeid (u32) = 2\n"


@pytest.mark.parametrize(
    ("options", "connected", "pongs", "counting"),
    [(SLOW, False, 54, True), (SLOW, False, 50, False), (SLOW, True, None, None), ({}, False, None, None)],
)
def test_only_a_disconnected_slow_link_is_sampled(monkeypatch, options, connected, pongs, counting):
    def query(*keys, timeout):
        assert pongs, "no other node may lose time"
        totals = {"tx_ping_packets": 74, "rx_pong_packets": pongs}
        lines = [f"stats.knet.node2.link0.{name} (u64) = {value}\n" for name, value in totals.items()]
        maps = {"cmap": CMAP, "stats": "".join(lines)}
        return {key: subprocesses.Result(0, maps[key], "", 0.0) for key in keys}

    monkeypatch.setattr(daemon, "query", query)
    nodes = {"pve1": {"nodeid": 1, "addresses": {}}, "pve2": {"nodeid": 2, "addresses": {}}}
    facts = {
        "runtime": {"nodeid": 1, "nodes": nodes, "interfaces": {0: options}},
        "links": {"pve2": {0: {"connected": connected, "pings": 70, "pongs": 50}}},
    }
    sampler.mark_counting(Node("pve1", facts), read_at=0)
    assert Node("pve1", facts).is_counting("pve2", 0) is counting
