"""Power cuts, after which nodes, switches and the master return in any order, and what must hold then.

no harm  While all running nodes are within the grace, the watch changes nothing. If a sound cluster is all
         back by then, it ends as it was, with nobody typing.
watch    Afterwards the watch ends what is left of the outage, and brings back the nodes that it has skipped.
"""

import dataclasses
import random

from tests.support.incidents import watch_duty
from tests.support.incidents.lossy_links import add_lossy_links
from tests.support.incidents.rules import BrokenRule
from tests.support.incidents.sequence import DESIGNS
from tests.support.incidents.watch_duty import GRACE_S, WATCH
from tests.support.simulator.timeline import MASTER, NEVER, Timeline

#: ``{pattern: method of PowerCuts}``. The times are ``NAME=SECONDS`` or ``NAME=never``.
EVENTS = {r"the power returns( with highstates)?((?: \w+=\w+)*)": "cut_power"}
#: the seeds that draw a power cut.
POWER_SEEDS = range(3_000_000, 4_000_000)
#: the seconds that the watch gets after the grace, and after the last thing has come up.
DUTY_S = 120


class PowerCuts:
    """The part of the player that plays these events."""

    def cut_power(self, with_highstates, times):
        """Switch all off. With highstates, each minion applies one as soon as it has its master."""
        world = self.world
        pairs = (word.split("=") for word in times.split())
        delays = {name: NEVER if value == "never" else int(value) for name, value in pairs}
        self.troubled |= delays.keys() & {*world.design.networks}
        world.pillar["watch"] = WATCH
        starting = {*world.sim.daemons} if with_highstates else set()

        def check():
            for name in sorted(starting.intersection(world.running)):
                starting.remove(name)
                self.highstate(name)
            report = self._type("salt-run corosync.watch_look")[0]
            if was_working and watch_duty.is_booting(world) and report.get("steps"):
                raise BrokenRule("no harm", f"the watch has acted {line.now:.0f} s after a power cut")
            return report

        if with_highstates:  # the first one of a site has work of its own
            self.highstate(None)
        line = Timeline(world, self._settle, check)
        was_working = not line.outsiders
        was_sound = was_working and self._is_restored()
        line.cut_power(**delays)
        times = [delays.get(name, 0) for name in (*world.sim.daemons, *delays)]
        first_boot, last = min(times[: len(world.sim.daemons)]), max(times)
        if was_sound and last < first_boot + GRACE_S:
            line.watch(last + DUTY_S)
            if line.outsiders or not line.is_unchanged:
                raise BrokenRule("no harm", "all was back within the grace, and the cluster is not as it was")
            return
        line.watch(max(first_boot + GRACE_S, *(at for at in times if at != NEVER)) + DUTY_S)
        if world.has_master:
            watch_duty.check_duty(self.judge)

    def _is_restored(self):
        try:
            self.judge.check_return()
        except BrokenRule:
            return False
        return not self.world.sim.dead - {self.sequence.uncabled}


def draw_power_cut(sequence, seed):
    """Return a sequence on the same cluster with one or two power cuts, which may meet it failed over."""
    rng = random.Random(f"power cut {seed}")
    design = DESIGNS[sequence.design]
    networks = [name for name in design.networks if name != sequence.uncabled]
    nodes = [f"pve{number}" for number in range(1, sequence.count + 1)]
    network = rng.choice([design.links[0], design.names])
    failover = [f"{network} fails", "the watch checks"]
    events = rng.choice([[], [], [], [], failover, [f"{rng.choice(nodes)} goes off", *failover]])
    for _ in range(rng.choice((1, 1, 1, 2))):
        intact = [name for name in networks if f"{name} fails" not in events or rng.random() < 0.5]
        events = [*events, _draw_return(rng, nodes, intact)]
    events += [f"{rng.choice(networks)} fails", "the watch checks"] * (rng.random() < 0.2)
    sequence = dataclasses.replace(sequence, events=tuple(events))
    return add_lossy_links(sequence, seed) if rng.random() < 0.5 else sequence


def _draw_return(rng, nodes, networks):
    """Return a power cut. Mostly all is back within the grace; else some things are late, or stay off."""
    delays = {name: rng.randrange(0, 240, 5) for name in nodes}
    delays |= {name: rng.randrange(5, 280, 5) for name in (*networks, MASTER) if rng.random() < 0.6}
    if rng.random() < 0.4:
        late = [rng.choice(names) for names in (nodes, networks, networks) if names and rng.random() < 0.7]
        delays |= {name: rng.choice(("never", rng.randrange(300, 800, 5))) for name in late}
    highstates = " with highstates" * (rng.random() < 0.4)
    return f"the power returns{highstates} " + " ".join(f"{name}={at}" for name, at in delays.items())
