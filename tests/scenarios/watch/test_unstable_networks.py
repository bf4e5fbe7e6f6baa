"""The watch leaves an unstable network as it leaves a dead one. The simulated cluster is judged."""

import pytest

from tests.support.incidents.flap_counts import report_flapping
from tests.support.incidents.instability import StabilityJudge
from tests.support.incidents.world import Master

pytestmark = pytest.mark.slow

AUTO = {"failover": "auto", "home": "auto", "healthy_for": 600, "at_most": 9}
FAULTS = {
    "loss": lambda sim, network: sim.lose(network, 30),
    "one cable": lambda sim, network: sim.lose(network, 20, "pve2"),
    "large packets": lambda sim, network: sim.drop_large(network),
}
#: what the beacon notes of a link that is down for 3 of every 8 seconds.
FLAPPING = {"0": {"failures": 3, "sent": 20, "lost": 9}}


@pytest.fixture
def watched(design_world):
    def build(setup="guide/3/generated", **policy):
        world = design_world(setup)
        world.pillar["watch"] = AUTO | policy
        return world

    return build


def look(world, after=0):
    world.nodes.sleep(after)
    return world.run("corosync.watch_look")["result"]


def assert_stable(world):
    judge = StabilityJudge(world)
    judge.check_quorum()
    judge.check_traffic()


def change_looks(world, change):
    """Have ``change(node)`` return keys that replace those of the node's look at its daemon."""
    real = world.nodes.corosync_look_look
    world.nodes.corosync_look_look = lambda name, **options: real(name, **options) | change(name)


@pytest.mark.parametrize(
    ("setup", "failover", "fault"),
    [
        ("guide/3/generated", "degraded", "loss"),
        ("guide/2/bare", "auto", "large packets"),
        ("guide/3/generated", "auto", "one cable"),
        ("recommended/2/generated", "auto", "loss"),
    ],
)
def test_the_watch_leaves_an_unstable_network_and_fails_back_only_after_its_repair(
    watched, setup, failover, fault
):
    world = watched(setup, failover=failover)
    network = world.design.links[0]
    FAULTS[fault](world.sim, network)
    assert look(world) == "watch-failover"
    assert_stable(world)
    assert [look(world), look(world, 700)] == ["watch-healing"] * 2
    world.sim.repair(network)
    assert [look(world), look(world, 600)] == ["watch-healing", "watch-home"]
    StabilityJudge(world).check_return()
    assert len(world.watch_runs) == 2


def test_the_watch_acts_after_the_hold_although_pings_are_answered(watched):
    world = watched(hold=8)
    world.sim.lose("private", 30)
    times = world.run("corosync.watch_look")["times"]
    assert 8 <= times["decided"] - times["dead_since"] < 10


def report_disturbance(world, since):
    """Have the beacons know since when link 0 loses pings."""
    change_looks(world, lambda name: {"disturbed_for": {n: {"0": world.now - since} for n in world.running}})


@pytest.mark.parametrize("fault", FAULTS)
def test_the_hold_counts_from_the_first_sign_and_one_exchange_is_enough(watched, fault):
    world = watched()
    FAULTS[fault](world.sim, "private")
    begun = world.now
    report_disturbance(world, begun)
    world.nodes.sleep(2)
    times = world.run("corosync.watch_look")["times"]
    assert 5 <= times["decided"] - begun < 6.5
    checks = world.called[: world.called.index("corosync.stage")]
    assert checks.count("corosync.watch_facts") == 2
    assert checks[checks.index("corosync.watch_facts", 1) :].count("pve_probe.links") == 1, "the new port"


@pytest.mark.parametrize("echoes", ["pass", "are limited"])
@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_that_is_shorter_than_the_hold_changes_nothing(watched, fault, echoes):
    world = watched()
    if echoes == "are limited":
        world.sim.limit_echoes("private")
    FAULTS[fault](world.sim, "private")
    begun = world.now
    report_disturbance(world, begun)
    report_facts = world.nodes.report_facts

    def repair_and_report(name):
        if world.now > begun + 4.5:
            world.sim.repair("private")
        return report_facts(name)

    world.nodes.report_facts = repair_and_report
    assert (look(world), world.watch_runs) == ("watch-healthy", [])


def test_one_bad_measurement_changes_nothing(watched):
    world = watched()
    world.sim.lose("private", 30)

    def repair_after_first_check(name):
        if world.called.count("corosync.watch_facts") > 1:
            world.sim.repair("private")
        return {}

    change_looks(world, repair_after_first_check)
    assert (look(world), world.watch_runs) == ("watch-healthy", [])


@pytest.mark.parametrize(
    ("setup", "network", "percent", "result"),
    [
        ("guide/2/generated", "private", 1, "watch-healthy"),
        ("guide/2/generated", "public", 30, "watch-healthy"),
        ("recommended/2/generated", "ring1", 30, "watch-backup-dead"),
    ],
    ids=["little loss", "an unused network", "a backup link"],
)
def test_loss_that_disturbs_nothing_moves_nothing(watched, setup, network, percent, result):
    world = watched(setup)
    world.sim.lose(network, percent)
    assert (look(world), world.watch_runs) == (result, [])


def test_the_names_leave_an_unstable_network_without_a_link(watched):
    world = watched("rented/2/generated")
    world.sim.lose("public", 30)
    assert look(world) == "watch-failover"
    assert_stable(world)


