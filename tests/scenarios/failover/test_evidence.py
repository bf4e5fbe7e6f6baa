"""Faults that only one kind of evidence shows, and what must not be taken for them. The cluster is judged."""

import contextlib

import pytest
from pve_corosync.cluster.pauses import RECENT_S
from pve_corosync.cluster.writes import HANGING_S
from pve_corosync.node import files, hung_requests, sampler, timed_write

from tests.support.incidents import watch_duty
from tests.support.simulator import simulated_stalls
from tests.support.simulator.failback_site import is_stable, list_codes, list_links
from tests.support.simulator.failed_over_site import set_down
from tests.support.simulator.simulated_samples import SimulatedSampler

pytestmark = pytest.mark.slow

WATCH = {"failover": "auto", "home": "auto", "healthy_for": 600}
#: HA resets a node after so many seconds without a write.
WATCHDOG_S = 60
FAULTS = {
    "cut": lambda sim, network: sim.dead.add(network),
    "loss": lambda sim, network: sim.lose(network, 30),
}


@pytest.fixture
def watched(design_world):
    def build(setup, **policy):
        world = design_world(setup)
        world.pillar["watch"] = WATCH | policy
        return world

    return build


def look(world, after=0):
    world.nodes.sleep(after)
    return world.run("corosync.watch_look")["result"]


def is_connected(world):
    return all(world.sim.has_quorum(name) and not world.sim.network_seconds(name) for name in world.running)


def assert_ended_in_time(world):
    """Let the watch check as often as a beacon asks."""
    end, results = world.now + WATCHDOG_S, []
    while not is_connected(world) and world.now < end:
        results.append(look(world, 10 * bool(results)))
    assert is_connected(world), results


def list_name_networks(world):
    return {world.sim.nets[address] for address in world.nodes.published().values()}


def wrap_steps(world, wrapper):
    """Have ``wrapper(name, step, carry_out)`` do each node's part of a step."""
    carry_out = world.nodes.carry_out
    world.nodes.carry_out = lambda name, step, *more: wrapper(
        name, step, lambda: carry_out(name, step, *more)
    )


@pytest.mark.parametrize("has_firewall", [True, False], ids=["ping is dropped", "ping sees it"])
def test_a_step_ends_early_if_the_substitute_begins_to_lose_packets(design_world, has_firewall):
    world = design_world("guide, migration network/3/bare")
    world.sim.no_echo = frozenset(world.design.networks if has_firewall else ())
    set_down(world, "private")
    waits = []

    def lose_packets_in_first_write(name, step, carry_out):
        if waits or not step.get("carrier"):
            return carry_out()
        world.sim.lose(world.sim.nets[step["carrier"][name]], 30)
        began = world.now
        outcome = carry_out()
        waits.append(world.now - began)
        return outcome

    wrap_steps(world, lose_packets_in_first_write)
    assert world.run("corosync.failover")["retcode"] == 0
    assert waits[0] <= 10 and is_connected(world)


@pytest.mark.parametrize("lost", [8, 12])
def test_one_unlucky_burst_at_a_slight_loss_stops_no_failover(design_world, lost):
    """pmxcfs needs 7 s to join its group again."""
    world = design_world("guide/3/generated")
    world.sim.lose("public", 3)
    set_down(world, "private")
    measure_echoes = world.sim.measure_echoes

    def join_group_late(name, step, carry_out):
        if step["act"] != "publish":
            return carry_out()
        unlucky = {"sent": 100, "lost": lost, "limit": None, "mtu": 1500, "scattered": True}
        world.sim.measure_echoes = lambda *path: measure_echoes(*path) and unlucky
        world.sim.slow_down(*world.running, seconds=7)
        outcome = carry_out()
        world.sim.measure_echoes = measure_echoes
        world.sim.slow_down()
        return outcome

    wrap_steps(world, join_group_late)
    assert (world.run("corosync.failover")["retcode"], list_name_networks(world)) == (0, {"public"})


