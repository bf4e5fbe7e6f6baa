"""Ping other nodes on networks that have no Corosync link.

A firewall drops ICMP by default. So a peer in the same subnet is asked for its hardware address (ARP, RFC
826; NDP, RFC 4861), which no ordinary rule filters. The kernel's neighbour table is no help, because it lists
a peer as reachable for half a minute after the cable was pulled. If there is no such answer, as with a peer
behind a router, a connection to the peer's SSH port is begun, and reset before sshd sees it.
"""

from __future__ import annotations

import contextlib
import errno
import socket
import struct
import time
from collections.abc import Collection, Iterable
from concurrent.futures import ThreadPoolExecutor, wait

from pve_corosync import addresses as ip
from pve_corosync.cluster.networks.paths import list_addresses_near
from pve_corosync.cluster.node import Node
from pve_corosync.node import ssh_ports

#: seconds to wait for a peer's answer to ARP or NDP, before its SSH port is tried. A caller can add to it.
NEIGHBOUR_TIMEOUT_S = 0.3
#: seconds between two ARP or NDP requests to a peer.
RETRY_INTERVAL_S = 0.1
#: timeout in seconds for finding a peer's SSH port, and again for connecting to it. If ARP or NDP cannot be
#: used, the connection gets their time too.
SSH_TIMEOUT_S = 0.3
#: seconds that ``corosync.facts`` waits for pings. A network whose pings take longer gets no result.
BRIEF_S = 0.1
#: seconds that ``corosync.facts`` waits for pings on a network that has answered ICMP echoes, in place of
#: ``BRIEF_S``.
PROMISING_S = 0.4

ETH_P_ARP = 0x0806
ARPHRD_ETHER = 1
BROADCAST = b"\xff" * 6
ARP_REQUEST = struct.pack("!HHBBH", ARPHRD_ETHER, 0x0800, 6, 4, 1)
ARP_REPLY = ARP_REQUEST[:-1] + b"\x02"
SOLICITATION = 135
ADVERTISEMENT = 136


def ping_all(node: Node, networks: list[dict[str, str]], extra_s: float = 0) -> dict[str, bool | None]:
    """Ping all other nodes at once, and return ``{address: whether it answers}``.

    None means that the peer's SSH port is silent and ARP or NDP cannot be used, as behind a router. A
    firewall may cause that silence. An address to which no ping could be sent is left out.

    :param node: This node, with its addresses.
    :param networks: One ``{node: address}`` for each network.
    :param extra_s: Seconds to add to the timeout.
    """
    paths = []
    for addresses in networks:
        if source := addresses.get(node.name):
            # If the pillar's address is mistyped, ping from the node's real address in that subnet. If the
            # network card is lost, the node has no address in the subnet, and the ping fails.
            if node.lacks(source):
                source = next(iter(list_addresses_near(node, addresses.values())), source)
            paths += [(source, address, peer) for peer, address in addresses.items() if peer != node.name]
    if not paths or not node.own:
        return {}
    with ThreadPoolExecutor(len(paths)) as pool:
        futures = {
            peer: pool.submit(_ping, node, source, peer, name, extra_s) for source, peer, name in paths
        }
    results = {}
    for peer, future in futures.items():
        with contextlib.suppress(OSError):  # a ping that could not be sent is left out
            results[peer] = future.result()
    return results


def ping_briefly(
    node: Node, networks: list[dict[str, str]], echoing: Collection[str] = ()
) -> dict[str, bool | None]:
    """Return the results of :func:`ping_all` for the networks whose pings all end within :data:`BRIEF_S`.

    A network that is up answers within milliseconds. A network whose pings take longer is left out, so an
    outage delays the caller only by that limit.

    :param echoing: The addresses that have answered a burst of ICMP echoes. Their networks get
        :data:`PROMISING_S`, in case this node is busy: a missing result would cost the master another call to
        all nodes.
    """
    if not networks:
        return {}
    pool = ThreadPoolExecutor(len(networks))
    futures = [pool.submit(ping_all, node, [addresses]) for addresses in networks]
    pool.shutdown(wait=False)
    promising = [
        future for future, row in zip(futures, networks) if any(at in echoing for at in row.values())
    ]
    wait(futures, BRIEF_S)
    wait(promising, PROMISING_S - BRIEF_S)
    finished = wait(futures, 0).done
    return {address: answer for future in finished for address, answer in future.result().items()}


def find_source(address: str) -> str:
    """Return this node's address on the route to an IP address; "" without one. No packet is sent."""
    if not ip.parse(address) or ip.unusable(address):
        return ""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as sock:
        sock.connect((address, 0))
        return ip.canonical(sock.getsockname()[0])
    return ""


