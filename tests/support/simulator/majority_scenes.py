"""Simulated clusters in which a node may join a majority."""

import contextlib

from tests.support.incidents.sequence import Sequence
from tests.support.incidents.world import build_world
from tests.support.simulator.failback_site import FAILOVER, run


@contextlib.contextmanager
def open_world(start="guide/3/generated"):
    with build_world(Sequence.parse(start)) as world:
        world.nodes.sleep(600)
        yield world


@contextlib.contextmanager
def open_missed_failover():
    """pve3 is off, and the others have failed over to public without it."""
    with open_world() as world:
        world.power_off("pve3")
        world.sim.dead = {"private"}
        world.settle()
        assert run(world, f"{FAILOVER} skip=pve3")["retcode"] == 0
        yield world
