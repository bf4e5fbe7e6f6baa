"""The UDP protocol that tests a link's port: one node's state machine, without sockets or clock.

All nodes run it at the same time, with the link's port as source and destination, as knet does. It measures
reachability in both directions, latency, loss and MTU. ``_modules/pve_probe.py`` has the sockets and the
clock. A packet consists of the magic, :class:`Packet` and padding.

The *burst* is the series of packets that measures the loss. Its packets are sent with pauses, because TCP
traffic such as a backup keeps a switch's queue nearly full. Single packets pass that queue, but twenty in a
row would overflow it, and the test would cause the loss that it measures.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

MAGIC = b"pvcp"
PROBE = 1
ECHO = 2
#: flag: the sender has finished measuring the recipient.
DONE = 1
_HEADER = struct.Struct("!4sBBHI8sQ")

#: the UDP ports for tests. They lie above Corosync's ports, because a link may need those at any moment.
#: Commands that run at the same time use different ports.
PORTS = range(5413, 5445)
PING_EVERY = 0.1
MTU_EVERY = 0.3
MTU_ROUNDS = 3
#: the number of packets that are sent to each peer to measure the loss (the burst).
BURST = 100
#: once this many packets of the burst await their echo, each further one is sent only after a pause. With
#: fewer, the next one is sent at once.
BATCH = 2
#: the fixed part, in seconds, of the pause between two packets of the burst that measures the loss.
PAUSE = 0.0035
#: the share of the shortest round trip that is added to ``PAUSE``. A slow queue prolongs the round trip, and
#: thus the pause.
PAUSE_SHARE = 0.04
#: the burst waits while this many echoes are overdue. A busy peer would later send all overdue echoes in a
#: row, which could overflow a switch's queue and count as loss.
OVERDUE = 4
#: the default limit, in seconds, for which a node listens and probes. The nodes share no clock and start when
#: the master's call arrives, so this is much longer than the exchange, which ends once all nodes have their
#: results.
WINDOW = 4.0
#: the seconds to wait for a peer's first answer; a longer round trip counts as no answer. ``WINDOW`` leaves
#: time for several answers that are this slow.
FIRST_ANSWER_S = 3.0
#: seconds to keep replying and probing after completion, in case the last ``DONE`` flag was lost.
LINGER = 0.15
#: replaces ``LINGER`` if every packet that this node sent to measure the loss was answered.
BRIEF_LINGER = 0.01
#: the IP packet sizes in bytes that the MTU test tries, which are common on real links. It tries the
#: interface's own MTU as well, and no size above that.
SIZES: tuple[int, ...] = (9000, 8950, 8000, 4000, 2000, 1500, 1492, 1480, 1476, 1460, 1450, 1440, 1430, 1420)
SIZES += (1412, 1400, 1390, 1380, 1360, 1340, 1320, 1300, 1280, 1200, 1100, 1000, 800, 576)


def make_token(run: str) -> bytes:
    """Return the 8 bytes that mark the packets of one run; other packets are ignored."""
    return hashlib.sha256(str(run).encode()).digest()[:8]


class Packet(NamedTuple):
    """The header of a packet."""

    kind: int
    flags: int
    counted: int  #: 1 if the packet counts in the measurement of the loss (the burst), else 0
    size: int  #: the IP size in bytes: as sent in a probe (0 if unpadded); as received, in its echo
    mark: bytes  #: tells this run's packets from those of other runs (:func:`make_token`)
    clock: int  #: when the probe was sent, in nanoseconds on its sender's clock; the echo repeats it

    def pack(self, length: int = 0) -> bytes:
        """Serialize the packet, padded to a length."""
        return _HEADER.pack(MAGIC, *self).ljust(length, b"\0")


def unpack(data: bytes, mark: bytes) -> Packet | None:
    """Parse a packet of this run; return None for any other data."""
    if len(data) < _HEADER.size or data[: len(MAGIC)] != MAGIC:
        return None
    packet = Packet(*_HEADER.unpack_from(data)[1:])
    return packet if packet.mark == mark and packet.kind in (PROBE, ECHO) else None


@dataclass
class Peer:
    """The test results for one peer."""

    arrived: bool = False  #: the peer's packets arrive at this node
    answered: bool = False  #: this node's packets arrive at the peer, and the echoes return
    mtu: int = 0  #: the largest packet size that has arrived at the peer
    rounds: int = 0  #: how many rounds of MTU probes were sent to the peer so far
    done: bool = False  #: the peer has finished measuring this node, and said so with the flag ``DONE``
    round_trips: list[float] = field(default_factory=list)  #: round-trip times in microseconds
    sent: int = 0  #: the number of burst packets sent to the peer
    returned: int = 0  #: the number of burst packets whose echo has returned
    #: the send times of the burst packets that may still be answered. Packets are answered in order, so a
    #: packet without an echo is lost once a later packet has its echo, however busy the peer is.
    under_way: list[int] = field(default_factory=list)
    pause_ends: int = 0

    def count_settled(self) -> int:
        """Return how many packets of the burst are answered or known to be lost."""
        return max(self.returned, self.sent - len(self.under_way))

    def settle(self, echo: Packet) -> None:
        """Record an echo. Any unanswered packet that was sent before the echoed one now counts as lost."""
        self.under_way = [clock for clock in self.under_way if clock >= echo.clock]
        if echo.counted:
            self.returned += 1
            if echo.clock in self.under_way:
                self.under_way.remove(echo.clock)

    def get_next_due(self) -> int | None:
        """Return when the next burst packet is due; None before the first echo, and after the burst."""
        if not self.answered or self.count_settled() >= BURST:
            return None
        return 0 if self.sent < BURST and len(self.under_way) < BATCH else self.pause_ends

    def advance_burst(self, now: int) -> bool:
        """Record that the next packet is being sent, and return whether it is a packet of the burst.

        The burst is the ``BURST`` packets that measure the loss. False means that all of them are sent, or
        that too many await their echo. The next packet is then an uncounted ping, whose echo shows which
        earlier packets are lost.
        """
        round_trip = int(min(self.round_trips, default=0) * 1000)
        pause = int(PAUSE * 1e9 + PAUSE_SHARE * round_trip)
        if self.sent < BURST and len(self.under_way) < round_trip // pause + OVERDUE:
            self.sent += 1
            self.under_way.append(now)
            self.pause_ends = now + pause
            return True
        overdue = now - self.under_way[0] - round_trip
        self.pause_ends = now + max(pause, overdue // 8)  # back off, so that few pings pile up at a busy peer
        return False


def _find_median(values: list[float]) -> int | None:
    """Return the rounded median, or the upper of the two middle values; None for an empty list.

    ``statistics`` is not used, because its import would delay each ``corosync.facts`` by more than the burst
    of test packets does.
    """
    return round(sorted(values)[len(values) // 2]) if values else None


class Session:
    """One node's side of the UDP test that measures reachability, latency, loss and MTU to its peers.

    ``now`` is a clock in nanoseconds, and packets are ``(peer, bytes)``.
    """

    def __init__(self, run: str, peers: Iterable[str], mtu: int, version: int = 4):
        self.mark = make_token(run)
        #: the size in bytes of the IP and UDP headers together.
        self.headers = (20 if version == 4 else 40) + 8
        #: the IP packet sizes that the MTU test tries, largest first.
        self.mtu_sizes = sorted({size for size in SIZES if size < mtu} | {mtu}, reverse=True)
        self.peers = {name: Peer() for name in peers}
        self.next_ping = self.next_mtu = 0
        self.ends_at: int | None = None

    def take_due_packets(self, now: int) -> list[tuple[str, bytes]]:
        """Return the packets that are due now."""
        packets = []
        for name, peer in self.peers.items():
            while (due := peer.get_next_due()) is not None and now >= due:
                packets.append((name, self._build_burst_probe(now, name)))
        if now >= self.next_ping:
            self.next_ping = now + int(PING_EVERY * 1e9)
            for name, peer in self.peers.items():
                if not peer.answered:
                    # Send the largest size at once: if that packet arrives, smaller sizes need no probes.
                    packets.append((name, self._build_probe(now, name, self.mtu_sizes[0])))
                packets.append((name, self._build_probe(now, name)))
        if now >= self.next_mtu:
            self.next_mtu = now + int(MTU_EVERY * 1e9)
            for name, peer in self.peers.items():
                if peer.answered and not self._has_mtu(peer):
                    peer.rounds += 1
                    packets += [
                        (name, self._build_probe(now, name, size))
                        for size in self.mtu_sizes
                        if size > peer.mtu
                    ]
        return packets

    def get_next_due(self) -> int:
        """Return when the next packet is due, or when the finished session ends if that is earlier."""
        times = [self.next_ping, self.next_mtu, self.ends_at]
        times += [peer.get_next_due() for peer in self.peers.values()]
        return min(time for time in times if time is not None)

    def receive(self, now: int, name: str, data: bytes) -> bytes | None:
        """Process a packet from a peer; return the reply to send, or None."""
        packet = unpack(data, self.mark)
        peer = self.peers.get(name)
        if packet is None or peer is None:
            return None
        before = peer.arrived, self._get_flags(peer)
        reply = self._process(now, peer, packet, len(data))
        if before != (peer.arrived, self._get_flags(peer)):
            # Ping at once, in two cases. The peer's first probe has just arrived, so the peer is now
            # listening. Or this node has just finished measuring the peer: the ping then carries the flag
            # DONE, which the peer needs to end its test.
            self.next_ping = now
        return reply

    def _process(self, now: int, peer: Peer, packet: Packet, length: int) -> bytes | None:
        peer.done = peer.done or bool(packet.flags & DONE)
        if packet.kind == PROBE:
            peer.arrived = True
            size = length + self.headers
            return packet._replace(kind=ECHO, flags=self._get_flags(peer), size=size).pack()
        if not peer.answered:
            self.next_mtu = now  # the path works: probe the MTU at once
        peer.answered = True
        peer.mtu = max(peer.mtu, packet.size)
        peer.settle(packet)
        if packet.size < SIZES[-1]:
            peer.round_trips.append(max(0, now - packet.clock) / 1000)
        return None

    def is_finished(self, now: int) -> bool:
        """Return whether this node and all peers are done, and the linger time has passed."""
        if not all(self._get_flags(peer) and peer.done for peer in self.peers.values()):
            self.ends_at = None
            return False
        has_lost = any(peer.returned < BURST for peer in self.peers.values())
        self.ends_at = self.ends_at or now + int((LINGER if has_lost else BRIEF_LINGER) * 1e9)
        return now >= self.ends_at

    def get_results(self) -> dict:
        """Return ``{peer: {"in": bool, "out": bool, "latency_us": int|None, "mtu": int|None, "answers":
        int, "sent": int, "lost": int, "limit": int|None, "fastest_us": int|None}}``.

        ``in``: the peer's packets arrived here; ``out``: ours arrived at the peer and the answers came back;
        ``latency_us``: median of the round trips, as knet counts latency; ``mtu``: the largest IP packet, not
        fragmented, that arrived there; ``sent`` and ``lost``: the packets of the burst, and those without an
        echo; ``limit``: the same size as ``mtu``, but only once all tries with the interface's own MTU have
        failed; ``answers``: the number of timed round trips; ``fastest_us``: the shortest of them.
        """
        return {
            name: {
                "in": peer.arrived,
                "out": peer.answered,
                "latency_us": _find_median(peer.round_trips),
                "fastest_us": round(min(peer.round_trips)) if peer.round_trips else None,
                "mtu": peer.mtu if peer.mtu >= SIZES[-1] else None,
                "answers": len(peer.round_trips),
                "sent": peer.count_settled(),
                "lost": peer.count_settled() - peer.returned,
                "limit": peer.mtu if peer.rounds >= MTU_ROUNDS and peer.mtu < self.mtu_sizes[0] else None,
            }
            for name, peer in self.peers.items()
        }

    def _build_burst_probe(self, now: int, name: str) -> bytes:
        """Return the next packet of the burst, or an uncounted ping if the burst is all sent or must wait.

        Every fourth packet of the burst has the largest size that has reached the peer.
        """
        peer = self.peers[name]
        if not peer.advance_burst(now):
            return self._build_probe(now, name)
        return self._build_probe(now, name, 0 if peer.sent % 4 else peer.mtu, counted=1)

    def _build_probe(self, now: int, name: str, size: int = 0, counted: int = 0) -> bytes:
        packet = Packet(PROBE, self._get_flags(self.peers[name]), counted, size, self.mark, now)
        return packet.pack(max(0, size - self.headers))

    def _has_mtu(self, peer: Peer) -> bool:
        return peer.mtu >= self.mtu_sizes[0] or peer.rounds >= MTU_ROUNDS

    def _get_flags(self, peer: Peer) -> int:
        return DONE if peer.arrived and peer.count_settled() >= BURST and self._has_mtu(peer) else 0
