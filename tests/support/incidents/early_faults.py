"""Faults that begin between a run's facts and its first step, so that its plan is outdated."""

import dataclasses
import random
import re

from tests.support.incidents.sequence import DESIGNS

#: ``{pattern: method of EarlyFaults}``. A run on a node meets a fault "after the plan" when it stages it.
#: A fault "before the facts" has lasted for no time when the next command sees it.
EVENTS = {
    r"(.+) (before the facts|after the plan|before the first step)": "set_early_trap",
    r"(\w+) returns with (\d+) % loss": "return_lossy",
}
#: the events that may begin a run, and the share of them that meet such a fault.
RUN = re.compile(r"(hasty )?operator|the watch checks|fail(over|back).*|highstate.*|work on.*")
SHARE = 0.15


class EarlyFaults:
    """The part of the player that plays these events."""

    #: ``(event, moment, the number of the master's events before it was set)``
    early_trap = None

    def set_early_trap(self, event, moment):
        self.early_trap = event, moment, len(self.world.events)

    def return_lossy(self, network, percent):
        self.world.sim.repair(network)
        self.lose_packets(network, percent, None)

    def meet_call(self, function):
        """Spring the trap if its moment has come with this call of a node's function."""
        is_look = function.endswith(("corosync.facts", "watch_facts"))
        self.is_unseen &= not is_look
        if not self.early_trap:
            return
        event, moment, earlier = self.early_trap
        if moment == "after the plan":
            has_planned = any(data.get("event") == "planned" for _tag, data in self.world.events[earlier:])
            is_due = has_planned or function == "corosync.stage"
        else:
            is_due = is_look if moment == "before the facts" else function == "corosync.step"
        if is_due and not self.would_end_run(event):
            self.early_trap, self.is_unseen = None, not is_look
            self.spring_trap(event)


def draw_early_fault(rng, sequence):
    """Return such an event. It may hit the network that the run moves to, or the one that it leaves."""
    network = rng.choice([name for name in DESIGNS[sequence.design].networks if name != sequence.uncabled])
    node = f"pve{rng.randint(1, sequence.count)}"
    percent = rng.choice((10, 30, 30))
    where = rng.choice(("", f" on {node}"))
    faults = {
        f"{network} fails{where}": 3,
        f"{network} loses {percent} %{where}": 4,
        f"{network} returns with {percent} % loss": 1.5,
        f"{network} drops large packets": 1,
        f"the minion of {node} stops": 1,
        f"{node} goes off": not any("goes off" in event for event in sequence.events),
    }
    (fault,) = rng.choices([*faults], [*faults.values()])
    return f"{fault} {rng.choice(('after the plan', 'before the first step', 'before the first step'))}"


def add_early_faults(sequence, seed):
    """Return a sequence in which some runs meet such a fault. The seed's other events stay."""
    rng = random.Random(f"early faults {seed}")
    events = sequence.events
    for place in reversed(range(len(events))):
        if RUN.fullmatch(events[place]) and rng.random() < SHARE:
            events = *events[:place], draw_early_fault(rng, sequence), *events[place:]
            sequence = dataclasses.replace(sequence, events=events)
    return sequence
