"""The watch on random clusters in an outage: it brings quorum back where a failover can, never to two sides.

The outages, and what is possible by brute force, are those of ``tests/support/random_outages.py``;
``PLAN_CASES`` and ``PLAN_FIRST`` choose them as for ``tests/unit/oracles/test_failover.py``.
"""

import collections
import time
import types

import pytest
from _watched import POLICY, World
from pve_corosync.adapters import base, job_publisher, managed_cluster, master_backend
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request

from _runners import corosync_watch as runner
from tests.support import random_outages
from tests.support.simulated_cluster import SimulatedCluster, TwoSides

PARTS = 10  # pytest items, each within its time limit at night too


def fault(number, tmp_path, monkeypatch):
    """What is wrong with what the watch does in an outage, "" if nothing is."""
    outage = random_outages.Outage(number)
    sim, had = outage.sim, random_outages.majority(outage.sim)
    world = World(tmp_path / str(number), monkeypatch, nodes=tuple(outage.pillar["nodes"]))
    world.sim, world.given = sim, outage.pillar | {"watch": POLICY}
    world.nodes = SimulatedCluster(build_request(load_config(outage.pillar)), sim)
    clock = {"time": lambda: world.clock, "monotonic": lambda: world.clock, "sleep": world.sleep}
    # a run waits for what never comes true, too
    for module in (base, job_publisher, managed_cluster, master_backend):
        monkeypatch.setattr(module, "time", types.SimpleNamespace(**vars(time) | clock))
    monkeypatch.setattr(managed_cluster.ManagedCluster, "sleep", staticmethod(world.sleep))
    for _ in range(3):
        try:
            runner.watch_look(minion="pve1.site.example")
        except TwoSides:
            return f"two sides have quorum: {outage}"
        world.clock += 60
        if not {*had} <= {*random_outages.majority(sim)}:
            return f"it costs nodes their quorum: {outage}"
    could = [] if had else random_outages.possible(outage)
    return f"no failover: {outage}" if could and not random_outages.majority(sim) else ""


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
def test_the_watch_brings_quorum_back_and_never_to_two_sides(part, tmp_path, monkeypatch):
    faults = collections.defaultdict(list)
    for number in random_outages.seeds(part, PARTS, share=5):
        if wrong := fault(number, tmp_path, monkeypatch):
            faults[wrong.partition(":")[0]].append(wrong)
    assert not faults, "\n".join(f"{len(rows)} x {rows[:9]}" for rows in faults.values())
