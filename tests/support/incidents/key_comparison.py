"""The same timed faults with ``leave_lossy_links`` off and on, under an armed watch.

    PYTHONPATH=_utils python -m tests.support.incidents.key_comparison FIRST LAST

prints, for each kind of incident among these seeds, what the key adds to the longest time without a write.
The simulation forms a membership at once, so only that difference means something.
"""

import collections
import dataclasses
import itertools
import random
import sys

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.simulated_machine import replaced

#: seconds without a write that the key may add.
TOLERANCE_S = 5
#: seconds that an incident lasts from the first fault of the preferred link. HA's watchdog waits as long.
DURATION_S = 60
#: the beacon's ``again``, and the reactor's ``STILL_S``.
AGAIN_S, STILL_S = 10, 60
#: what happens to the fallback, and ``(least, most)`` seconds from that to the fault of the preferred link.
FALLBACKS = {
    "sound": (0, 0),
    "down": (60, 120),
    "down at one node": (60, 120),
    "lossy": (60, 120),
    "repaired": (60, 120),
    "just down": (0, 10),
    "down, and a node is off": (60, 120),
    "down, with the master": (60, 120),
}
FAULTS = ("one short fault", "short faults", "a cut", "loss", "large packets are dropped")
KINDS = [*itertools.product(FALLBACKS, FAULTS)]
#: the kinds that "The risk when only one link is left" in docs/links.md names.
PRICE = ("just down", "down, and a node is off", "down, with the master")
#: one seed of each other kind.
FREE_SEEDS = [seed for seed, (fallback, _fault) in enumerate(KINDS) if fallback not in PRICE]


@dataclasses.dataclass(frozen=True)
class Incident:
    fallback: str
    fault: str
    setup: str
    delay_s: int
    fault_s: int  #: of a short fault
    percent: int  #: of a loss
    mtu: int  #: the pillar's ``knet_mtu``


def draw_incident(seed):
    """Return an incident; consecutive seeds take the kinds in turn."""
    rng = random.Random(f"key comparison {seed}")
    fallback, fault = KINDS[seed % len(KINDS)]
    design = rng.choice(["recommended", "minimum", "home lab, cable as link 1"])
    count = 3 if "node" in fallback else rng.choice([2, 3])
    return Incident(
        fallback,
        fault,
        setup=f"{design}/{count}/generated",
        delay_s=rng.randint(*FALLBACKS[fallback]),
        fault_s=rng.randint(1, 4),
        percent=rng.choice([6, 10, 30]),
        mtu=rng.choice([0, 1280]),
    )


class Timeline:
    """An incident whose faults come on time, also in the middle of a check or a run."""

    def __init__(self, world, incident):
        self.world = world
        self.sim = world.sim
        self.incident = incident
        self.preferred, self.fallback = world.design.links
        self.pass_time = world.nodes.sleep
        start = world.nodes.clock + incident.delay_s
        self.end = start + DURATION_S
        self.events = [(world.nodes.clock, self.fail_fallback)]
        if incident.fallback == "repaired":
            self.events.append((start - 20, lambda: self.sim.repair(self.fallback)))
        for offset in range(0, DURATION_S, 15) if incident.fault == "short faults" else [0]:
            self.events.append((start + offset, self.fail_preferred))
            if "short" in incident.fault:
                self.events.append(
                    (start + offset + incident.fault_s, lambda: self.sim.repair(self.preferred))
                )
        self.written_at = world.nodes.clock
        self.longest_s = 0

    def fail_fallback(self):
        how = self.incident.fallback
        if how == "lossy":
            self.sim.lose(self.fallback, 30)
        elif how == "down at one node":
            self.sim.dead |= {(self.fallback, "pve3", peer) for peer in ("pve1", "pve2")}
        elif how != "sound":
            self.sim.dead |= {self.fallback}
        if how == "down, and a node is off":
            self.world.power_off("pve3")
        self.world.has_master = how != "down, with the master"

    def fail_preferred(self):
        if self.incident.fault == "loss":
            self.sim.lose(self.preferred, self.incident.percent)
        elif self.incident.fault == "large packets are dropped":
            self.sim.drop_large(self.preferred, 1300)
        else:
            self.sim.dead |= {self.preferred}

    def sleep(self, seconds):
        """Let time pass, with its faults and a write each second."""
        nodes, sim = self.world.nodes, self.sim
        while seconds > 0:
            while self.events and self.events[0][0] <= nodes.clock:
                self.events.pop(0)[1]()
                self.world.settle()
            can_write = all(sim.has_quorum(n) and not sim.network_seconds(n) for n in self.world.running)
            self.pass_time(min(1, seconds))
            seconds -= 1
            if can_write:
                self.written_at = nodes.clock
            self.longest_s = max(self.longest_s, min(nodes.clock, self.end) - self.written_at)

    def play(self):
        """Start the checks as beacon and reactor do; return the longest time without a write."""
        world, sim = self.world, self.sim
        reported, checked_at = None, world.now
        with replaced([(world.nodes, "sleep", self.sleep)]):
            while world.nodes.clock < self.end:
                self.sleep(1)
                for name in world.running:
                    world.nodes.report_facts(name)  # its beacon notes when a fault began
                seen = sim.list_links(sim.up), sim.losses, sim.size_limits, sim.daemons["pve1"].version
                due = max(checked_at + AGAIN_S, min(world.next_check, checked_at + STILL_S))
                if world.has_master and (seen != reported or world.now >= due):
                    has_acted = world.run("corosync.watch_look").get("steps")
                    reported, checked_at = None if has_acted else seen, world.now
        return self.longest_s


def measure_gap(incident, has_key):
    """Return the longest time for which some running node could not write."""
    with build_world(Sequence.parse(incident.setup)) as world:
        world.pillar |= {
            "leave_lossy_links": has_key,
            "knet_mtu": incident.mtu,
            "watch": {"failover": "auto"},
        }
        assert world.run("corosync.apply")["retcode"] == 0
        assert world.run("corosync.watch_look")["result"] == "watch-healthy"
        return Timeline(world, incident).play()


def print_table(first, last):
    gaps = collections.defaultdict(list)
    for seed in range(first, last + 1):
        incident = draw_incident(seed)
        off, on = (measure_gap(incident, has_key) for has_key in (False, True))
        gaps[incident.fallback, incident.fault].append((on - off, off, on, seed))
    print(f"{'fallback':<25}{'preferred link':<27}{'off':>4}{'on':>6}   worst seed")
    for (fallback, fault), rows in gaps.items():
        cost, off, on, seed = max(rows)
        mark = f"  costs {cost:.0f} s" if cost > TOLERANCE_S else ""
        print(f"{fallback:<25}{fault:<27}{off:>4.0f} s{on:>4.0f} s {seed:>4}{mark}")


if __name__ == "__main__":
    print_table(*map(int, sys.argv[1:]))
