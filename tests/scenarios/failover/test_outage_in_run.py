"""A network that fails during a run: the outage is ended first, and a fault in the nodes ends no wait."""

import itertools

import pytest
from pve_corosync.plan.phases import PHASES

from tests.support.simulator.failback_site import (
    FAILBACK,
    FAILOVER,
    fail_over_and_repair,
    is_stable,
    list_codes,
    list_links,
    open_site,
    run,
)
from tests.support.simulator.orchestration_states import load_states, run_states
from tests.support.simulator.relapse import FAULTS
from tests.support.simulator.second_fault import Fault, assert_served, list_name_networks, open_outage
from tests.support.simulator.simulated_cluster import ARMED

pytestmark = pytest.mark.slow

#: seconds from the fault until writes pass again, or the run has ended.
LIMIT_S = 25
#: after the block of a link, Corosync needs so long for a new membership, whatever the run does.
MEMBERSHIP_S = 8
NAMES, PUBLISH, RENEWAL = "pve_node.names", "pve_node.publish_address", "pve_certs.update"
LONG_JOBS = [PUBLISH, RENEWAL, "pvesr.run_all", "corosync.exit_facts"]


def break_carrier(kind):
    """Return a fault of the network that Corosync sends on."""

    def strike(world):
        working = [name for name in list_links(world) if name not in world.sim.dead]
        FAULTS[kind](world.sim, working[0] if working else "public")

    return strike


@pytest.mark.parametrize(
    "kind", ["cut", *(pytest.param(kind, marks=pytest.mark.nightly) for kind in ("all cables", "black hole"))]
)
def test_a_fault_after_any_call_of_a_failover_is_ended_or_named_at_once(kind):
    for number in itertools.count():
        with open_outage() as world:
            fault = Fault(world, number, break_carrier(kind))
            report = run(world, FAILOVER)
            if not fault.has_struck:
                break
            limit_s = LIMIT_S + (MEMBERSHIP_S if world.nodes.blocks else 0)
            assert fault.stalled_s <= limit_s, (number, world.called[fault.calls_before :])
            if report["retcode"] or not is_stable(world):  # the fault came with the run's last look, or after
                assert number == 0 or "corosync.exit_facts" in world.called[: fault.calls_before + 1], number
                assert world.follow(world.ask_status()["command"])["retcode"] == 0
            assert_served(world)
    assert number > 20


@pytest.mark.nightly
@pytest.mark.parametrize("kind", ["cut", "all cables"])
def test_a_fault_after_any_call_of_a_failback_leaves_no_long_outage(kind):
    for number in itertools.count():
        with open_site() as world:
            fail_over_and_repair(world, "private")
            fault = Fault(world, number, lambda world: FAULTS[kind](world.sim, "private"))
            report = run(world, FAILBACK)
            if not fault.has_struck:
                break
            assert fault.stalled_s <= LIMIT_S, (number, world.called[fault.calls_before :])
            if report["retcode"]:
                assert is_stable(world) and list_name_networks(world) == {"public"}, number
    assert number > 20


@pytest.mark.parametrize("job", LONG_JOBS)
def test_a_run_that_chose_its_layout_ends_the_outage_first_and_is_one_successful_run(job):
    with open_outage(certificates="renew") as world:
        fault = Fault(world, job, break_carrier("cut"))
        report = run(world, FAILOVER)
        assert (report["result"], report["retcode"]) == ("reached", 0)
        assert [row["phase"] for row in report["phases"]] == [*PHASES.values()]
        assert_served(world)
        later = world.called[fault.calls_before :]
        assert later.index("corosync.step") < later.index(NAMES)
        assert "saltutil.running" not in later[later.index(NAMES) :]
        assert later.count(PUBLISH) == later.count(RENEWAL) == 1
        assert world.run("corosync.journal")["runs"][0]["result"] == "reached"
        assert "Note" not in " ".join(world.ask_status()["also"])
        assert world.run("corosync.report")["retcode"] == 0


