"""Events in which a network loses some of its packets, and what must hold then.

no harm    Nothing makes writes stall, or slow ones hang. Nothing moves names, migration or replication from a
           sound network onto an unstable one. A minority whose bad path stalls the rest may lose quorum.
stability  If a sound network connects the nodes, their writes do not stall, Corosync prefers no link that
           flaps, and their traffic is on a sound network.

Loss below 30 % beside a transfer that still moves is excused, but has a mail (``watch_duty.py``).
Where filters stop both echoes and test packets, only the writes are judged: nothing else shows the loss.
"""

import dataclasses
import itertools
import random
import re

from tests.support.incidents.rules import BrokenRule, Judge, find_routes, list_quorate

#: ``{pattern: method of Instability}``; "returns" ends them.
EVENTS = {
    r"(\w+) loses (\d+) %(?: on (\w+))?": "lose_packets",
    r"(\w+) drops (?:large packets|packets above (\d+) bytes)": "drop_large_packets",
    r"(\w+) flaps": "flap",
    r"lossy links are (?:(mostly)|never) found down": "show_lossy_links",
}
#: the share of the sequences in which failures may be partial, and of these failures that the watch meets.
SHARE = 0.35
WATCHED_SHARE = 0.4
#: load explains no loss of this percentage.
HEAVY_LOSS = 30


class Instability:
    """The part of the player that plays these events."""

    def lose_packets(self, network, percent, node):
        self.world.sim.lose(network, int(percent), node)
        self.troubled.add(network)
        self._settle()

    def drop_large_packets(self, network, size):
        self.world.sim.drop_large(network, int(size or 1000))
        self.troubled.add(network)
        self._settle()

    def flap(self, network):
        """Have a network fail again and again. It is up whenever a command looks."""
        self.world.sim.flaps = self.world.sim.flaps | {network: 4}
        self.troubled.add(network)
        self._settle()

    def show_lossy_links(self, is_mostly_down):
        self.world.sim.down_share = 0.7 if is_mostly_down else 0

    def end_instability(self, network=None, node=None):
        """Repair one cable of a network, all of it, or all networks."""
        sim = self.world.sim
        sim.losses = {
            (net, at): percent
            for (net, at), percent in sim.losses.items()
            if network not in (None, net) or node not in (None, at)
        }
        if not node:
            sim.size_limits = {
                net: size for net, size in sim.size_limits.items() if network not in (None, net)
            }
            sim.flaps = {net: count for net, count in sim.flaps.items() if network not in (None, net)}


