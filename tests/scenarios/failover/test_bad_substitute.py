"""A step on a network that has failed is given up within seconds, but only for evidence and a better one."""

import pytest

from tests.support.simulator.failback_site import FAILOVER, list_codes, open_site, run
from tests.support.simulator.orchestration_states import load_states, run_states
from tests.support.simulator.protected_cluster import open_cluster
from tests.support.simulator.second_fault import (
    Fault,
    Stalls,
    assert_served,
    list_name_networks,
    list_writers,
    open_outage,
)

pytestmark = pytest.mark.slow

STEP, GIVE_UP = "corosync.step", "corosync.give_up_step"
CHECK = "salt-run corosync.watch_look"
VIA_PUBLIC = "avoid-private-via-public"
#: seconds from the start of step 1 until writes pass. Its deadline alone is longer.
LIMIT_S = 19
#: the same if a third fault hides the second, so that two steps are given up (docs/limits.md).
DOCUMENTED_LIMIT_S = 31


def lose(*filters, node=None):
    def strike(world, network):
        world.sim.lose(network, 30, node)
        for name in filters:
            setattr(world.sim, name, {network})

    return strike


FAULTS = {
    "cut": lambda world, network: world.sim.dead.add(network),
    "loss": lose(),
    "loss of UDP": lose("spared_echoes"),
    "loss that only knet sees": lose("spared_echoes", "spared_exchanges"),
    "loss behind a firewall": lose("no_echo", "no_test_ports"),
    "one bad cable": lose(node="pve2"),
    "one pair is cut": lambda world, network: world.sim.dead.add((network, "pve2", "pve3")),
}
CALLERS = {
    "operator": lambda world: run(world, FAILOVER)["retcode"] == 0,
    "orchestration": lambda world: all(row["result"] for row in run_states(load_states(world, {}))),
}


def find_substitute(world):
    """Return the network of the link that the planned step 1 adds."""
    step = next(data for _tag, data in world.events if data.get("event") == "planned")["steps"][0]
    return step["links"][str(step["add"][0])]


def break_substitute(world, kind):
    return Fault(world, STEP, lambda world: FAULTS[kind](world, find_substitute(world)))


def return_lossy(world):
    world.sim.repair("private")
    world.sim.lose("private", 30)


def list_events(world):
    return [data.get("event") for _tag, data in world.events]


def list_ping_checks(world):
    return [data for _tag, data in world.events if data.get("event") == "step 1 lost pings"]


@pytest.mark.parametrize(
    ("kind", "caller"), [*((kind, "operator") for kind in FAULTS), ("loss of UDP", "orchestration")]
)
def test_the_same_run_takes_the_next_layout_from_the_facts_that_ended_the_step(kind, caller):
    with open_outage() as world:
        fault = break_substitute(world, kind)
        assert CALLERS[caller](world)
        assert_served(world)
        assert find_substitute(world) not in list_name_networks(world) and fault.stalled_s <= LIMIT_S
        later = world.called[world.called.index(GIVE_UP) :]
        assert "corosync.facts" not in later[: later.index(STEP)]


@pytest.mark.parametrize("kind", ["cut", "loss of UDP"])
def test_the_watch_goes_on_in_one_run_and_remembers_the_layout_that_it_reached(kind):
    with open_outage() as world:
        world.pillar["watch"] = {"failover": "auto"}
        fault = break_substitute(world, kind)
        report = world.run("corosync.watch_look")
        assert report["retcode"] == 0 and fault.stalled_s <= LIMIT_S
        assert_served(world)
        first, second = (layout for layout, _skipped in world.watch_runs)
        assert first != second and second in report["summary"]
        world.run("corosync.watch_look")
        assert len(world.watch_runs) == 2


def test_a_watch_that_was_paused_meanwhile_takes_no_other_layout():
    def strike(world):
        world.sim.dead.add(find_substitute(world))
        world.run("corosync.watch", pause=600)

    with open_outage() as world:
        world.pillar["watch"] = {"failover": "auto"}
        Fault(world, STEP, strike)
        assert world.run("corosync.watch_look")["retcode"] == 1 and len(world.watch_runs) == 1


