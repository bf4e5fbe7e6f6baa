"""What a simulated node samples of its daemon: knet's counters, as they grow with the faults of the moment.

knet pings each link once a second. A daemon that stands still answers when it runs again.
"""

import collections
import random

from pve_corosync.cluster.networks.samples import Sample
from pve_corosync.cluster.node import Node

from tests.support.simulated_stalls import PAUSE_S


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
        sim, name = self.sim, self.name
        group = sim.find_partition(name)
        facts = facts or sim.facts(name, group)
        # the others wait behind the first lost message
        self.retransmits += group[:1] == [name] and sim.is_resending(name)
        links = {
            peer: {number: row | self._ping(peer, number, row["connected"]) for number, row in rows.items()}
            for peer, rows in facts["links"].items()
        }
        known = {"runtime": facts["runtime"], "pauses": facts.get("pauses"), "links": links}
        return Sample(at, Node(name, known), self.retransmits)

    def list_samples(self, seconds):
        """Return the samples of some seconds in which no fault begins or ends."""
        facts = self.sim.facts(self.name, self.sim.find_partition(self.name))
        return [self.take_sample(at, facts) for at in range(int(seconds) + 1)]

    def _ping(self, peer, number, is_connected):
        sim, name = self.sim, self.name
        network = sim.nets.get(sim.daemons[name].links[number].get(name))
        counts = self.counters[peer, number, network]
        passes = (1 - sim.loss(network, name, peer) / 100) ** 2
        is_returned = number in sim.list_answering(name, peer) and self.rng.random() < passes
        counts["pings"] += 1
        counts["late"] += is_returned
        if peer not in sim.list_pausing(PAUSE_S):
            counts["pongs"] += counts.pop("late")
        counts["down_count"] += counts["is_up"] and not is_connected
        counts["is_up"] = is_connected
        return {key: counts[key] for key in ("pings", "pongs", "down_count")}