def list_unlinked(node: Node, networks: Iterable[dict[str, str]]) -> list[dict[str, str]]:
    """Return the networks on which a node has an address and a peer, but runs no link."""
    linked = {addresses.get(node.name) for addresses in node.running.values()}
    shared = [addresses for addresses in networks if node.name in addresses and len(addresses) > 1]
    return [addresses for addresses in shared if ip.canonical(addresses[node.name]) not in linked]


def _ping(node: Node, source: str, peer: str, name: str, extra_s: float) -> bool | None:
    if node.lacks(source):
        return False
    wait_s = NEIGHBOUR_TIMEOUT_S + extra_s
    subnet = node.own[source][1]
    family = socket.AF_INET if ip.family(source) == "ipv4" else socket.AF_INET6
    with socket.socket(family) as connection:
        connection.bind((source, 0))
        answered = _probe_neighbour(node, source, peer, wait_s) if ip.is_in(peer, subnet) else None
        if answered:
            return True
        connection.settimeout(SSH_TIMEOUT_S if answered is False else wait_s + SSH_TIMEOUT_S)
        _prevent_handshake(connection)
        error = connection.connect_ex((peer, ssh_ports.find_port(name, peer, SSH_TIMEOUT_S)))
    if error in (0, errno.ECONNREFUSED):
        return True
    return False if error in (errno.ENETUNREACH, errno.ENETDOWN) else answered


def is_ssh_open(name: str, address: str, timeout: float) -> bool:
    """Return whether a node's SSH port accepts connections at an address. Its sshd sees none."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as connection:
        connection.settimeout(timeout)
        _prevent_handshake(connection)
        return connection.connect_ex((address, ssh_ports.find_port(name, address))) == 0


def _prevent_handshake(connection: socket.socket) -> None:
    """Make a socket answer the peer's SYN-ACK with a reset, so that the peer's sshd gets no connection.

    sshd logs a connection that ends without a login, and fail2ban or CrowdSec may ban this node for it.
    Without ``TCP_QUICKACK``, Linux delays the handshake's last ACK by up to 200 ms. With a linger time of
    zero, closing the socket within that time sends a reset in its place.
    """
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def _probe_neighbour(node: Node, source: str, peer: str, wait_s: float) -> bool | None:
    """Return whether a peer answers ARP or NDP on any interface that has the source address.

    Return None if no interface can send such a request. In a routed mesh, several interfaces have the same
    address, and each leads to a different peer.
    """
    probe = _probe_arp if ip.family(source) == "ipv4" else _probe_ndp
    answers = []
    for interface in sorted(node.list_interfaces(source)):
        with contextlib.suppress(OSError):
            answers.append(probe(interface, source, peer, wait_s))
        if True in answers:
            return True
    return False if False in answers else None


def _probe_arp(interface: str, source: str, peer: str, wait_s: float) -> bool | None:
    """Return whether a neighbour answers; None on an interface without Ethernet, such as WireGuard."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as sock:
        sock.bind((interface, ETH_P_ARP))
        *_, kind, hardware = sock.getsockname()
        if kind != ARPHRD_ETHER:
            return None
        target = socket.inet_aton(peer)
        request = ARP_REQUEST + hardware + socket.inet_aton(source) + bytes(6) + target
        destination = (interface, ETH_P_ARP, 0, 0, BROADCAST)
        return _exchange(sock, request, destination, {0: ARP_REPLY, 14: target}, wait_s)


def _probe_ndp(interface: str, source: str, peer: str, wait_s: float) -> bool | None:
    """Return whether a neighbour answers; None on an interface without Ethernet."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as sock:
        sock.bind((interface, 0))
        if sock.getsockname()[3] != ARPHRD_ETHER:
            return None
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sock:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS, 255)
        sock.bind((source, 0))
        target = socket.inet_pton(socket.AF_INET6, peer)
        # Leave the checksum of the neighbour solicitation at zero, because the kernel fills it in.
        request = struct.pack("!B7x", SOLICITATION) + target
        return _exchange(sock, request, (peer, 0), {0: bytes([ADVERTISEMENT]), 8: target}, wait_s)


def _exchange(
    sock: socket.socket, request: bytes, destination: tuple, fields: dict[int, bytes], wait_s: float
) -> bool:
    """Repeat a request for up to ``wait_s`` seconds, and return whether a matching reply has arrived.

    :param fields: ``{offset: bytes}`` that the reply must contain.
    """
    due = time.monotonic()
    end = due + wait_s
    while (now := time.monotonic()) < end:
        if now >= due:
            sock.sendto(request, destination)
            due = now + RETRY_INTERVAL_S
        sock.settimeout(min(due, end) - now)
        with contextlib.suppress(TimeoutError):
            reply = sock.recv(1500)
            if all(reply.startswith(field, offset) for offset, field in fields.items()):
                return True
    return False