def test_a_watch_with_a_named_layout_takes_no_other():
    with open_site("guide, migration network") as world:
        world.pillar["watch"] = {"failover": "degraded"}
        world.sim.dead.add("private")
        world.settle()
        break_substitute(world, "cut")
        assert world.run("corosync.watch_look")["retcode"] == 1
        assert world.watch_runs == [("degraded", [])]


@pytest.mark.parametrize("kind", ["cut", "loss"])
def test_a_named_layout_stays_and_the_run_soon_names_the_failover(kind):
    with open_outage() as world:
        fault = break_substitute(world, kind)
        report = run(world, f"{FAILOVER} {VIA_PUBLIC}")
        assert (report["retcode"], report["layout"]) == (1, VIA_PUBLIC) and fault.stalled_s <= 10
        assert list_codes(report).count("run-outage") == 1 and list_events(world).count("planned") == 1
        assert world.follow(report["verdict"]["command"])["retcode"] == 0
        assert_served(world)


@pytest.mark.parametrize(
    ("kind", "limit_s"),
    [("cut", LIMIT_S), ("loss of UDP", LIMIT_S), ("loss behind a firewall", DOCUMENTED_LIMIT_S)],
)
def test_a_failed_substitute_is_not_tried_again_when_the_old_network_returns_lossy(kind, limit_s):
    def strike(world):
        FAULTS[kind](world, find_substitute(world))
        return_lossy(world)

    with open_outage() as world:
        fault = Fault(world, STEP, strike)
        assert run(world, FAILOVER)["retcode"] == 0 and fault.stalled_s <= limit_s
        assert_served(world)


@pytest.mark.parametrize("no_echo", [set(), {"private"}], ids=["echoes pass", "echoes are filtered"])
@pytest.mark.parametrize("command", [FAILOVER, f"{FAILOVER} degraded", CHECK])
def test_a_reload_that_hangs_on_the_returned_old_network_is_planned_again_with_a_block(command, no_echo):
    with open_site() as world:
        world.pillar["watch"] = {"failover": "auto"}
        world.sim.dead.add("private")
        world.sim.no_echo = no_echo
        world.settle()
        fault = Fault(world, STEP, return_lossy)
        assert run(world, command)["retcode"] == 0 and fault.stalled_s <= LIMIT_S
        assert_served(world)
        assert world.called.count(GIVE_UP) == 1 and world.nodes.blocks


@pytest.mark.parametrize("is_watched", [False, True])
def test_a_minion_that_stops_as_the_substitute_fails_is_waited_for_only_once(is_watched):
    def strike(world):
        FAULTS["cut"](world, find_substitute(world))
        world.stopped_minions.add("pve3")

    with open_outage(watch={"failover": "auto"}) as world:
        fault, stalls = Fault(world, STEP, strike), Stalls(world)
        report = run(world, CHECK if is_watched else FAILOVER)
        assert report["retcode"] == 1
        asked = [function for function, nodes, _ in world.calls[fault.calls_before :] if "pve3" in nodes]
        assert asked == [STEP, "corosync.outcome"]
        assert run(world, CHECK if is_watched else report["verdict"]["command"])["retcode"] == 0
        assert list_writers(world) == ["pve1", "pve2"] and stalls.longest_s <= DOCUMENTED_LIMIT_S


def test_the_stopwatch_counts_a_block_and_the_wait_for_a_minion():
    with open_site() as world:
        return_lossy(world)
        world.settle()
        fault = Fault(world, STEP, lambda world: None)
        run(world, FAILOVER)
        assert world.nodes.blocks and fault.stalled_s >= 8
        world.stopped_minions.add("pve2")
        began = world.now
        run(world, "salt-run corosync.status")
        assert world.now - began >= world.nodes.settings["gather_timeout"]


@pytest.mark.parametrize("kind", ["cut", "loss"])
def test_without_another_network_the_step_waits_for_its_deadline(kind):
    with open_site() as world:
        world.sim.dead.add("private")
        world.settle()
        fault = break_substitute(world, kind)
        assert run(world, FAILOVER)["retcode"] == 1
        assert GIVE_UP not in world.called and fault.stalled_s >= world.steps[0]["deadline_s"]


