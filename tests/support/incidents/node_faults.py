"""Events in which a node is at fault, at any moment of a run, and what must hold then.

calm  While all networks are sound, nothing automatic blocks a link or leaves the pillar's layout: no watch,
      no guard, no highstate, and no rollback of a failback.

Where filters stop all test packets, slow disks on all nodes may cost one failover.
"""

import dataclasses
import itertools
import random

from tests.support.incidents.rules import BrokenRule, list_quorate
from tests.support.incidents.sequence import DESIGNS

#: ``{pattern: method of NodeFaults}``
EVENTS = {
    r"(?:the disk of (\w+) is|all disks are) slow": "slow_down",
    r"Corosync keeps pausing on (\w+)": "keep_pausing",
    r"the nodes recover": "end_node_faults",
    r"(.+) after call (\d+)": "set_call_trap",
}
#: a failback of three nodes makes about so many changes, and calls.
CHANGES, CALLS = 8, 40


class NodeFaults:
    """The part of the player that plays these events."""

    #: a fault has begun since the master last asked for the facts, so its screen cannot know of it.
    is_unseen = False

    def slow_down(self, node):
        self.world.sim.slow_down(*([node] if node else self.world.sim.daemons))
        self._settle()

    def keep_pausing(self, node):
        self.world.sim.keep_pausing(node, lambda: self.world.nodes.clock)
        self._settle()

    def end_node_faults(self):
        """End them, and a trap that has not sprung. Wait until Corosync's record of the pauses is old."""
        vars(self.world).pop("publish", None)
        self.trap, self.is_unseen = None, False
        self.world.nodes.sleep(120 * bool(self.world.sim.pausing))
        self.world.sim.slow_disks = self.world.sim.pausing = {}
        self._settle()

    def set_call_trap(self, event, calls):
        """Have an event happen once the master has called the nodes so often, also if it changes nothing."""
        publish, count = self.world.publish, itertools.count(1)

        def publish_and_count(minions, function, *args):
            self.is_unseen &= not function.endswith(("corosync.facts", "watch_facts"))
            events = publish(minions, function, *args)
            if next(count) == int(calls):
                self.is_unseen = True
                self.spring_trap(event)
            return events

        self.world.publish = publish_and_count


class CalmJudge:
    """The rule of this file, for one world."""

    def __init__(self, world, uncabled):
        self.world = world
        self.uncabled = uncabled
        self.sim = world.sim
        self.begin_event()

    def begin_event(self):
        """A guard or a rollback that an earlier fault of a network has set off may go on."""
        nodes = self.world.nodes
        has_fired = any(nodes.read_kept_facts(name).get("guard", {}).get("failed") for name in nodes.guards)
        self.is_calm = not (has_fired or self.sim.muted or self.sim.shunned or any(nodes.ready.values()))
        self.blocks = len(nodes.blocks)
        self.was_home = self.has_blocked = False
        self.observe()

    def observe(self):
        self.is_calm &= self._are_networks_sound()
        self.was_home |= self._is_home()
        self.has_blocked |= bool(self.sim.shunned) or len(self.world.nodes.blocks) > self.blocks

    def check(self, is_automatic=True):
        """Judge what has happened since the last check.

        :param is_automatic: nobody has asked to leave the pillar's layout.
        """
        self.observe()
        was_home, self.was_home = self.was_home, self._is_home()
        if self.is_calm and self.has_blocked:
            raise BrokenRule("calm", "a link was blocked, though all networks are sound")
        if self.is_calm and is_automatic and was_home and not self.was_home:
            raise BrokenRule("calm", "the pillar's layout was left, though all networks are sound")

    def _are_networks_sound(self):
        sim = self.sim
        is_hidden = any(sim.hides_loss(net, "pve1", "pve2") for net in sim.no_test_ports)
        if is_hidden and sim.slow_disks.keys() >= {*self.world.running}:
            return False
        cut = sim.dead - {self.uncabled}
        return not (cut or sim.losses or sim.size_limits or sim.flaps)

    def _is_home(self):
        """Return whether the daemons prefer the link that the pillar's layout prefers."""
        pillar = self.world.pillar
        links = pillar["layouts"][pillar["layout"]]["links"]
        network = links[min(links, key=lambda number: (-links[number].get("priority", 1), number))]["network"]
        wanted = self.sim.nets.get(pillar["nodes"]["pve1"]["addresses"].get(network))
        return all(
            self.sim.rank_networks(name, self.sim.daemons[name].links)[0] == wanted
            for name in list_quorate(self.sim) or self.world.running
        )


def draw_node_fault(sequence, seed):
    """Return a sequence on the same cluster, in which a node is at fault while all networks are sound.

    Mostly the fault meets a failback. In the end a network fails, which the watch must still notice.
    """
    rng = random.Random(f"node fault {seed}")
    design = DESIGNS[sequence.design]
    node = f"pve{rng.randint(1, sequence.count)}"
    death = f"{node} goes off"
    slow = rng.choice([f"the disk of {node} is slow", "all disks are slow"])
    fault = rng.choice([slow, f"Corosync keeps pausing on {node}", death])
    network = rng.choice([design.links[0], design.names])
    if rng.random() < 0.25:
        events = [fault, rng.choice(("operator", "highstate", "the watch checks"))]
    else:
        mover, *returns = rng.choice(
            [
                ("operator", "failback"),
                ("the watch checks", "the watch checks"),
                ("operator", "the failback is automatic", "highstate", "an hour passes", "highstate"),
            ]
        )
        moments = [f" after change {rng.randint(1, CHANGES)}", ""]
        moments += [f" after call {rng.randint(1, CALLS)}"] * 2 * ("highstate" not in returns)
        events = [f"{network} fails", mover, f"{network} returns", *returns]
        events.insert(-1, fault + rng.choice(moments))
    events += ["the watch checks", "the nodes recover", *[f"{node} boots"] * (fault == death), "operator"]
    events += [f"{network} fails", "the watch checks"] * (rng.random() < 0.3)
    return dataclasses.replace(sequence, events=tuple(events))
