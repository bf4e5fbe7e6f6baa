"""The ping timers in the steps of a plan."""

import pytest
from pve_corosync import conf
from pve_corosync.conf.links import PRECISION

from tests.support.builders.clusters import plan_to
from tests.support.simulator import simulation

TWO = ("pve1", "pve2")
NOMINAL = {0: "vrack"}
DEGRADED = {0: "public", 1: "vrack"}
OPTIONS = {0: {"knet_link_priority": "20"}, 1: {"knet_link_priority": "10"}}


@pytest.fixture
def degraded():
    return simulation.layout(DEGRADED, TWO, "degraded", OPTIONS)


def test_fast_ping_on_a_link_that_stays_is_taken_back():
    layout = simulation.layout({0: "vrack", 1: "public"}, TWO, options=OPTIONS)
    plan = plan_to(layout, simulation.Sim(NOMINAL, TWO, ["vrack"]))
    assert [step.act for step in plan.steps] == ["local", "publish", "cluster", "cluster"]
    first, between, last = (conf.parse(plan.steps[i].conf).links() for i in (0, 2, 3))
    assert between[1]["options"] == first[1]["options"] | {"knet_ping_timeout": "1500"}, "or it would go down"
    assert first[0]["options"] == {}  # the first step only adds
    assert first[1]["options"] == PRECISION | {
        "knet_link_priority": "10",
        "knet_ping_interval": "200",
        "knet_ping_timeout": "400",
    }
    assert {n: link["options"] for n, link in last.items()} == {
        n: PRECISION | row for n, row in OPTIONS.items()
    }
    assert [step.change for step in plan.steps[2:]] == [[0, 1], [1]]


def test_a_later_link_that_stays_has_the_goals_timeout_at_once(degraded):
    plan = plan_to(degraded, simulation.Sim(NOMINAL, TWO, ["vrack"]))
    options = conf.parse(plan.steps[-2].conf).links()[0]["options"]
    assert (options["knet_ping_interval"], options["knet_ping_timeout"]) == ("200", "1500")


@pytest.mark.parametrize(
    ("goal_timeout", "timers"), [(4000, [(300, 4000), (2000, 4000)]), (1000, [(2000, 1000)])]
)
def test_slower_pings_get_their_timeout_first_unless_they_flap_anyway(goal_timeout, timers):
    keys = ("knet_ping_interval", "knet_ping_timeout")
    sim = simulation.Sim(NOMINAL, TWO, options={0: dict(zip(keys, ("300", "900")))})
    layout = simulation.layout(NOMINAL, TWO, options={0: dict(zip(keys, ("2000", str(goal_timeout))))})
    plan = plan_to(layout, sim)
    written = [conf.parse(step.conf).links()[0]["options"] for step in plan.steps]
    assert [tuple(int(options[key]) for key in keys) for options in written] == timers and plan.complete


@pytest.mark.parametrize(
    "fast, wanted",
    [
        ({}, {}),
        (None, {"knet_ping_interval": "200", "knet_ping_timeout": "400"}),
        (
            {"ping_interval": 300, "ping_timeout": 700},
            {"knet_ping_interval": "300", "knet_ping_timeout": "700"},
        ),
    ],
)
def test_fast_ping_is_the_operators_choice(degraded, fast, wanted):
    plan = plan_to(degraded, simulation.Sim(NOMINAL, TWO, ["vrack"]), fast=fast)
    assert conf.parse(plan.steps[0].conf).links()[2]["options"] == wanted
