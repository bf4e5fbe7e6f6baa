"""What status says of the next outage is what happens when the network is cut.

``incidents/outages.py`` makes random clusters; here all networks are up, and status says what the failure of
one would do. Then that network dies, the command that status names in the outage is played, and the two are
compared. ``PLAN_CASES=100000`` looks at more clusters, ``PLAN_FIRST=4711 PLAN_CASES=3`` at one.
"""

import pytest

from tests.support.incidents.outages import Outage, majority, possible, seeds, wrong_answers
from tests.support.incidents.world import open_world

PARTS = 4  # pytest items, for two processors


def by_day(number):
    """A random cluster whose networks are up."""
    day = Outage(number)
    day.sim.dead = set()
    day.promised = None
    return day


def fault(day):
    """What is wrong with what status says, "" if nothing is."""
    with open_world(day.sim, day.pillar) as world:
        return _cut_network(world, day)


def _cut_network(world, day):
    said = world.ask_status().get("next")
    if not said or day.sim.unknown:  # of a node that the pillar lacks nothing is known
        return ""
    day.transcript.append(str(said))
    day.promised = said["ok"]
    had = set(majority(day.sim)) - day.sim.silent
    day.sim.dead = {said["network"]}
    left = set(majority(day.sim))
    lost = had - left
    if set(said["lost"]) != lost:
        return "other nodes lose quorum"
    command = world.ask_status()["command"]
    if said["ok"] is False:
        command = "salt-run corosync.failover"  # without a price
    if command:
        world.follow(command)
    whole = had <= set(majority(day.sim))
    if said["ok"] and not whole:
        return "a failover was promised, and does not work"
    if said["ok"] is False and whole and lost:
        return "a failover that works was called refused"
    if said["ok"] is None and len(possible(day)) > len(left):
        return "there is a way, and status knows none"
    return ""


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
def test_the_forecast_of_status_holds_when_the_network_fails(part):
    days = [by_day(number) for number in seeds(part, PARTS, share=15)]
    wrong = wrong_answers(days, fault)
    assert not wrong, wrong
    assert {True, False} <= {day.promised for day in days} or len(days) < 25
