"""What makes a Python process one of a simulated node: its name, and packets that stay on loopback."""

from __future__ import annotations

import errno
import os
import socket

from lab.simulated_node import world as cluster
from lab.simulated_node.process import Node


def enter(node: Node) -> None:
    """Make this Python a process of the node."""
    kernel = os.uname()
    named = os.uname_result((kernel.sysname, node.name, kernel.release, kernel.version, kernel.machine))
    os.uname = lambda: named
    socket.gethostname = lambda: node.name
    socket.socket = type("socket", (_Socket,), {"node": node})


class _Socket(socket.socket):
    """A socket for which each address of the cluster is one of loopback: no packet leaves this machine."""

    node: Node

    def __init__(self, family=-1, kind=-1, *rest, **named):
        if family == socket.AF_PACKET or kind == socket.SOCK_RAW:
            raise PermissionError(errno.EPERM, "a simulated node has no network card")
        super().__init__(family, kind, *rest, **named)

    def connect_ex(self, address):
        """Answer a ping for the other node's kernel, which refuses the connection: no sshd runs there."""
        if self._here(address) == address:
            return super().connect_ex(address)
        return errno.ENETUNREACH if self._is_cut(self.node.world.read(), address[0]) else errno.ECONNREFUSED

    def connect(self, address):
        if self.type != socket.SOCK_STREAM or self._here(address) == address:
            return super().connect(address)
        error = self.connect_ex(address)
        raise OSError(error, os.strerror(error))

    def bind(self, address):
        super().bind(self._here(address))

    def sendto(self, data, *rest):
        *flags, address = rest
        state = self.node.world.read()
        if not self._is_cut(state, address[0]):
            super().sendto(data, *flags, self._here(address))
        return len(data)

    def recvfrom(self, *size):
        data, source = super().recvfrom(*size)
        there = {_loopback(self.node, name, network): address for name, network, address in self._addresses()}
        return data, (there.get(source[0], source[0]), *source[1:])

    def _addresses(self):
        for name, rows in self.node.world.read()["addresses"].items():
            for network, address in rows.items():
                yield name, network, address

    def _here(self, address):
        places = {own: _loopback(self.node, name, network) for name, network, own in self._addresses()}
        return (places.get(address[0], address[0]), *address[1:]) if isinstance(address, tuple) else address

    def _is_cut(self, state, address):
        owner = next((name for name, rows in state["addresses"].items() if address in rows.values()), None)
        return owner is not None and not cluster.reaches(state, self.node.name, owner, address)


def _loopback(node, name, network):
    """Return the address of loopback that stands for one of a node; each cluster has a range of its own."""
    state = node.world.read()
    place = [*state["addresses"]].index(name), [*state["addresses"][name]].index(network)
    return f"127.{state['range']}.{place[1]}.{place[0] + 1}"
