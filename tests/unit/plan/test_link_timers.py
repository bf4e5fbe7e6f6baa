"""Which links get the timers of ``leave_lossy_links``, in layouts and in every step of a plan."""

import dataclasses
import itertools

import pytest
from pve_corosync import conf
from pve_corosync.conf.links import goal_links
from pve_corosync.corosync_timers import compute_return_s, is_answering, is_slow_to_return
from pve_corosync.findings import errors
from pve_corosync.pillar.config import load_config, parse_pillar

from tests.support.builders.clusters import as_cluster, plan_to
from tests.support.simulator import simulated_cluster, simulation

NODES = ("pve1", "pve2", "pve3")
COUNT = "knet_pong_count"
TIMERS = {"knet_ping_interval": "200", "knet_ping_timeout": "500", COUNT: "100"}
MAPS = [
    dict(enumerate(networks))
    for count in (1, 2, 3)
    for networks in itertools.permutations(("vrack", "public", "third"), count)
]


def resolve(links, name=None, **keys):
    """Return ``{link: options}`` that a pillar with the key writes."""
    pillar = simulated_cluster.pillar() | {"leave_lossy_links": True} | keys
    pillar["layouts"]["nominal"]["links"] = links
    return {n: options for n, (_, options) in goal_links(load_config(pillar).get_layout(name)).items()}


@pytest.mark.parametrize(
    ("first", "second", "layout", "slow"),
    [
        ({}, {}, None, [0]),
        ({}, {"priority": 2}, None, [1]),
        ({}, {"optional": True}, None, []),
        ({}, {}, "degraded", []),
        ({}, {}, "avoid-public", []),
        ({}, {}, "avoid-vrack-via-public", []),
    ],
)
def test_only_a_link_with_a_fallback_gets_the_timers(first, second, layout, slow):
    links = resolve({0: {"network": "vrack", **first}, 1: {"network": "public", **second}}, layout)
    assert [number for number, options in links.items() if TIMERS.keys() & options.keys()] == slow
    assert all(TIMERS.items() <= links[number].items() for number in slow)


def test_own_options_win_and_the_key_is_off_unless_set():
    links = {0: {"network": "vrack", "pong_count": 7}, 1: {"network": "public"}}
    assert (TIMERS | {COUNT: "7"}).items() <= resolve(links)[0].items()
    assert not load_config(simulated_cluster.pillar()).get_layout().leaves_lossy_links


@pytest.mark.parametrize(
    "keys", [{"leave_lossy_links": "yes"}, *({"knet_mtu": value} for value in (575, 65536, -1, "big", True))]
)
def test_a_bad_value_is_refused(keys):
    (item,) = parse_pillar(simulated_cluster.pillar() | keys).errors
    assert item["data"]["place"] == f"corosync:{next(iter(keys))}"


def test_a_link_is_slow_only_by_a_count_with_its_own_interval():
    assert compute_return_s(TIMERS) == 20.2 and is_slow_to_return(TIMERS)
    assert not is_slow_to_return({COUNT: "15"})
    assert not is_slow_to_return({"knet_ping_interval": "9000", "knet_ping_timeout": "20000"})


@pytest.mark.parametrize(
    ("sent", "answered", "result"), [(4, 4, True), (4, 3, True), (4, 2, False), (1, 0, False)]
)
def test_a_link_answers_if_at_most_the_latest_ping_lacks_its_pong(sent, answered, result):
    assert is_answering({"pings": 50, "pongs": 9}, {"pings": 50 + sent, "pongs": 9 + answered}) is result


def list_slow(text):
    return [number for number, link in conf.parse(text).links().items() if COUNT in link["options"]]


@pytest.mark.parametrize(
    ("start", "dead"),
    [
        (start, dead)
        for start in (MAPS[0], MAPS[3], MAPS[9])
        for dead in ((), ("vrack",), ("public",), ("vrack", "public"))
        if {*dead} <= {*start.values()}
    ],
    ids=str,
)
def test_no_step_waits_for_a_count_or_leaves_one_on_the_last_working_link(start, dead):
    """The clock of the simulation stands still, so a link that begins to count never connects."""
    planned = 0
    for goal in MAPS:
        sim = simulation.Sim(start, NODES, dead, options=dict.fromkeys([*start][:-1], TIMERS))
        layout = dataclasses.replace(simulation.layout(goal, NODES), leaves_lossy_links=True)
        plan = plan_to(layout, sim)
        if errors(plan.findings):
            continue
        planned += 1
        for step in plan.steps:
            sim.take(step)
            assert sim.missing(step) == [] and sim.lost == [], (goal, step.text)
            assert sim.up("pve1", "pve2").difference(list_slow(step.conf)), (goal, step.text)
        if plan.complete:
            sound = [number for number, network in goal.items() if network not in dead]
            assert list_slow(sim.daemons["pve1"].text) == [*range(max(sound, default=0))], goal
            assert not plan_to(layout, sim).steps
    assert planned


def test_a_failover_does_not_wait_for_a_high_pong_count_of_the_pillar():
    """The vRack is cut, and the fallback link answers again, but has only begun to count."""
    sim = simulation.Sim(MAPS[3], NODES, ["vrack"], options={1: TIMERS})
    for daemon in sim.daemons.values():
        daemon.start(daemon.local)
    assert not sim.has_quorum("pve1")
    plan = plan_to(simulation.layout({1: "public"}, NODES, options={1: TIMERS}), sim)
    sim.take(plan.steps[0])
    assert sim.has_quorum("pve1")


@pytest.mark.parametrize(("dead", "counting"), [((), {0}), ([("vrack", "pve1", "pve2")], set())])
def test_a_console_judges_the_link_of_two_others_by_its_own_pings(dead, counting):
    sim = simulation.Sim(MAPS[3], NODES, dead, options={0: TIMERS})
    sim.daemons["pve2"].start(sim.daemons["pve2"].local)
    observed = sim.observed()
    for name in ("pve2", "pve3"):
        for links in observed["nodes"][name]["links"].values():
            links[0].pop("counting", None)
    assert as_cluster(observed).list_counting("pve2", "pve3") == counting
