"""The pings that a node without quorum sends with its facts."""

import threading
import time

from pve_corosync.cluster.node import Node
from pve_corosync.node import ping
from pve_corosync.pillar import reader

from tests.support.simulator.simulated_cluster import cluster, pillar

UP = {"pve1": "192.0.2.1", "pve2": "192.0.2.2"}
DOWN = {"pve1": "192.0.2.129", "pve2": "192.0.2.130"}


def test_a_network_that_does_not_answer_at_once_is_left_out(monkeypatch):
    released = threading.Event()

    def ping_all(_node, networks):
        if networks == [DOWN]:
            released.wait(30)
        return {networks[0]["pve2"]: networks == [UP]}

    monkeypatch.setattr(ping, "ping_all", ping_all)
    monkeypatch.setattr(ping, "BRIEF_S", 0.5)
    try:
        assert ping.ping_briefly(Node("pve1", {}), [DOWN, UP]) == {UP["pve2"]: True}
    finally:
        released.set()


def test_only_the_pillars_networks_without_a_link_are_pinged():
    given = pillar()
    public = {name: row["addresses"]["public"] for name, row in given["nodes"].items()}
    node = cluster().gather()[0].answered["pve1"]
    assert ping.list_unlinked(node, reader.list_networks(given)) == [public]


def test_an_invalid_pillar_gives_the_addresses_that_it_has():
    nodes = {"pve1": {"addresses": {"lan": "192.0.2.1", "san": 7, "wan": "host"}}, "pve2": None, "pve3": {}}
    assert reader.list_networks({"nodes": nodes}) == [{"pve1": "192.0.2.1"}]
    assert reader.list_networks(None) == reader.list_networks({"nodes": []}) == []


def test_a_busy_node_waits_longer_for_a_network_that_has_returned_echoes(monkeypatch):
    def ping_slowly(_node, networks):
        time.sleep(0.2)
        return {networks[0]["pve2"]: True}

    monkeypatch.setattr(ping, "ping_all", ping_slowly)
    monkeypatch.setattr(ping, "BRIEF_S", 0)
    monkeypatch.setattr(ping, "PROMISING_S", 60)
    assert ping.ping_briefly(Node("pve1", {}), [UP], [UP["pve2"]]) == {UP["pve2"]: True}
