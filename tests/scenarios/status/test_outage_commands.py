"""If a majority can be connected, status names a command that does it; if not, it promises nothing.

``incidents/outages.py`` makes random clusters in an outage and finds by brute force what is possible: neither
planner nor search take part in that. Then each command that status names is played. An outage has a number,
which is its seed: ``PLAN_CASES=100000`` looks at more of them, ``PLAN_FIRST=4711 PLAN_CASES=3`` at one.
"""

import pytest

from tests.support.incidents.outages import Outage, majority, possible, seeds, wrong_answers
from tests.support.incidents.world import open_world
from tests.support.repeats import repeat_nightly
from tests.support.simulator.simulated_cluster import TwoSides

PARTS = 4  # pytest items, for two processors
#: commands in a row.
MOST = 4


def fault(outage):
    """What is wrong with the commands that status names, "" if nothing is."""
    with open_world(outage.sim, outage.pillar) as world:
        return _follow_status(world, outage)


def _follow_status(world, outage):
    sim, had = outage.sim, majority(outage.sim)
    reload, start = possible(outage), possible(outage, starts=True)
    collected = []
    while len(collected) < MOST:
        verdict = world.ask_status()
        command = verdict["command"]
        outage.transcript.append(f"{verdict['text']} $ {command}")
        if not command or command in collected:
            break
        if reload and not had and not collected and "corosync.restart" in command:
            return "restarts all daemons where a reload is enough"
        collected.append(command)
        stopped = {name for name, daemon in sim.daemons.items() if not daemon.runs}
        try:
            report = world.follow(command)
        except TwoSides:
            return "two sides have quorum"
        if not set(had) <= set(majority(sim)):
            return "" if _took_a_place(stopped, had, majority(sim)) else "costs nodes their quorum"
        nothing_done = report is None and " service." not in command
        if nothing_done or len(majority(sim)) > len(had):
            break
    return _missed(outage, had, reload or start, collected) or _promised(
        collected, had, command, majority(sim)
    )


def _took_a_place(stopped, had, now):
    """The limit that design-rules.md has (outages 5027, 7479): no link of a stopped daemon shows that every
    network is down between it and one member. Once it runs, only one of the two can be a member."""
    return len(now) == len(had) and set(now) - set(had) <= stopped


def _missed(outage, had, could, reported):
    """What status has missed, if there was something to gain."""
    now = majority(outage.sim)
    if len(could) <= len(had) or len(now) > len(had):
        return ""
    if had:
        return "a node that is cut off does not come back"
    return "the command does not help" if reported else "no command"


def _promised(reported, had, command, now):
    """Whether a run is still offered that has changed nothing."""
    again = command in reported and "corosync.failover" in command
    return "promises what is impossible" if again and not had and not now else ""


@pytest.mark.slow
@pytest.mark.parametrize("part", repeat_nightly(*range(PARTS)))
def test_the_command_that_status_names_brings_the_quorum_back(part):
    wrong = wrong_answers(map(Outage, seeds(part, PARTS, share=6)), fault)
    assert not wrong, wrong


def test_the_oracle_sees_what_a_failover_can_do(plain_world):
    """A majority over the public network, and none without it, or with too few nodes that can take part."""
    outage = plain_world(["pve1", "pve2", "pve3"], dead={"vrack"})
    assert majority(outage.sim) == [] and possible(outage) == outage.running
    outage.sim.daemons["pve2"].full = True
    assert possible(outage) == ["pve1", "pve3"]
    outage.sim.daemons["pve3"].runs = False
    assert possible(outage) == [] and possible(outage, starts=True) == ["pve1", "pve3"]
    outage.sim.dead.add("public")
    assert possible(outage, starts=True) == []


def test_a_node_is_not_started_that_would_take_the_place_of_another():
    """pve1 and pve4 share no network that works: only one of them can be a member beside the others."""
    outage = Outage(6100)
    assert [outage.sim.daemons["pve1"].runs, len(majority(outage.sim))] == [False, 3]
    with open_world(outage.sim, outage.pillar) as world:
        assert "corosync.apply" not in world.ask_status()["command"]
