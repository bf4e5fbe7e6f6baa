"""Incidents with ``leave_lossy_links``, and what must hold then.

fallback  A run that has written the links leaves no two nodes whose only sound links count pongs.
"""

import dataclasses
import itertools
import random

from tests.support.incidents.rules import KEY, BrokenRule, list_quorate
from tests.support.incidents.sequence import DESIGNS
from tests.support.simulator.protected_cluster import generate_pillar
from tests.support.simulator.simulated_daemon import read_return_s

#: ``{pattern: method of LossyLinks}``
EVENTS = {rf"{KEY} is (on|off)": "set_lossy_links", "the pillar is protected": "protect_pillar"}
#: the seeds from this one on draw the key, so that the earlier ones play what they always did.
FIRST_SEED = 1_000_000
#: the share of these sequences in which the key is turned off again.
OFF_SHARE = 0.25


class LossyLinks:
    """The part of the player that plays these events."""

    def set_lossy_links(self, state):
        self.world.pillar[KEY] = state == "on"

    def protect_pillar(self):
        self.world.pillar.update(generate_pillar(self.world, protect=True))


def check_fallback(world):
    """Judge the nodes that took part in a run. Where filters hide a loss, no run can know of it."""
    sim = world.sim
    for one, two in itertools.combinations(sorted({*list_quorate(sim)} & {*world.present}), 2):
        daemon = sim.daemons[one]
        links = sim.list_answering(one, two)
        sound = [n for n in links if sim.seems_sound(sim.nets[daemon.links[n][one]], one, two)]
        if sound and all(read_return_s(daemon.options.get(n, {})) for n in sound):
            raise BrokenRule("fallback", f"link {sound[0]} is the last of {one}-{two}, and counts pongs")


def add_lossy_links(sequence, seed):
    """Return a sequence that begins with the key, and with a second link if the design has only one."""
    if seed < FIRST_SEED:
        return sequence
    rng = random.Random(f"lossy links {seed}")
    design = DESIGNS[sequence.design]
    spares = [name for name in design.networks if name not in (*design.links, sequence.uncabled)]
    setup = [f"add_ring {rng.choice(spares)}"] if spares and len(design.links) == 1 else []
    events = [*sequence.events]
    if rng.random() < OFF_SHARE:
        events.insert(rng.randint(0, len(events)), f"{KEY} is off")
    return dataclasses.replace(sequence, events=(*setup, f"{KEY} is on", "operator", *events))
