"""What status says of the next outage is what happens when the network is cut.

``random_outages`` makes random clusters; here all networks are up, and status says what the failure of one
would do. Then that network dies, the command that status names in the outage is played, and the two are
compared. ``PLAN_CASES=100000`` looks at more clusters, ``PLAN_FIRST=4711 PLAN_CASES=3`` at one.
"""

import copy

import pytest

from tests.support.random_outages import Outage, majority, play, possible, seeds, wrong_answers

PARTS = 4  # pytest items, for two processors


def by_day(number):
    """A random cluster whose networks are up."""
    day = Outage(number)
    day.sim.dead = set()
    day.promised = None
    return day


def cut(day, network):
    """The same cluster when a network has died."""
    night = copy.copy(day)
    night.faults, night.sim = list(day.faults), day.sim.copy()
    night.sim.dead = {network}
    return night


def fault(day):
    """What is wrong with what status says, "" if nothing is."""
    said = day.verdict().get("next")
    if not said or day.sim.unknown:  # of a node that the pillar lacks nothing is known
        return ""
    day.told.append(str(said))
    day.promised = said["ok"]
    night, known = cut(day, said["network"]), set(day.nodes) - day.sim.silent
    had, left = known & set(majority(day.sim)), set(majority(night.sim))
    lost = had - left
    if set(said["lost"]) != lost:
        return "other nodes lose quorum"
    command = night.verdict()["command"]
    if said["ok"] is False:
        command = "salt-run corosync.failover"  # without a price
    if command:
        play(night, command)
    whole = had <= set(majority(night.sim))
    if said["ok"] and not whole:
        return "a failover was promised, and does not work"
    if said["ok"] is False and whole and lost:
        return "a failover that works was called refused"
    if said["ok"] is None and len(possible(night)) > len(left):
        return "there is a way, and status knows none"
    return ""


@pytest.mark.parametrize("part", range(PARTS))
def test_what_status_says_by_day_is_true_when_the_network_dies(part):
    days = [by_day(number) for number in seeds(part, PARTS, share=10)]
    wrong = wrong_answers(days, fault)
    assert not wrong, wrong
    assert {True, False} <= {day.promised for day in days} or len(days) < 25
