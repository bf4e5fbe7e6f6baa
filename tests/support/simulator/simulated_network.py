"""The networks of ``simulation.py``: their faults, and what a measurement shows of them.

A network has three sizes: the MTU of its interfaces, a smaller one that a router reports, and a silent limit.
The kernel and knet adapt to the second. The third is a black hole, in which TCP hangs.
"""

import collections
import functools
import math
import random

from pve_corosync.node import burst
from pve_corosync.tools import packets

DEFAULT_MTU = 1500
#: the percentages of lost packets from which writes stall, and from which a link is down most of the time.
STALLING_LOSS = 5
DISCONNECTING_LOSS = 20
#: how often such a link goes down in a minute, at least (measured at 20 to 40 %).
LOSSY_FAILURES = 4
COROSYNC_PORTS = range(5405, 5413)
#: the round trip of a network without delay, and how many a write needs (measured: 1.7 s at 600 ms).
LAN_MS = 0.18
TRIPS_PER_WRITE = 2.9


class Networks:
    """A part of ``Sim``, which has ``daemons``, ``nets``, ``dead``, ``gone`` and ``blocked``.

    Copies of a cluster share these attributes, so each is replaced as a whole.
    """

    #: networks on a bridge without a port.
    portless: frozenset = frozenset()
    #: ``{(network, node or None): percent}``
    losses: dict = {}
    #: those of them that have lasted for a minute.
    lasting_losses: dict = {}
    #: the share of the links with DISCONNECTING_LOSS that a node finds down when it is asked.
    down_share = 1.0
    #: ``{network: recent failures}`` of networks that flap, and are up at the moment.
    flaps: dict = {}
    #: ``{network: bytes}``: of the interfaces, as a router reports it, and the silent limit.
    mtus: dict = {}
    reported_mtus: dict = {}
    size_limits: dict = {}
    #: ``{network: round trip in ms}``; it holds ARP back, too.
    delays: dict = {}
    #: ``(network, node)`` whose links are connected, but carry nothing: a sudden delay fails MTU discovery.
    without_mtu: frozenset = frozenset()
    #: networks whose firewall drops ICMP, and ``{network: echoes a second}`` where it limits their rate.
    no_echo: frozenset = frozenset()
    echo_rates: dict = {}
    #: networks on which a stateless filter passes only Corosync's UDP ports.
    no_test_ports: frozenset = frozenset()
    #: networks whose loss spares the echoes, as throttled UDP does, and the exchange, as a bond's hash may.
    spared_echoes: frozenset = frozenset()
    spared_exchanges: frozenset = frozenset()

    # -- faults and filters

    def lose(self, net, percent, node=None):
        """Have a network, or the cable of one node, lose packets in both directions."""
        self.losses = self.losses | {(net, node): percent}

    def delay(self, net, round_trip_ms):
        self.delays = self.delays | {net: round_trip_ms}

    def drop_large(self, net, size=1000):
        """Have a network drop larger packets silently, as a switch does."""
        self.size_limits = self.size_limits | {net: size}

    def report_mtu(self, net, size):
        """Have a router refuse larger packets, and say so. That is no fault."""
        self.reported_mtus = self.reported_mtus | {net: size}

    def limit_echoes(self, net, rate=100):
        self.echo_rates = self.echo_rates | {net: rate}

    def close_test_ports(self, net):
        self.no_test_ports = self.no_test_ports | {net}

    def repair(self, net):
        """End every fault of a network; its filters stay."""
        self.dead = {row for row in self.dead if net not in (row, row[0])}
        self.losses = {key: percent for key, percent in self.losses.items() if key[0] != net}
        self.delays = {key: ms for key, ms in self.delays.items() if key != net}
        self.without_mtu = frozenset(row for row in self.without_mtu if row[0] != net)
        self.flaps = {key: count for key, count in self.flaps.items() if key != net}
        self.size_limits = {key: size for key, size in self.size_limits.items() if key != net}

    # -- what is so

    def alive(self, net, one, two):
        """Whether a network carries between two nodes."""
        if net in self.portless or (net, one) in self.gone or (net, two) in self.gone:
            return False
        return not self.dead or self.dead.isdisjoint((net, (net, one, two), (net, two, one)))

    def loss(self, net, one, two):
        """The percentage of the packets from one node to another that are lost."""
        return max(self.losses.get((net, node), 0) for node in (None, one, two)) if self.losses else 0

    def get_round_trip_ms(self, net):
        return self.delays.get(net, LAN_MS)

    def get_interface_mtu(self, net):
        return self.mtus.get(net, DEFAULT_MTU)

    def get_route_mtu(self, net):
        """The largest packet that the kernel sends in one piece."""
        return min(self.get_interface_mtu(net), self.reported_mtus.get(net, math.inf))

    def get_path_mtu(self, net):
        """The largest packet that arrives."""
        return min(self.get_route_mtu(net), self.size_limits.get(net, math.inf))

    def is_black_hole(self, net):
        return self.get_path_mtu(net) < self.get_route_mtu(net)

    def is_sound(self, net, one, two):
        """Whether a network carries between two nodes, well enough for Totem and TCP."""
        is_lossy = self.loss(net, one, two) >= STALLING_LOSS
        return self.alive(net, one, two) and not is_lossy and not self.is_black_hole(net)

    def is_steady(self, net, one, two):
        """Whether it is sound, and not only at the moment."""
        return self.is_sound(net, one, two) and net not in self.flaps

    def is_port_open(self, net, port):
        return port not in self.blocked and (port in COROSYNC_PORTS or net not in self.no_test_ports)

    # -- what a node sees

    def is_shown_down(self, net, one, two):
        """Whether a node finds a link down that carries some packets. Its peer may find it connected."""
        percent = self.loss(net, one, two)
        if percent < DISCONNECTING_LOSS:
            return False
        return random.Random(f"{net} {one} {two} {percent}").random() < self.down_share

    def has_logged_loss(self, net, one, two):
        """Whether Corosync's log shows a loss. Where an exchange can measure it, the log is left out."""
        lasting = max(self.lasting_losses.get((net, node), 0) for node in (None, one, two))
        return net in self.no_test_ports and min(lasting, self.loss(net, one, two)) >= DISCONNECTING_LOSS

    def count_link_failures(self, name, peer):
        """``{link: recent failures}`` of a node's links to a peer, as Corosync has logged them."""
        daemon = self.daemons[name]
        counts = {}
        for number, addresses in daemon.links.items():
            net = self.nets.get(addresses.get(name))
            is_kept_out = "knet_pong_count" in daemon.options.get(number, {})
            if net in self.flaps:
                counts[number] = self.flaps[net]
            elif self.has_logged_loss(net, name, peer) and not is_kept_out:
                counts[number] = LOSSY_FAILURES
        return counts

    def seems_sound(self, net, one, two):
        """Whether a network is sound, or its filters let neither echoes nor test packets show its loss."""
        return self.alive(net, one, two) if self.hides_loss(net, one, two) else self.is_sound(net, one, two)

    def hides_loss(self, net, one, two):
        return net in self.no_test_ports and (net in self.echo_rates or not self.admits_echo(net, one, two))

    def burst(self, net, one, two):
        """What the UDP exchange shows. It ignores a router's report, so it finds either kind of limit."""
        size = self.get_path_mtu(net)
        limit = size if size < self.get_interface_mtu(net) else None
        percent = 0 if net in self.spared_exchanges else self.loss(net, one, two)
        return {"sent": 100, "lost": _count_lost(100, percent), "limit": limit}

    def delay_exchange(self, net, row, seconds):
        """What is left of a peer's result if the exchange ends after some seconds."""
        if net not in self.delays or not row["out"]:
            return row
        late = exchange_packets(self.delays[net], seconds or packets.WINDOW)
        timed = {key: late[key] for key in ("in", "out", "latency_us", "fastest_us", "answers", "sent")}
        return row | timed | {"lost": row["lost"] * late["sent"] // row["sent"]}

    def measure_echoes(self, net, one, two):
        """What the product's burst of echoes returns; None if it has no result."""
        if not self.alive(net, one, two) or not self.admits_echo(net, one, two):
            return None
        if self.get_round_trip_ms(net) > 1000 * burst.GREETINGS * burst.GREETING_S:
            return None
        sizes = self.get_route_mtu(net), self.get_path_mtu(net)
        percent = 0 if net in self.spared_echoes else self.loss(net, one, two)
        result = _measure_echoes(percent, *sizes, self.echo_rates.get(net))
        return result and result | {"round_trip_ms": self.get_round_trip_ms(net)}


@functools.cache
def exchange_packets(round_trip_ms, seconds):
    """Return one end's result of the product's UDP exchange over a path that only delays.

    Both ends do the same at the same time, so one session can receive its own packets.
    """
    session = packets.Session("delay", ["peer"], DEFAULT_MTU)
    under_way = collections.deque()
    for now in range(0, int(seconds * 1e9), 10**6):
        sent = [data for _peer, data in session.take_due_packets(now)]
        while under_way and under_way[0][0] <= now:
            sent.append(session.receive(now, "peer", under_way.popleft()[1]))
        under_way.extend((now + round_trip_ms * 10**6 / 2, data) for data in sent if data)
    return session.get_results()["peer"]


def _count_lost(sent, percent):
    """Return how many packets do not get there and back."""
    return round(sent * (1 - (1 - percent / 100) ** 2))


@functools.cache
def _measure_echoes(percent, route_mtu, path_mtu, rate):
    return burst.measure(EchoPath(percent, path_mtu, rate).send, route_mtu)


class EchoPath:
    """The path of one burst of echoes. A rate limit is a token bucket, as in nftables."""

    def __init__(self, percent, path_mtu, rate):
        self.percent = percent
        self.path_mtu = path_mtu
        self.rate = rate or 0
        self.capacity = max(5, rate / 5) if rate else math.inf
        self.tokens = self.capacity - 1  # the greeting has taken one
        self.rng = random.Random(0)

    def send(self, sizes, pause_s):
        """Return which of these packets are answered."""
        lost = self.rng.sample(range(len(sizes)), _count_lost(len(sizes), self.percent))
        answered = []
        for number, size in enumerate(sizes):
            answered.append(number not in lost and size <= self.path_mtu and self.tokens >= 1)
            self.tokens -= answered[-1]
            self._wait(pause_s)
        self._wait(burst.LINGER_S)
        return answered

    def _wait(self, seconds):
        self.tokens = min(self.capacity, self.tokens + self.rate * seconds)
