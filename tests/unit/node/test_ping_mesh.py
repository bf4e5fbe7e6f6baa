"""Pings in a routed mesh: a node has one address on several cards, each with a cable to one peer."""

import errno
from unittest import mock

import pytest
from pve_corosync.cluster.node import Node
from pve_corosync.node import ping

MESH = {"pve1": "192.0.2.1", "pve2": "192.0.2.2", "pve3": "192.0.2.3"}


@pytest.mark.parametrize("cut", [None, "ens18", "ens19"])
def test_each_peer_is_found_on_its_own_card_while_a_firewall_drops_ssh(monkeypatch, cut):
    cables = {"ens18": MESH["pve2"], "ens19": MESH["pve3"]}
    connection = mock.MagicMock()
    connection.__enter__.return_value.connect_ex.return_value = errno.EAGAIN
    monkeypatch.setattr(ping.socket, "socket", lambda _family: connection)
    monkeypatch.setattr(ping.ssh_ports, "find_port", lambda *_arguments: 22)
    monkeypatch.setattr(ping, "_probe_arp", lambda card, _own, peer, _s: card != cut and cables[card] == peer)
    node = Node("pve1", {"addresses": {card: [f"{MESH['pve1']}/24"] for card in cables}})
    assert ping.ping_all(node, [MESH]) == {peer: card != cut for card, peer in cables.items()}