@pytest.mark.parametrize("job", LONG_JOBS)
@pytest.mark.parametrize("kind", ["cut", "all cables"])
def test_a_run_to_a_named_layout_stops_and_names_the_failover(job, kind):
    with open_outage(certificates="renew") as world:
        fault = Fault(world, job, break_carrier(kind))
        report = run(world, f"{FAILOVER} avoid-private-via-public")
        assert (report["result"], report["retcode"]) == ("failed", 1) and "run-outage" in list_codes(report)
        (finding,) = (item for item in report["findings"] if item["code"] == "run-outage")
        assert finding["data"]["networks"] == ["public"]
        assert fault.stalled_s <= 12
        assert world.follow(report["verdict"]["command"])["retcode"] == 0
        assert_served(world)


@pytest.mark.parametrize("job", [PUBLISH, RENEWAL])
def test_the_names_move_only_after_the_abandoned_job_has_ended(job):
    with open_outage(certificates="renew") as world:
        Fault(world, job, break_carrier("cut"))
        command = run(world, f"{FAILOVER} avoid-private-via-public")["verdict"]["command"]
        assert world.nodes.abandoned_jobs
        move_names, overlaps = world.nodes.pve_node_names, []
        world.nodes.pve_node_names = lambda *args, **call: (
            overlaps.extend(world.nodes.abandoned_jobs) or move_names(*args, **call)
        )
        assert world.follow(command)["retcode"] == 0 and not overlaps


@pytest.mark.parametrize("job", [PUBLISH, RENEWAL, "corosync.exit_facts"])
def test_an_orchestration_chooses_again_within_the_state_that_met_the_outage(job):
    with open_outage(certificates="renew") as world:
        Fault(world, job, break_carrier("cut"))
        assert all(row["result"] for row in run_states(load_states(world, {})))
        assert_served(world)


def test_an_orchestration_to_a_named_layout_calls_no_node_after_the_outage():
    with open_outage(certificates="renew") as world:
        fault = Fault(world, RENEWAL, break_carrier("cut"))
        rows = run_states(load_states(world, {"layout": "avoid-private-via-public"}))
        assert [row["result"] for row in rows] == [True, True, False, False, False, False]
        assert FAILOVER in rows[2]["comment"] and fault.stalled_s <= 15
        assert not {"corosync.refresh_services", "pvesr.run_all"} & {*world.called}


@pytest.mark.parametrize(
    ("function", "job"),
    [("move_primary", PUBLISH), ("update_certs", RENEWAL), ("replicate", "pvesr.run_all")],
)
def test_a_single_phase_stops_and_names_the_failover(function, job):
    with open_outage(certificates="renew") as world:
        layout = "avoid-private-via-public"
        assert world.run("corosync.apply", layout)["retcode"] == 0
        if function != "move_primary":
            assert world.run("corosync.move_primary", layout)["retcode"] == 0
        fault = Fault(world, job, break_carrier("cut"))
        report = world.run(f"corosync.{function}", layout)
        assert (report["result"], report["retcode"]) == ("failed", 1) and fault.stalled_s <= 12
        assert world.follow(report["verdict"]["command"])["retcode"] == 0
        assert_served(world)


@pytest.mark.parametrize("command", ["apply", "failover"])
@pytest.mark.parametrize("job", ["ha_manager.disarm", "ha_manager.wait_released"])
def test_an_outage_ends_the_wait_for_ha_and_the_failover_arms_it_again(command, job):
    with open_site() as world:
        facts = ARMED | {"disarm_supported": True, "lrm": "active", "crm": "active"}
        world.nodes.ha = dict.fromkeys(world.running, facts)
        fault = Fault(world, job, break_carrier("cut"))
        report = run(world, f"salt-run corosync.{command} degraded strategy=restart")
        assert (report["result"], report["retcode"]) == ("failed", 1) and fault.stalled_s <= 12
        assert {"run-outage", "ha-left-released"} <= {*list_codes(report)} and not world.steps
        assert world.follow(report["verdict"]["command"])["retcode"] == 0
        assert is_stable(world) and world.nodes.ha_done[-1][0] == "arm" and not world.nodes.undo


