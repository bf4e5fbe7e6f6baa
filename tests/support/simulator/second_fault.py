"""A simulated cluster in an outage, and a second fault that strikes during its run."""

import contextlib
import itertools

from tests.support.simulator.failback_site import is_stable, open_site
from tests.support.simulator.simulated_waits import EXCLUSIVE


class Fault:
    """Strikes before a call of the master, given by its number or its function, and times the outage."""

    def __init__(self, world, moment, strike):
        self.has_struck = False
        self.stalled_s = 0.0
        self.calls_before = 0
        await_job, numbers = world.nodes.await_job, itertools.count()

        def strike_and_wait(names, function, *more):
            if not self.has_struck and moment in (function, next(numbers)):
                self.has_struck, self.calls_before = True, len(world.calls)
                strike(world)
                world.settle()
            await_job(names, function, *more)

        def measure(seconds):
            if self.has_struck and not all(map(world.nodes.can_write, world.running)):
                self.stalled_s += seconds

        world.nodes.await_job = strike_and_wait
        world.nodes.stopwatches.append(measure)


class Stalls:
    """Times the periods in which no node can write."""

    def __init__(self, world):
        self.current_s = self.longest_s = 0.0

        def measure(seconds):
            self.current_s = 0.0 if list_writers(world) else self.current_s + seconds
            self.longest_s = max(self.longest_s, self.current_s)

        world.nodes.stopwatches.append(measure)


def list_writers(world):
    return [*filter(world.nodes.can_write, world.running)]


@contextlib.contextmanager
def open_outage(**pillar):
    """Three nodes that have lost their only link, and have two more networks."""
    with open_site("guide, migration network", "bare") as world:
        world.pillar.update(pillar)
        world.sim.dead.add("private")
        world.settle()
        yield world


def list_name_networks(world):
    return {world.sim.nets[address] for address in world.nodes.published().values()}


def assert_served(world):
    assert is_stable(world)
    (network,) = list_name_networks(world)
    assert world.sim.is_sound(network, "pve1", "pve2")
    if world.pillar.get("certificates") == "renew":
        assert world.nodes.certified == world.nodes.published()
    else:
        assert not world.nodes.certified_earlier
    assert not world.nodes.overlaps
    assert not [job for job in world.nodes.abandoned_jobs if job.function in EXCLUSIVE]