@pytest.mark.parametrize("percent", [10, 30])
@pytest.mark.parametrize("spares_exchange", [False, True], ids=["UDP is lost", "only Corosync's flow"])
def test_the_watch_leaves_a_network_whose_loss_spares_the_echoes(watched, spares_exchange, percent):
    world = watched("guide/3/generated")
    world.sim.spared_echoes = frozenset({"private"})
    world.sim.spared_exchanges = world.sim.spared_echoes if spares_exchange else frozenset()
    world.sim.down_share = 0
    world.sim.lose("private", percent)
    assert_ended_in_time(world)


def stop_test_writes(world, monkeypatch):
    """Have the nodes run their own ``time_write``, beside too many requests that hang."""

    @contextlib.contextmanager
    def sample_daemon():
        samples, begun = [], world.now
        yield samples
        samples += SimulatedSampler(world.sim, files.host()).list_samples(world.now - begun)

    def time_write(name):
        begun = world.nodes.clock
        answer = world.nodes.run_on_node(name, timed_write.time_write)
        world.nodes.clock = begun  # the nodes wait side by side
        return answer

    monkeypatch.setattr(
        hung_requests, "is_at_limit", lambda: world.sim.write_seconds(files.host()) > HANGING_S
    )
    monkeypatch.setattr(sampler, "sampling", sample_daemon)
    world.nodes.corosync_time_write = time_write


def test_loss_that_begins_when_no_test_write_is_started_any_more_causes_a_failover(watched, monkeypatch):
    """Only Corosync's own counters show this loss, and no beacon has noted it yet."""
    world = watched("recommended/2/generated")
    stop_test_writes(world, monkeypatch)
    world.sim.slow_down(*world.running, seconds=3600)
    assert "watch-failover" not in [look(world), look(world, 60)]

    world.sim.slow_down()
    world.sim.spared_echoes = world.sim.spared_exchanges = frozenset({"ring0"})
    world.sim.down_share = 0
    world.sim.lose("ring0", 30)
    assert look(world) == "watch-failover" and is_connected(world)


@pytest.mark.parametrize("console", [None, "pve1"])
def test_without_a_watch_status_does_not_take_lost_udp_for_a_slow_disk(design_world, console):
    world = design_world("guide/3/generated")
    world.sim.spared_echoes = frozenset({"private"})
    world.sim.lose("private", 10)
    assert world.ask_status(console)["kind"] == "unstable"


@pytest.mark.parametrize("resends", [True, False], ids=["Corosync resends", "only writes hang"])
@pytest.mark.parametrize("first", ["size limit", "slow disks"])
def test_a_fault_that_only_writes_have_shown_does_not_blind_the_watch_for_the_next(watched, first, resends):
    world = watched("guide/2/generated", home="ask")
    world.sim.no_echo = world.sim.no_test_ports = frozenset(world.design.networks)
    if not resends:
        world.sim.is_resending = lambda name: False
    if first == "size limit":
        world.sim.drop_large("private")
    else:
        world.sim.slow_down(*world.running, seconds=5)
    assert look(world) == "watch-failover"
    world.sim.slow_down()
    world.sim.repair("private")
    for _ in range(2):
        look(world, 3600)
    world.sim.drop_large("public")
    assert_ended_in_time(world)


@pytest.mark.parametrize("layout", ["auto", "degraded"])
@pytest.mark.parametrize("fault", ["loss", "size limit"])
def test_the_watch_moves_nothing_onto_the_network_that_stalls_the_writes(watched, layout, fault):
    world = watched("home lab, cable as link 1/3/generated", failover=layout)
    set_down(world, "lan")
    if fault == "loss":
        world.sim.lose("cable", 30)
    else:
        world.sim.drop_large("cable")
    assert not world.run("corosync.status")["verdict"]["command"]
    assert {look(world, 30), look(world, 30)} <= {"watch-nothing-left", "watch-same-network"}
    assert not world.watch_runs
    world.sim.repair("cable")
    look(world, 30)
    look(world, 61)
    assert list_name_networks(world) == {"cable"}


