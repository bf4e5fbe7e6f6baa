"""Events in which a network loses some of its packets, and what must hold then.

no harm    Nothing makes writes stall, or moves names, migration or replication from a sound network onto an
           unstable one.
stability  If a sound network connects the nodes, their writes do not stall, and their traffic is on a sound
           one.
"""

import dataclasses
import random
import re

from tests.support.incidents.rules import BrokenRule, Judge, find_routes, list_quorate

#: ``{pattern: method of Instability}``; "returns" ends them.
EVENTS = {
    r"(\w+) loses (\d+) %(?: on (\w+))?": "lose_packets",
    r"(\w+) drops large packets": "drop_large_packets",
}
#: the share of the sequences in which failures may be partial, and of these failures that the watch meets.
SHARE = 0.35
WATCHED_SHARE = 0.4


class Instability:
    """The part of the player that plays these events."""

    def lose_packets(self, network, percent, node):
        self.world.sim.lose(network, int(percent), node)
        self.troubled.add(network)
        self._settle()

    def drop_large_packets(self, network):
        self.world.sim.drop_large(network)
        self.troubled.add(network)
        self._settle()

    def end_instability(self, network=None, node=None):
        """Repair one cable of a network, all of it, or all networks."""
        sim = self.world.sim
        sim.losses = {
            (net, at): percent
            for (net, at), percent in sim.losses.items()
            if network not in (None, net) or node not in (None, at)
        }
        sim.size_limits = {
            net: size for net, size in sim.size_limits.items() if network not in (None, net) or node
        }


class StabilityJudge(Judge):
    """The rules of :class:`Judge`, and those of this file."""

    def accept_state(self):
        super().accept_state()
        self.writers = [name for name in self.quorate if not self.sim.is_disturbed(name)]

    def check_harm(self, spares_quorum=True):
        writers, routes = self.writers, self.routes
        super().check_harm(spares_quorum)
        if spares_quorum and (stalled := [name for name in writers if name not in self.writers]):
            raise BrokenRule("no harm", f"writes now stall on {', '.join(stalled)}")
        for user, pair, old, new in self.list_moves(routes):
            if self.sim.is_sound(old, *pair) and not self.sim.is_sound(new, *pair):
                raise BrokenRule("no harm", f"{user} of {'-'.join(pair)} moved onto {new}, which is unstable")

    def check_quorum(self):
        super().check_quorum()
        present = self.world.present
        stalled = [name for name in list_quorate(self.sim) if name in present and self.sim.is_disturbed(name)]
        if stalled and (networks := self.list_sound(self.sim.find_partition(stalled[0]))):
            raise BrokenRule("stability", f"writes stall on {stalled[0]}, though {networks[0]} is sound")

    def check_traffic(self):
        super().check_traffic()
        networks = self.list_sound(list_quorate(self.sim))
        for (user, *pair), network in find_routes(self.sim, self.list_movable()).items() if networks else ():
            if not self.sim.is_sound(network, *pair):
                text = (
                    f"{user} of {'-'.join(pair)} is on the unstable {network}, though {networks[0]} is sound"
                )
                raise BrokenRule("stability", text)


def add_instability(sequence, seed):
    """Return a sequence in which some networks may be unstable, not down. The seed's other events stay."""
    rng = random.Random(f"instability {seed}")
    if rng.random() >= SHARE:
        return sequence
    events = []
    for event in sequence.events:
        failure = re.fullmatch(r"(\w+) fails( on \w+)?", event)
        if not failure or rng.random() < 0.3:
            events.append(event)
            continue
        network, where = failure[1], failure[2] or ""
        faults = [f"loses {percent} %{where}" for percent in (10, 20, 30, 40)]
        events.append(f"{network} {rng.choice(faults + ['drops large packets'] * (not where))}")
        events += ["the watch checks"] * (rng.random() < WATCHED_SHARE)
    return dataclasses.replace(sequence, events=tuple(events))
