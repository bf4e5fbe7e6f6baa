"""node.ssh_ports: the port of ssh is the one that ssh names."""

import socket

from pve_corosync.cluster.node import Node
from pve_corosync.node import ping, ssh_ports, subprocesses
from pve_corosync.tools import ssh


def let_ssh_answer(monkeypatch, rc, out=""):
    monkeypatch.setattr(subprocesses, "run", lambda *_call: subprocesses.Result(rc, out, "", 0.0))


def test_a_port_that_ssh_does_not_print_is_not_known_unless_there_is_no_ssh(monkeypatch):
    let_ssh_answer(monkeypatch, None)
    assert ssh_ports.find_ports({"127.0.0.2": "pve2"}) == {"127.0.0.2": None}
    assert ssh_ports.find_port("pve2", "127.0.0.2") == 22
    let_ssh_answer(monkeypatch, subprocesses.NOT_FOUND)
    assert ssh_ports.find_ports({"127.0.0.2": "pve2"}) == {"127.0.0.2": 22}


def test_a_node_behind_a_router_is_pinged_on_the_port_of_ssh(monkeypatch):
    node = Node("pve1", {"addresses": {"lo": ["127.0.0.1/32"]}})
    connect, asked = socket.socket.connect_ex, []

    def note_and_connect(connection, address):
        asked.append(address)
        return connect(connection, address)

    monkeypatch.setattr(socket.socket, "connect_ex", note_and_connect)
    with socket.create_server(("127.0.0.2", 0)) as sshd:
        let_ssh_answer(monkeypatch, 0, f"user root\nport {sshd.getsockname()[1]}\ngatewayports no\n")
        assert ping.ping_all(node, [{"pve1": "127.0.0.1", "pve2": "127.0.0.2"}]) == {"127.0.0.2": True}
        assert asked == [sshd.getsockname()]


def test_a_letter_in_the_comment_of_a_key_does_not_end_its_line():
    """Read with one character per byte, Å ends in U+0085."""
    line = "ssh-rsa AAAA Åsa's key\n".encode().decode("latin-1")
    assert ssh.without(f"{line}# stays", ssh.fingerprint("AAAA")) == "# stays"