def test_the_outage_that_a_restart_is_to_end_does_not_end_its_wait_for_ha():
    with open_site() as world:
        world.sim.dead.add("private")
        world.settle()
        slow_answer = Fault(world, "ha_manager.facts", lambda world: world.nodes.sleep(5))
        report = run(world, "salt-run corosync.apply degraded strategy=restart")
        assert slow_answer.has_struck and report["retcode"] == 0 and is_stable(world)


def test_a_restart_that_ha_refuses_names_a_status_that_works():
    with open_site() as world:
        world.nodes.ha = dict.fromkeys(world.running, ARMED)
        world.sim.dead = {("private", "pve3", peer) for peer in ("pve1", "pve2")}
        world.settle()
        report = run(world, "salt-run corosync.apply degraded strategy=restart")
        (refusal,) = (item for item in report["findings"] if item["code"] == "ha-guard")
        assert refusal["remedy"].endswith("salt-run corosync.status")


def test_the_names_are_refused_in_an_outage_that_began_before():
    with open_outage() as world:
        report = world.run("corosync.move_primary", "avoid-private-via-public")
        assert report["result"] == "refused" and "links-not-ready" in list_codes(report)
        assert world.follow(report["verdict"]["command"])["retcode"] == 0


@pytest.mark.parametrize("job", LONG_JOBS)
def test_the_watch_is_free_for_the_second_fault_at_once(job):
    with open_outage(certificates="renew") as world:
        world.pillar["watch"] = {"failover": "auto"}
        fault = Fault(world, job, break_carrier("cut"))
        for _ in range(3):
            world.run("corosync.watch_look")
        assert fault.has_struck and fault.stalled_s <= LIMIT_S
        assert_served(world)


@pytest.mark.parametrize("strategy", ["live", "restart"])
@pytest.mark.parametrize(("loss", "carriers"), [(0, {"public"}), (6, set())])
def test_no_step_is_given_up_for_a_loss_that_the_plan_knew_of(strategy, loss, carriers):
    with open_site() as world:
        world.sim.dead.add("private")
        world.sim.lose("public", loss)
        world.settle()
        run(world, f"salt-run corosync.apply degraded strategy={strategy} force=network-unstable")
        assert "publish" in [step["act"] for step in world.steps]
        addresses = {address for step in world.steps for address in step.get("carrier", {}).values()}
        assert {world.sim.nets[address] for address in addresses} == carriers


NODE_FAULTS = {
    "slow disks": lambda world: world.sim.slow_down(*world.running),
    "a Corosync that pauses": lambda world: world.sim.keep_pausing("pve2", world.nodes.elapsed),
    "a node dies": lambda world: world.power_off("pve2"),
    "a Corosync is stopped": lambda world: world.nodes.service_stop("pve2", "corosync"),
    "a pve-cluster is away": lambda world: setattr(world.sim.daemons["pve2"], "mounted", False),
}


@pytest.mark.parametrize("job", [PUBLISH, RENEWAL])
@pytest.mark.parametrize("name", NODE_FAULTS)
def test_a_fault_in_the_nodes_ends_no_wait_and_changes_no_link(name, job):
    with open_outage(certificates="renew") as world:
        fault = Fault(world, job, NODE_FAULTS[name])
        report = run(world, FAILOVER)
        assert fault.has_struck and "run-outage" not in list_codes(report)
        assert "corosync.step" not in world.called[fault.calls_before :]


def test_a_sound_run_makes_few_test_writes():
    with open_outage() as world:
        await_job = world.nodes.await_job

        def publish_slowly(names, function, kwarg, on_wait):
            for _ in range(18) if function == PUBLISH else ():
                world.nodes.sleep(1)
                on_wait()
            await_job(names, function, kwarg, on_wait)

        world.nodes.await_job = publish_slowly
        assert run(world, FAILOVER)["retcode"] == 0
        writers = [nodes for function, nodes, _ in world.calls if function == "pmxcfs.wait_writable"]
        assert 6 <= len(writers) <= 12 and all(len(nodes) == 1 for nodes in writers)
        assert "saltutil.running" not in world.called
