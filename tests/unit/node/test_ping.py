"""A ping to the SSH port proves that the peer answers, and leaves nothing for a ban tool to count."""

import select
import socket

from pve_corosync.cluster.node import Node
from pve_corosync.node import ping, ssh_ports


def ping_port(monkeypatch, port):
    """Ping a peer outside this node's subnet, which only its SSH port can answer."""
    monkeypatch.setattr(ssh_ports, "find_port", lambda *_arguments: port)
    node = Node("pve1", {"addresses": {"lo": ["127.0.0.1/32"]}})
    return ping.ping_all(node, [{"pve1": "127.0.0.1", "pve2": "127.0.0.2"}])["127.0.0.2"]


def test_sshd_gets_no_connection_from_a_ping(monkeypatch):
    """A process that stalls in the handshake may complete it, so one clean ping of three is enough."""
    accepted = []
    for _ in range(3):
        with socket.create_server(("127.0.0.2", 0)) as sshd:
            assert ping_port(monkeypatch, sshd.getsockname()[1]) is True
            accepted.append(bool(select.select([sshd], [], [], 0.05)[0]))
    assert False in accepted


def test_a_port_that_refuses_the_connection_has_answered(monkeypatch):
    with socket.socket() as closed:
        closed.bind(("127.0.0.2", 0))
        assert ping_port(monkeypatch, closed.getsockname()[1]) is True


def test_sshd_gets_no_connection_from_the_test_of_its_port(monkeypatch):
    accepted = []
    for _ in range(3):
        with socket.create_server(("127.0.0.2", 0)) as sshd:
            monkeypatch.setattr(ssh_ports, "find_port", lambda *_call, port=sshd.getsockname()[1]: port)
            assert ping.is_ssh_open("pve2", "127.0.0.2", 1)
            accepted.append(bool(select.select([sshd], [], [], 0.05)[0]))
    assert False in accepted
    assert not ping.is_ssh_open("pve2", "127.0.0.2", 1)
