"""The pong counts of ``simulation.py``: a link with a raised count is connected only after it has counted.

It starts anew after every gap, and when it is added or a daemon starts. On a network that loses packets it
never gets there (measured with 100 pongs on 3.1.9). A reload that lowers the count connects it at once.

A pong that comes after the ping timeout is counted, but connects no link (kronosnet 1.31, threads_rx.c).
"""

import itertools
import math

from tests.support.simulator.simulated_daemon import read_return_s
from tests.support.simulator.simulated_network import DISCONNECTING_LOSS, STALLING_LOSS

TICK_S = 0.2


class PongCounts:
    """A part of ``Sim``. Copies of a cluster share these attributes, so each is replaced as a whole."""

    #: ``{(node, node, link): (starts of both daemons, since when it answers)}`` of links with a raised count.
    answering_since: dict = {}
    #: the ``SimulatedCluster`` whose clock counts. Without one, time stands still.
    timekeeper = None

    def get_time(self):
        return self.timekeeper.clock if self.timekeeper else 0.0

    def await_counts(self, step):
        """Let the time pass in which the nodes wait for a step's links to reach their count."""
        awaited = [(*pair, int(n)) for n, pairs in step.wait.connected.items() for pair in pairs]
        waits = [self._count(one, two, n, n in self.list_answering(one, two)) for one, two, n in awaited]
        if self.timekeeper and (seconds := max(filter(math.isfinite, waits), default=0)):
            self.timekeeper.sleep(min(seconds + TICK_S, step.deadline_s))

    def list_links(self, select):
        """``(node, node, link)`` of the links that a function selects for each pair."""
        return [(*pair, n) for pair in itertools.combinations(sorted(self.daemons), 2) for n in select(*pair)]

    def note_connected(self, links):
        """Have links stay connected, whatever count they get; forget those that a daemon no longer has."""
        known = self.answering_since.items()
        self.answering_since = {
            key: row for key, row in known if key[0] in self.daemons and key[2] in self.daemons[key[0]].links
        } | {key: (self._get_starts(*key[:2]), -math.inf) for key in links}

    def select_counted(self, one, two, answering):
        """Those of the answering links between two nodes that have reached their count."""
        if self.delays:
            answering = {n for n in answering if not self._is_late(one, two, n)}
        links = *self.daemons[one].options.items(), *self.daemons[two].options.items()
        slow = {n for n, options in links if "knet_pong_count" in options}
        return (
            answering - {n for n in slow if self._count(one, two, n, n in answering)} if slow else answering
        )

    def show_counting(self, name, facts):
        """Mark the links of a node's facts whose pings are answered; a short sample misses a slight loss."""
        for peer, links in facts["links"].items():
            for number, row in links.items():
                if not row["connected"] and read_return_s(self.daemons[name].options.get(number, {})):
                    is_answering = number in self.list_answering(name, peer)
                    row["counting"] = is_answering and self._get_loss(name, peer, number) < DISCONNECTING_LOSS

    def _count(self, one, two, number, is_answering):
        """The seconds for which a link still counts; infinite if it never ends."""
        needed_s = max(read_return_s(self.daemons[name].options.get(number, {})) for name in (one, two))
        if not needed_s:
            return 0 if is_answering else math.inf
        key = (*sorted((one, two)), number)
        if not is_answering or self._get_loss(one, two, number) >= STALLING_LOSS:
            self.answering_since = {other: row for other, row in self.answering_since.items() if other != key}
            return math.inf
        starts = self._get_starts(*key[:2])
        if self.answering_since.get(key, [None])[0] != starts:
            self.answering_since = self.answering_since | {key: (starts, self.get_time())}
        return max(0, self.answering_since[key][1] + needed_s - self.get_time())

    def _is_late(self, one, two, number):
        daemon = self.daemons[one]
        return self.get_round_trip_ms(self.nets[daemon.links[number][one]]) > daemon.ping_timers()[number][1]

    def _get_starts(self, one, two):
        return self.daemons[one].starts, self.daemons[two].starts

    def _get_loss(self, one, two, number):
        return self.loss(self.nets[self.daemons[one].links[number][one]], one, two)
