"""A failback by each way in, and a network that fails again during it."""

import itertools

from tests.support.incidents.world import Killed
from tests.support.simulator import failback_site
from tests.support.simulator.failback_site import FAILBACK, fail_over_and_repair, run
from tests.support.simulator.salt_ssh import type_over_ssh

FAULTS = {"cut": lambda sim, network: sim.dead.add(network), **failback_site.FAULTS}


def fail_back_by_watch(world):
    for _ in range(6):
        if len(world.watch_runs) < 2:
            world.nodes.sleep(30)
            world.run("corosync.watch_look")


def fail_back_by_highstate(world):
    world.pillar["failback"] = "auto"
    for name in world.running:
        world.highstate(name)


WAYS = {
    "master": lambda world: run(world, FAILBACK),
    "watch": fail_back_by_watch,
    "highstate": fail_back_by_highstate,
    "console": lambda world: run(world, "salt-call --local corosync.failback"),
    "salt-ssh": lambda world: type_over_ssh(world, "salt-ssh pve1,pve2,pve3 corosync.failback")[0],
}


def prepare(world, way, network="private"):
    if way != "watch":
        fail_over_and_repair(world, network)
        return
    world.pillar["watch"] = {"failover": "auto", "home": "auto", "healthy_for": 20}
    world.sim.dead.add(network)
    world.settle()
    world.run("corosync.watch_look")
    world.sim.repair(network)
    world.settle()


class Relapse:
    """Breaks a network after so many changes, and measures the time in which writes do not get through."""

    def __init__(self, world, changes, fault, network="private", end=None):
        self.has_begun = False
        self.stalled_s = 0.0
        counter = itertools.count(1)
        sim, sleep = world.sim, world.nodes.sleep

        def count_change():
            if next(counter) == changes:
                FAULTS[fault](sim, network)
                self.has_begun = True
                if end:
                    world.is_killed = end is Killed
                    raise end

        def sleep_and_measure(seconds):
            for part in [1] * int(seconds) + [seconds % 1]:
                self.stalled_s += part * any(
                    sim.is_disturbed(n) or not sim.has_quorum(n) for n in sim.daemons
                )
                sleep(part)

        world.nodes.on_publish = lambda: world.is_on_node and count_change()
        world.on_change, world.nodes.sleep = count_change, sleep_and_measure
