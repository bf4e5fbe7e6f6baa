"""Measure packet loss to the other nodes with a burst of ICMP echoes (RFC 792, RFC 4443).

The peer's kernel answers the echoes. So a busy peer loses none, and the peer needs neither this project's
code nor a Salt call. Measuring a healthy path takes milliseconds. ARP would pass a firewall, but switches
shut down a port that sends many ARP requests. If a firewall drops echoes, ``run/exchange.py`` measures
instead.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import struct
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor

from pve_corosync import addresses as ip
from pve_corosync.cluster.node import Burst
from pve_corosync.tools.packets import FIRST_ANSWER_S, PORTS, SIZES

#: bytes of a small packet, with its IP header.
SMALL = 100
#: the most echoes that test whether a peer answers at all. A peer that answers none is not measured.
GREETINGS = 12
#: seconds to wait for a reply to each of the echoes that test whether a peer answers at all.
GREETING_S = 0.006
#: the length of the first, quick burst of echoes, in groups of three small packets and a large one.
QUICK_GROUPS = 10
#: the length of the full burst of echoes, in groups of three small packets and a large one. It is sent only
#: if the quick burst has lost a packet.
FULL_GROUPS = 25
#: the number of packets of each size in the search for the largest size that passes.
SIZE_TRIES = 4
#: seconds between two packets of the full burst.
PAUSE_S = 0.002
#: seconds to wait for a burst's last replies, in addition to the round-trip time. Each echo also waits at
#: most this long for room in the send buffer.
LINGER_S = 0.1
#: if a burst's last TAIL packets all get no reply, the measurement is discarded: the path was cut, or a
#: filter limits the rate of echoes.
TAIL = 24
#: Loss counts as random if, in a burst without pauses, a lost packet is followed by two replies this many
#: times. A rate limit cannot cause that pattern, because it has no time to recover in such a burst.
RECOVERIES = 3

#: Linux's socket options that Python does not name (socket(7), ip(7), ipv6(7)).
SO_TIMESTAMP = 29
SO_RCVBUFFORCE = 33
IP_MTU = 14
IPV6_MTU = 24
#: bytes of a socket's receive buffer. It must hold all replies while this process waits for a CPU.
BUFFER = 4 << 20
_HEADER = struct.Struct("!BBH2sH")
_TIMEVAL = struct.Struct("ll")


def start_bursts(name: str, networks: Iterable[dict[str, str]]) -> Callable[[], dict[str, Burst]]:
    """Start a burst of pings to each other node; return the function that waits for ``{address: result}``.

    A result has the path's packet loss and its limit on the packet size. An address that does not answer is
    left out.

    :param name: This node's name.
    :param networks: One ``{node: address}`` for each network to measure.
    """
    sources: dict[str, str] = {}
    for addresses in networks:
        own = addresses.get(name, "")
        peers = [address for peer, address in addresses.items() if peer != name]
        sources |= {address: own for address in peers if ip.parse(own) and ip.parse(address)}
    pool = ThreadPoolExecutor(len(sources) or 1)
    futures = {address: pool.submit(_measure_path, own, address) for address, own in sources.items()}
    pool.shutdown(wait=False)
    return lambda: {address: row for address, future in futures.items() if (row := future.result())}


def _measure_path(source: str, peer: str) -> Burst | None:
    is_ipv4 = ip.family(source) == "ipv4"
    family = socket.AF_INET if is_ipv4 else socket.AF_INET6
    protocol = socket.IPPROTO_ICMP if is_ipv4 else socket.IPPROTO_ICMPV6
    with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_RAW, protocol) as sock:
        echo = Echo(sock, source, peer)
        if echo.greet() and (result := measure(echo.send, read_route_mtu(source, peer))):
            return result | {"round_trip_ms": round(1000 * echo.fastest_s, 2)}
    # The peer did not reply, or the socket failed: no such source address, no route, or no permission.
    return None


def measure(send: Callable[[Sequence[int], float], list[bool]], mtu: int) -> Burst | None:
    """Return a path's packet loss and its limit on the packet size; None if the peer stops answering.

    If the quick burst loses packets, a longer burst follows, and only that one is counted. A single brief
    disturbance therefore does not count as loss.

    :param send: A function that sends one packet of each given size, with the given pause between them, and
        returns for each packet whether it was answered.
    """
    limit = None
    sizes = [SMALL, SMALL, SMALL, mtu] * QUICK_GROUPS
    answered = send(sizes, 0)
    if not any(answered[3::4]):
        ladder = [size for size in (mtu, *SIZES, SMALL) if size <= mtu] * SIZE_TRIES
        largest = max((size for size, is_back in zip(ladder, send(ladder, 0)) if is_back), default=None)
        if largest is None:
            return None
        limit = largest if largest < mtu else None
        answered = [is_back for size, is_back in zip(sizes, answered) if size <= largest]
    recoveries = _count_recoveries(answered)
    if not all(answered):
        answered = send([SMALL, SMALL, SMALL, limit or mtu] * FULL_GROUPS, PAUSE_S)
    if not any(answered[-TAIL:]):
        return None
    result: Burst = {"sent": len(answered), "lost": answered.count(False), "limit": limit, "mtu": mtu}
    if 0 < recoveries < RECOVERIES and 2 * result["lost"] > result["sent"]:
        # With more than half of the packets lost, the first, quick burst has too few replies in a row to tell
        # random loss from a rate limit. So decide by a further burst without pauses, which has as many
        # packets as the long one.
        recoveries = _count_recoveries(send([SMALL] * result["sent"], 0))
    return result | {"scattered": True} if recoveries >= RECOVERIES else result


def _count_recoveries(answered: list[bool]) -> int:
    return [*zip(answered, answered[1:], answered[2:])].count((False, True, True))


class Echo:
    """Echo requests from one address to another, over a raw ICMP socket."""

    def __init__(self, sock: socket.socket, source: str, peer: str) -> None:
        self.sock = sock
        self.is_ipv4 = ip.family(source) == "ipv4"
        self.identifier = os.urandom(2)
        self.answered: set[int] = set()
        self.sent_at: list[float] = []  #: by the number of the echo
        self.fastest_s = FIRST_ANSWER_S
        sock.setblocking(False)
        # Let the kernel timestamp the replies, because a busy node reads them late.
        sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMP, 1)
        sock.bind((source, 0))
        sock.connect((peer, 0))
        enlarge_buffer(sock)

    def greet(self) -> bool:
        """Return whether the peer answers at all.

        The wait is shorter than the other queries of ``corosync.facts``, so a silent peer delays nothing.
        """
        for _attempt in range(GREETINGS):
            self._request(SMALL)
            self._receive(GREETING_S, lambda: bool(self.answered))
            if self.answered:
                return True
        return False

    def send(self, sizes: Sequence[int], pause_s: float) -> list[bool]:
        """Send a packet of each size, and return which were answered."""
        numbers = range(len(self.sent_at), len(self.sent_at) + len(sizes))
        for size in sizes:
            self._request(size)
            if pause_s:
                time.sleep(pause_s)
        self._receive(self.fastest_s + LINGER_S, lambda: self.answered.issuperset(numbers))
        return [number in self.answered for number in numbers]

    def _request(self, size: int) -> None:
        kind, ip_header = (8, 20) if self.is_ipv4 else (128, 40)
        number = len(self.sent_at)
        # The padding is zeros, so the checksum is that of the header. For IPv6 the kernel computes it.
        checksum = -((kind << 8) + int.from_bytes(self.identifier, "big") + number) % 0xFFFF
        header = _HEADER.pack(kind, 0, checksum, self.identifier, number)
        # Wait for room in the send buffer, so that a full buffer does not count as packet loss.
        select.select([], [self.sock], [], LINGER_S)
        self.sent_at.append(time.time())
        with contextlib.suppress(OSError):
            self.sock.send(header.ljust(size - ip_header, b"\0"))

    def _receive(self, seconds: float, is_complete: Callable[[], bool]) -> None:
        """Read replies until all are there or the time is up. Replies in the buffer count even after that."""
        end = time.monotonic() + seconds
        while not is_complete() and select.select([self.sock], [], [], max(0, end - time.monotonic()))[0]:
            # Ignore an ICMP error, and a stray packet that cannot be parsed or answers none of our requests.
            with contextlib.suppress(OSError, LookupError, struct.error):
                data, stamps, *_ = self.sock.recvmsg(128, socket.CMSG_SPACE(_TIMEVAL.size))
                offset = (data[0] & 0xF) * 4 if self.is_ipv4 else 0
                kind, _code, _checksum, identifier, number = _HEADER.unpack_from(data, offset)
                if kind == (0 if self.is_ipv4 else 129) and identifier == self.identifier:
                    self.answered.add(number)
                    whole, micro = _TIMEVAL.unpack(stamps[0][2])
                    self.fastest_s = min(self.fastest_s, abs(whole + micro / 1e6 - self.sent_at[number]))


def read_route_mtu(source: str, peer: str) -> int:
    """Return the size of the largest packet that the kernel sends to a peer without fragmenting it.

    The result is capped at 9000 bytes (``SIZES[0]``). A router's report that a packet was too big lowers it.
    """
    is_ipv4 = ip.family(source) == "ipv4"
    option = (socket.IPPROTO_IP, IP_MTU) if is_ipv4 else (socket.IPPROTO_IPV6, IPV6_MTU)
    with socket.socket(socket.AF_INET if is_ipv4 else socket.AF_INET6, socket.SOCK_DGRAM) as sock:
        sock.bind((source, 0))
        # Connecting a UDP socket sends no packet. It only makes the kernel choose the route.
        sock.connect((peer, PORTS[0]))
        return min(sock.getsockopt(*option), SIZES[0])


def enlarge_buffer(sock: socket.socket) -> None:
    """Enlarge a socket's receive buffer to :data:`BUFFER` bytes. Without root privileges, do nothing."""
    with contextlib.suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER)