HARMLESS = {
    "a long token timeout": lambda world: None,
    "a limit on echoes": lambda world: world.sim.limit_echoes(find_substitute(world)),
    "slow disks": lambda world: world.sim.slow_down(*world.running),
    "a Corosync that pauses": lambda world: world.sim.keep_pausing("pve2", world.nodes.elapsed),
    "a minion stops": lambda world: world.stopped_minions.add("pve2"),
    "a node dies": lambda world: world.power_off("pve2"),
}


@pytest.mark.parametrize("name", HARMLESS)
def test_a_slow_step_on_a_sound_network_is_not_given_up(name):
    with open_outage() as world:
        world.nodes.membership_s = 28
        fault = Fault(world, "corosync.outcome", HARMLESS[name])
        run(world, FAILOVER)
        assert fault.has_struck and GIVE_UP not in world.called
        assert list_events(world).count("planned") == 1


@pytest.mark.parametrize("lost", [4, 10])
def test_a_failover_stays_on_a_link_that_has_lost_only_its_first_pings(lost):
    """Giving the step up would return Corosync to the slow network."""
    with open_cluster("guide/2", protect=False) as world:
        world.nodes.lost_first_pings, world.nodes.membership_s = lost, 12
        world.sim.delay("private", 1400)
        world.settle()
        carriers = set()
        world.on_change = lambda: carriers.update(world.sim.rank_connected("pve1", "pve2")[:1])
        assert run(world, FAILOVER)["retcode"] == 0
        assert carriers == {"public"} and GIVE_UP not in world.called
        (pair,) = list_ping_checks(world)[0]["pings"]
        assert pair["lost"] == lost < pair["sent"] and not pair["is_failing"]


def test_the_journal_has_the_pings_for_which_a_step_was_given_up():
    with open_outage() as world:
        break_substitute(world, "loss that only knet sees")
        run(world, FAILOVER)
        (check,) = list_ping_checks(world)
        assert len(check["pings"]) == 3
        assert all(pair["is_failing"] and pair["lost"] > pair["lost_before"] for pair in check["pings"])


def test_a_node_that_misses_the_call_to_give_up_waits_for_the_deadline_and_the_run_goes_on():
    with open_outage() as world:
        world.nodes.returns[GIVE_UP, "pve2"] = f"'{GIVE_UP}' is not available."
        fault = break_substitute(world, "loss")
        assert run(world, FAILOVER)["retcode"] == 0
        assert_served(world)
        assert fault.stalled_s >= world.steps[0]["deadline_s"] and world.called.count(GIVE_UP) == 1


def test_after_the_wait_for_such_a_node_the_next_layout_is_chosen_from_new_facts():
    """By the facts from before that wait, the run would choose the spare network, which is down by then."""

    def lose_spare_and_repair_ring(name, **call):
        if name != "pve2":
            return give_up(name, **call)
        (spare,) = {"public", "bulk"} - {find_substitute(world)}
        world.sim.dead.add(spare)
        world.sim.repair("private")
        return f"'{GIVE_UP}' is not available."

    with open_outage() as world:
        give_up = world.nodes.corosync_give_up_step
        world.nodes.corosync_give_up_step = lose_spare_and_repair_ring
        break_substitute(world, "loss")
        assert run(world, FAILOVER)["retcode"] == 0
        assert_served(world)


def test_a_step_on_a_network_with_known_loss_is_given_up_once_that_is_much_worse():
    with open_outage() as world:
        world.sim.lose("public", 6)
        world.nodes.membership_s = 6
        fault = Fault(world, "corosync.outcome", lambda world: None)
        command = f"{FAILOVER} {VIA_PUBLIC} force=network-unstable"
        run(world, command)
        assert fault.has_struck and GIVE_UP not in world.called
        fault = Fault(world, STEP, lambda world: world.sim.lose("public", 40))
        assert "run-outage" in list_codes(run(world, command)) and fault.stalled_s <= 10


@pytest.mark.parametrize(("is_armed", "deadline_s"), [(False, 30), (True, 20)])
def test_a_planned_step_on_a_node_leaves_time_for_a_failover_while_ha_is_armed(is_armed, deadline_s):
    with open_site() as world:
        for daemon in world.sim.daemons.values():
            daemon.ha = {"armed": is_armed, "configured": is_armed}
        assert run(world, "salt-call corosync.apply degraded")["retcode"] == 0
        assert {step["deadline_s"] for step in world.steps} == {deadline_s}