class StabilityJudge(Judge):
    """The rules of :class:`Judge`, and those of this file."""

    def accept_state(self):
        super().accept_state()
        self.waits = {name: self.sim.network_seconds(name) for name in self.quorate}
        self.bad_paths = self._list_bad_paths()

    def _list_bad_paths(self):
        """Return the pairs of nodes with quorum between which Corosync sends on an unstable network."""
        pairs = itertools.permutations([name for name in self.quorate if self.waits[name]], 2)
        paths = [(self.sim.rank_connected(*pair)[:1], pair) for pair in pairs]
        return [pair for used, pair in paths if not all(self.sim.is_sound(net, *pair) for net in used)]

    def _list_stalling_minority(self):
        """Return the nodes that have just lost quorum, if their bad paths have stalled the rest.

        The rest must have kept quorum, and have sound links to each other.
        """
        sim, rest = self.sim, list_quorate(self.sim)
        lost = [name for name in self.quorate if name not in rest]
        if not lost or len(rest) <= len(lost):
            return []
        for pair in itertools.combinations(rest, 2):
            if not any(sim.is_sound(net, *pair) for net in sim.rank_connected(*pair)):
                return []
        return [name for name in lost if any((name, peer) in self.bad_paths for peer in rest)]

    def judge_stall(self, waits, is_foreseeable):
        """:param waits: the seconds that a write took before, of each node on which it takes longer now."""
        if is_foreseeable:
            raise BrokenRule("no harm", f"writes now stall on {', '.join(waits)}")

    def check_harm(self, spares_quorum=True):
        waits, routes = self.waits, self.routes
        minority = self._list_stalling_minority()
        self.quorate = [name for name in self.quorate if name not in minority]
        super().check_harm(spares_quorum)
        if stalled := {name: before for name, before in waits.items() if self.waits.get(name, 0) > before}:
            self.judge_stall(stalled, is_foreseeable=spares_quorum)
        for user, pair, old, new in self.list_moves(routes):
            if self.sim.is_steady(old, *pair) and not self.sim.seems_sound(new, *pair):
                raise BrokenRule("no harm", f"{user} of {'-'.join(pair)} moved onto {new}, which is unstable")

    def check_quorum(self):
        super().check_quorum()
        present = self.world.present
        stalled = [
            name for name in list_quorate(self.sim) if name in present and self.sim.network_seconds(name)
        ]
        if stalled and (networks := self.list_sound(self.sim.find_partition(stalled[0]))):
            raise BrokenRule("stability", f"writes stall on {stalled[0]}, though {networks[0]} is sound")
        if len(movable := self.list_movable()) > 1 and (networks := self.list_sound(list_quorate(self.sim))):
            for pair in itertools.permutations(movable, 2):
                if (network := self.sim.rank_connected(*pair)[0]) in self.sim.flaps:
                    text = f"Corosync sends on {network}, which flaps, though {networks[0]} is sound"
                    raise BrokenRule("stability", text)

    def _may_be_loaded(self, network):
        """Return whether a network only loses some packets, beside a backup that moves, while all write."""
        sim = self.sim
        nodes = list_quorate(sim)
        if sim.is_black_hole(network) or network in sim.flaps or any(map(sim.is_disturbed, nodes)):
            return False
        for pair in itertools.permutations(self.list_movable(), 2):
            if not sim.alive(network, *pair) or sim.loss(network, *pair) >= HEAVY_LOSS:
                return False
        tasks = [task for name in self.world.present for task in self.world.nodes.list_running_tasks(name)]
        return any(task.type == "vzdump" for task in tasks) and not any(task.hangs for task in tasks)

    def list_loaded(self):
        """Return the unstable networks on which traffic may stay only because of a backup."""
        routes = find_routes(self.sim, self.list_movable())
        unstable = {net for (_user, *pair), net in routes.items() if not self.sim.seems_sound(net, *pair)}
        return sorted(filter(self._may_be_loaded, unstable))

    def check_traffic(self):
        super().check_traffic()
        networks = self.list_sound(list_quorate(self.sim))
        for (user, *pair), network in find_routes(self.sim, self.list_movable()).items() if networks else ():
            if not self.sim.seems_sound(network, *pair) and not self._may_be_loaded(network):
                text = (
                    f"{user} of {'-'.join(pair)} is on the unstable {network}, though {networks[0]} is sound"
                )
                raise BrokenRule("stability", text)


def add_instability(sequence, seed):
    """Return a sequence in which some networks may be unstable, not down. The seed's other events stay."""
    rng = random.Random(f"instability {seed}")
    if rng.random() >= SHARE:
        return sequence
    setup = rng.choice([[], ["lossy links are mostly found down"], ["lossy links are never found down"]])
    events = []
    for event in sequence.events:
        failure = re.fullmatch(r"(\w+) fails( on \w+)?", event)
        if not failure or rng.random() < 0.3:
            events.append(event)
            continue
        network, where = failure[1], failure[2] or ""
        faults = [f"loses {percent} %{where}" for percent in (10, 20, 30, 40)]
        if not where:
            faults += ["flaps", *(f"drops packets above {size} bytes" for size in (1000, 1450, 1500))]
        events.append(f"{network} {rng.choice(faults)}")
        setup += [f"{network} has jumbo frames"] * events[-1].endswith("1500 bytes")
        events += ["the watch checks"] * (rng.random() < WATCHED_SHARE)
    return dataclasses.replace(sequence, events=(*setup, *events))
