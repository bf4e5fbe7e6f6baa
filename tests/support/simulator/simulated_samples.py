"""What a simulated node samples of its daemon: knet's counters, as they grow with the faults of the moment.

knet pings each link once a second. A daemon that stands still answers when it runs again.
"""

import collections
import random

from pve_corosync.cluster.networks.samples import Sample
from pve_corosync.cluster.node import Node

from tests.support.simulator.simulated_stalls import PAUSE_S


class SimulatedSampler:
    """The samples of one node, a second apart."""

    def __init__(self, sim, name):
        self.sim, self.name = sim, name
        self.retransmits = 0
        #: by peer, link and network: ``pings``, ``pongs``, the ``late`` ones, and ``down_count``.
        self.counters = collections.defaultdict(collections.Counter)
        self.rng = random.Random(name)

    def take_sample(self, at, facts=None):
        """Let a second pass, and return its sample.

        :param facts: those of the node, if they are known.
        """
        return self._take_samples([at], facts)[0]

    def list_samples(self, seconds):
        """Return the samples of some seconds in which no fault begins or ends."""
        return self._take_samples(range(int(seconds) + 1))

    def _take_samples(self, times, facts=None):
        sim, name = self.sim, self.name
        group = sim.find_partition(name)
        facts = facts or sim.facts(name, group)
        # the others wait behind the first lost message
        is_resending = group[:1] == [name] and sim.is_resending(name)
        answering = {peer: sim.list_answering(name, peer) for peer, rows in facts["links"].items() if rows}
        samples = []
        for at in times:
            self.retransmits += is_resending
            links = {
                peer: {
                    n: row | self._ping(peer, n, row["connected"], n in answering[peer])
                    for n, row in rows.items()
                }
                for peer, rows in facts["links"].items()
            }
            known = {"runtime": facts["runtime"], "pauses": facts.get("pauses"), "links": links}
            samples.append(Sample(at, Node(name, known), self.retransmits))
        return samples

    def _ping(self, peer, number, is_connected, is_answering):
        sim, name = self.sim, self.name
        network = sim.nets.get(sim.daemons[name].links[number].get(name))
        counts = self.counters[peer, number, network]
        passes = (1 - sim.loss(network, name, peer) / 100) ** 2
        is_returned = is_answering and self.rng.random() < passes
        counts["pings"] += 1
        counts["late"] += is_returned
        if peer not in sim.list_pausing(PAUSE_S):
            counts["pongs"] += counts.pop("late")
        counts["down_count"] += counts["is_up"] and not is_connected
        counts["is_up"] = is_connected
        return {key: counts[key] for key in ("pings", "pongs", "down_count")}