@pytest.mark.parametrize("routed", ["/routed=private", ""], ids=["routed", "one segment"])
def test_the_watch_notices_a_cut_while_a_node_keeps_pausing(watched, routed):
    world = watched(f"rented/2/generated{routed}")
    world.sim.keep_pausing("pve2", lambda: world.nodes.clock)
    world.nodes.sleep(3 * simulated_stalls.CYCLE_S)
    look(world)
    assert not world.watch_runs
    set_down(world, "private")
    assert_ended_in_time(world)


def test_the_watch_finishes_its_failover_while_a_node_keeps_pausing(watched, monkeypatch):
    monkeypatch.setattr(simulated_stalls, "CYCLE_S", 40)
    world = watched("guide/2/generated")
    world.sim.keep_pausing("pve2", lambda: world.nodes.clock)
    world.nodes.sleep(3 * 40 + 15)
    set_down(world, "private")
    world.nodes.returns["pve_node.names", "pve2"] = "/etc/pve does not answer"
    look(world)
    world.nodes.returns.clear()
    assert list_name_networks(world) == {"private"}
    for _ in range(4):
        look(world, 61)
    assert list_name_networks(world) == {"public"}


def test_a_failover_succeeds_only_when_the_pauses_are_over(design_world):
    world = design_world("guide/3/generated")
    world.sim.keep_pausing("pve3", lambda: world.nodes.clock)
    world.nodes.sleep(3 * simulated_stalls.CYCLE_S)
    world.sim.end_pauses()
    world.nodes.sleep(2 * simulated_stalls.CYCLE_S)
    set_down(world, "private")
    report = world.run("corosync.failover")
    assert list_name_networks(world) == {"public"}
    assert {item["ok"] for item in report["checklist"]} == {True}
    assert (report["retcode"], report["verdict"]["kind"]) == (1, "paused")
    world.nodes.sleep(RECENT_S)
    assert world.run("corosync.failover")["result"] == "already"


@pytest.mark.parametrize(("lost", "is_flapping"), [(0, False), (12, True)], ids=["short pauses", "flaps"])
def test_a_link_that_keeps_failing_is_unstable_only_if_it_has_lost_pings(design_world, lost, is_flapping):
    world = design_world("guide/3/generated")
    world.sim.flaps = {"private": 4}
    report_facts = world.nodes.report_facts

    def count_pings(name):
        facts = report_facts(name)
        for links in facts["links"].values():
            links[0] |= {"pings": 900, "pongs": 900 - lost}
        return facts

    world.nodes.report_facts = count_pings
    assert ("network-unstable" in list_codes(world.run("corosync.status"))) == is_flapping


@pytest.mark.parametrize(("seconds", "kind"), [(7, "healthy"), (600, "read-only")])
def test_status_names_no_restart_while_pmxcfs_joins_its_group_again(design_world, seconds, kind):
    world = design_world("guide/3/generated")
    refused_s = []

    def refuse_writes(name):
        refused_s.extend([HANGING_S] * (name == "pve2"))
        is_refused = name == "pve2" and sum(refused_s) < seconds
        return {"write_hangs": False} | ({"write_refused": "EBUSY"} if is_refused else {})

    world.nodes.corosync_time_write = refuse_writes
    assert world.ask_status()["kind"] == kind


def strike_before(world, is_due, strike):
    """Have a fault begin before the first call of the master for which ``is_due(function)`` holds."""
    await_job = world.nodes.await_job

    def strike_and_wait(names, function, *more):
        if is_due(function):
            world.nodes.await_job = await_job
            strike()
            world.settle()
        await_job(names, function, *more)

    world.nodes.await_job = strike_and_wait