@pytest.mark.parametrize("failover", ["auto", "degraded"])
@pytest.mark.parametrize("percent", [25, 40])
def test_the_watch_takes_no_substitute_that_is_as_bad(watched, failover, percent):
    world = watched("guide/2/generated", failover=failover)
    world.sim.lose("private", 30)
    world.sim.lose("public", percent)
    assert (look(world), world.watch_runs) == ("watch-nothing-left", [])


def test_a_named_layout_that_prefers_the_unstable_network_is_no_help(watched):
    world = watched("guide/2/old", failover="degraded")
    world.sim.lose("private", 30)
    assert (look(world), world.watch_runs) == ("watch-same-network", [])


def test_daemons_that_do_not_answer_because_of_the_loss_do_not_stop_the_watch(watched):
    """On real daemons, one change of the membership lasted as long as the loss."""
    world = watched()
    world.sim.lose("private", 30)
    report_facts = world.nodes.report_facts
    busy = {"runtime": None, "quorum": None, "links": {}}
    world.nodes.report_facts = lambda name: (
        report_facts(name) | (busy if world.sim.is_disturbed(name) else {})
    )
    change_looks(world, lambda name: {"state": "busy"} if world.sim.is_disturbed(name) else {})
    assert look(world) == "watch-failover"
    assert_stable(world)


@pytest.mark.parametrize(
    ("reports", "result"),
    [
        ({"pve1": {"pve2": FLAPPING}, "pve2": {"pve1": FLAPPING}}, "watch-failover"),
        ({"pve1": {"pve2": FLAPPING}}, "watch-healthy"),
    ],
    ids=["at both ends", "pve2 was busy or restarted"],
)
def test_repeated_failures_are_an_outage_although_the_link_is_up_at_each_check(watched, reports, result):
    world = watched("guide/2/generated")
    report_flapping(world, reports)
    assert look(world) == result
    assert world.watch_runs == [("degraded", [])] * (result == "watch-failover")


@pytest.mark.parametrize(("lost", "result"), [(4, "watch-backup-dead"), (12, "watch-failover")])
def test_the_names_leave_a_flapping_backup_link_only_for_real_outages(watched, lost, result):
    world = watched("guide/2/generated")
    world.pillar["layouts"]["nominal"]["links"][1] = {"network": "public", "priority": 20}
    assert world.run("corosync.apply")["retcode"] == 0
    counts = {"0": {"failures": 3, "sent": 30, "lost": lost}}
    report_flapping(world, {"pve1": {"pve2": counts}, "pve2": {"pve1": counts}})
    assert look(world) == result


def test_each_relapse_doubles_the_wait_for_the_failback(watched):
    world = watched("guide/2/generated")
    waits = []
    for _ in range(3):
        world.sim.lose("private", 30)
        assert look(world) == "watch-failover"
        world.sim.repair("private")
        assert look(world) == "watch-healing"
        waits.append(round(world.next_check - world.now))
        assert look(world, waits[-1]) == "watch-home"
    assert waits == [600, 1200, 2400]


@pytest.mark.parametrize(("lost", "result"), [(4, "watch-home"), (100, "watch-healing")])
def test_pings_that_were_lost_between_two_checks_start_the_wait_again(watched, lost, result):
    world = watched("guide/2/generated")
    world.sim.dead = {"private"}
    look(world)
    world.sim.repair("private")
    missed = [0]

    def count_pings(name):
        (peer,) = {"pve1", "pve2"} - {name}
        return {"pings": {peer: {"1": int(world.nodes.clock) + missed[0]}}}

    change_looks(world, count_pings)
    assert look(world) == "watch-healing"
    missed[0] = lost
    assert look(world, 600) == result


def test_the_watch_fails_back_if_writes_stall_on_the_substitute_and_the_network_is_repaired(watched):
    world = watched(failover="degraded")
    world.sim.lose("private", 30)
    assert look(world) == "watch-failover"
    world.sim.repair("private")
    assert look(world) == "watch-healing"
    world.sim.lose("public", 30)
    assert look(world) == "watch-nothing-left"
    assert look(world, 7200) == "watch-home"
    assert_stable(world)


def test_a_skipped_member_whose_cable_stalls_all_writes_is_not_called_healthy(watched):
    world = watched()
    world.pillar["skip"] = ["pve3"]
    world.sim.lose("private", 30, "pve3")
    report = world.run("corosync.watch_look")
    assert report["result"] == "watch-nothing-left"
    assert "no failover can move a node that is skipped" in str(report)
    assert "corosync.failover" not in str(report)


@pytest.mark.parametrize("is_off", [True, False], ids=["offline", "cut off"])
def test_the_second_check_waits_for_a_skipped_node_only_if_it_has_answered(watched, monkeypatch, is_off):
    world = watched()
    if is_off:
        world.power_off("pve3")
    else:
        world.sim.dead = {(net, "pve3", peer) for net in ("private", "public") for peer in ("pve1", "pve2")}
    world.settle()
    world.sim.lose("private", 30)
    publish, unawaited = Master.publish, []

    def record(self, ids, fun, *args, **options):
        if fun == "corosync.watch_facts":
            unawaited.append(len(options["optional"]))
        return publish(self, ids, fun, *args, **options)

    monkeypatch.setattr(Master, "publish", record)
    look(world)
    assert (unawaited[:2], world.watch_runs) == ([0, is_off], [("degraded", ["pve3"])])
