"""The watch on random clusters in an outage: it brings quorum back where a failover can, never to two sides.

The outages, and what is possible by brute force, are those of ``tests/support/incidents/outages.py``;
``PLAN_CASES`` and ``PLAN_FIRST`` choose them as for ``test_outage_commands.py``.
"""

import pytest

from tests.support.incidents.outages import Outage, majority, possible, seeds, wrong_answers
from tests.support.incidents.world import open_world
from tests.support.repeats import repeat_nightly
from tests.support.simulator.simulated_cluster import TwoSides

PARTS = 10  # pytest items, each within its time limit at night too


def fault(outage):
    """What is wrong with what the watch does in an outage, "" if nothing is."""
    sim, had = outage.sim, majority(outage.sim)
    with open_world(sim, outage.pillar | {"watch": {"failover": "degraded", "home": "auto"}}) as world:
        for _ in range(3):
            try:
                world.run("corosync.watch_look")
            except TwoSides:
                return "two sides have quorum"
            world.nodes.sleep(60)
            if not {*had} <= {*majority(sim)}:
                return "it costs nodes their quorum"
    return "no failover" if not had and possible(outage) and not majority(sim) else ""


@pytest.mark.slow
@pytest.mark.parametrize("part", repeat_nightly(*range(PARTS)))
def test_the_watch_brings_quorum_back_and_never_to_two_sides(part):
    wrong = wrong_answers(map(Outage, seeds(part, PARTS, share=10)), fault)
    assert not wrong, wrong