def assert_next_check_ends_it(world, report):
    assert watch_duty.has_stopped_for_outage(world, report)
    calls = len(world.calls)
    look(world)
    watch_duty.check_next_run(world.called[calls:])
    assert is_connected(world)


@pytest.fixture
def one_process(watched, monkeypatch):
    """A cluster that has lost its link. No time passes between a run of the watch and its next check."""
    monkeypatch.setattr("tests.support.incidents.world.COMMAND_S", 0)
    world = watched("guide, migration network/3/generated", hold=8)
    set_down(world, "private")
    return world


def lose_substitute_before(world, job, fault):
    """Return the report of a check whose failover loses its new network."""
    strike_before(
        world,
        lambda function: function == job and is_connected(world),
        lambda: FAULTS[fault](world.sim, world.sim.rank_connected("pve1", "pve2")[0]),
    )
    return world.run("corosync.watch_look")


@pytest.mark.parametrize("fault", FAULTS)
def test_the_same_check_leaves_a_substitute_that_fails_during_a_step(one_process, fault):
    world = one_process
    assert lose_substitute_before(world, "corosync.step", fault)["retcode"] == 0
    assert len(world.sim.dead) == 2 if fault == "cut" else world.sim.losses
    assert is_stable(world)


@pytest.mark.parametrize("fault", FAULTS)
def test_the_next_check_follows_a_failover_that_its_substitute_has_stopped(one_process, fault):
    assert_next_check_ends_it(one_process, lose_substitute_before(one_process, "pve_certs.facts", fault))


@pytest.mark.parametrize("fault", FAULTS)
def test_the_next_check_follows_a_failback_that_could_not_be_rolled_back(one_process, fault):
    world = one_process
    look(world)
    set_down(world)
    look(world)
    world.nodes.sleep(600)

    def strike():
        FAULTS[fault](world.sim, "private")
        world.nodes.stage_says["pve1"] = "busy"

    strike_before(world, lambda _function: list_links(world) == ["private"], strike)
    report = world.run("corosync.watch_look")
    world.nodes.stage_says.clear()
    assert_next_check_ends_it(world, report)


def test_the_beacons_stand_for_the_first_check_after_a_run_of_the_operator(watched):
    world = watched("guide/3/generated")
    world.sim.lose("private", 30)
    world.run("corosync.status")
    world.nodes.sleep(10)
    assert look(world) == "watch-failover"
    watch_duty.check_next_run(world.called)


def test_the_watch_fails_back_although_it_has_forgotten_its_failover(watched):
    world = watched("guide/2/generated")
    set_down(world, "private")
    assert look(world) == "watch-failover"
    world.clear_cache()
    set_down(world)
    assert [look(world), look(world, 600)] == ["watch-healing", "watch-home"]


@pytest.mark.parametrize(("loss_s", "checks"), [(6, 1), (0, 2)], ids=["it has lasted", "it has ended"])
def test_a_check_during_the_run_of_a_node_counts_while_the_loss_lasts(watched, loss_s, checks):
    """The beacons' time starts anew whenever no ping was lost for 3 s, so it may prove nothing."""
    world = watched("guide/3/generated", hold=5)
    read_beacon = world.nodes.read_beacon
    world.nodes.read_beacon = lambda *node: read_beacon(*node) | {"disturbed_for": {}}
    report_facts = world.nodes.report_facts
    lock = {"txn": "20261231T024119-pve1", "by": "highstate", "since": world.now}
    world.nodes.report_facts = lambda name: report_facts(name) | ({"busy": lock} if name == "pve1" else {})
    world.sim.lose("private", 30)
    assert look(world) == "watch-run-under-way"
    if not loss_s:
        world.sim.repair("private")
        assert look(world, 2) == "watch-run-under-way"
        world.sim.lose("private", 30)
    world.nodes.report_facts = report_facts
    calls = len(world.calls)
    look(world, loss_s)
    functions = world.called[calls:]
    assert functions[: functions.index("corosync.stage")].count("corosync.watch_facts") == checks
