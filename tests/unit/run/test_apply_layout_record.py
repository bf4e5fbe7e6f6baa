"""run.apply: what a run from the master leaves on the nodes, and where highstate holds the cluster then."""

from dataclasses import replace

import pytest
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.diagnosis.failback_wait import judge_failback
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.apply import apply
from pve_corosync.run.planning import plan_request

from tests.support.builders.clusters import as_cluster
from tests.support.simulator.simulated_cluster import SimulatedCluster, cluster, pillar, run

PUBLIC_FIRST = {0: "public", 1: "vrack"}


def held(backend):
    return locate(as_cluster(backend.gather()[0]), backend.request.config.layouts).enforced


def active(backend):
    return locate(as_cluster(backend.sim.observed()), backend.request.config.layouts).active


def again(backend, layout=None, **how):
    """The next run on the same cluster."""
    after = SimulatedCluster(
        build_request(load_config(pillar(tuple(backend.sim.daemons))), layout, **how), backend.sim
    )
    after.reached = backend.reached
    return after


def test_a_failover_is_noted_on_every_node_and_ends_with_the_return():
    backend = cluster()
    report = run(backend)
    record = backend.reached["pve1"]
    assert record == backend.reached["pve2"] and held(backend) == "degraded"
    assert (record["layout"], record["wanted"], record["version"]) == (
        "degraded",
        "nominal",
        report["to_version"],
    )
    assert (record["by"], record["run"]) == ("root", backend.jid)
    backend.sim.dead.clear()
    back = again(backend)
    assert run(back)["result"] == "reached" and held(back) == "nominal"
    assert back.reached["pve1"]["version"] > record["version"], "an older note elsewhere does not count"


@pytest.mark.parametrize("has_later_phases", [True, False])
def test_an_automatic_failback_waits_for_a_failover_only_while_its_phases_go_on(has_later_phases):
    """No node is locked between two phases, so only the record tells a highstate that the run goes on."""
    config = load_config(pillar() | {"failback": "auto"})
    backend = cluster()
    backend.request = build_request(config, "degraded")
    assert run(backend, has_later_phases=has_later_phases)["result"] == "reached"
    backend.sim.dead.clear()
    observed = backend.gather()[0]
    record = locate(observed, config.layouts).record
    wait = judge_failback(config, record, view_networks(build_request(config).view(observed)), record.time)
    assert (wait.reason == "run") == has_later_phases


def test_a_watch_that_has_counted_fewer_relapses_than_the_nodes_does_not_shorten_the_next_wait():
    backend = cluster()
    run(backend)
    for record in backend.reached.values():
        record |= {"relapses": 3, "halfway": True}
    after = again(backend, "degraded")
    after.request = replace(after.request, relapses=1)
    run(after)
    record = after.reached["pve1"]
    assert not record.get("halfway") and record["relapses"] == 3


def test_a_fault_that_ends_during_the_failover_is_still_recorded_as_its_cause():
    """Otherwise the failover would pass for a drill or for maintenance."""
    backend = cluster("avoid-vrack-via-public")
    carry_out = backend.carry_out

    def repair_and_fail(name, step, *more):
        if step["number"] == 1:
            return carry_out(name, step, *more)
        backend.sim.dead.clear()
        return carry_out(name, step, *more) | {"ok": False, "error": "disk full"}

    backend.carry_out = repair_and_fail
    run(backend)
    assert backend.reached["pve1"]["causes"] == {"vrack": "down"}


def test_a_pillar_that_names_the_failover_layout_for_a_time_is_noted():
    """There is nothing to do, and yet the return is a change of the pillar only if this was heard."""
    backend = cluster()
    run(backend)
    named = again(backend)
    named.request = build_request(load_config(named.request.config.raw_pillar | {"layout": "degraded"}))
    assert run(named)["result"] == "already" and named.reached["pve1"]["wanted"] == "degraded"
    assert named.reached["pve1"]["run"] == backend.jid, "it is there since that run"
    assert held(again(named)) == "nominal"


def test_a_node_that_was_away_does_not_bring_the_failover_back():
    backend = cluster(nodes=("pve1", "pve2", "pve3"))
    run(backend)
    backend.sim.dead.clear()
    older = dict(backend.reached["pve3"])
    back = again(backend)
    run(back)
    back.reached["pve3"] = older
    assert held(back) == "nominal"


def test_a_skipped_node_gets_no_record_and_the_layout_is_still_pinned():
    backend = cluster(nodes=("pve1", "pve2", "pve3"), silent=["pve3"], skip=["pve3"])
    assert run(backend)["result"] == "reached"
    assert sorted(backend.reached) == ["pve1", "pve2"] and held(backend) == "degraded"


def test_a_failover_that_stops_half_way_is_resumed():
    """Highstate has the same direction as the command that corosync.status names."""
    backend = cluster()
    backend.fails["pve2", 2] = "disk full"
    assert run(backend)["result"] == "failed" and held(backend) == "degraded"


def test_a_run_that_finds_its_layout_active_ends_the_note_of_a_stop_half_way():
    backend = cluster()
    run(backend)
    for record in backend.reached.values():
        record["halfway"] = True
    after = again(backend, "degraded")
    assert run(after)["result"] == "already"
    assert not any(record.get("halfway") for record in after.reached.values())


def test_files_that_no_daemon_has_started_with_leave_no_note():
    backend = cluster(strategy="restart")
    carry_out = backend.carry_out

    def fail_restart(name, step, writer, phase):
        if phase == "restart":
            backend.fails[name, step["number"]] = "Job failed"
        return carry_out(name, step, writer, phase)

    backend.carry_out = fail_restart
    assert run(backend)["result"] == "failed" and backend.reached == {}


def test_a_run_that_changed_nothing_leaves_no_note():
    backend = cluster()
    backend.fails = {("pve1", 1): "disk full", ("pve2", 1): "disk full"}
    assert run(backend)["result"] == "failed" and backend.reached == {}
    backend = cluster()
    backend.stage_says["pve2"] = "parse error"
    run(backend)
    assert backend.reached == {}


def test_a_run_that_was_undone_leaves_the_cluster_as_it_was_noted_before():
    """Back on the failover layout it is there since the failover, by whoever failed over."""
    undone = 0
    for number in range(1, 6):
        backend = cluster("nominal", dead=(), links=PUBLIC_FIRST)
        first = pinned_layout.build_record(backend.request.config, "degraded", 5, "somebody", "r0", None) | {
            "since": 7.0,
            "time": 7.0,
        }
        backend.reached, backend.cuts = dict.fromkeys(("pve1", "pve2"), first), {number: "vrack"}
        report = apply(backend.request, backend, by="root")
        if "back" in report and active(backend) == ["degraded"]:
            undone += 1
            assert held(backend) == "degraded"
            record = backend.reached["pve1"]
            assert (record["since"], record["by"], record["run"]) == (7.0, "somebody", "r0")
    assert undone


def test_a_failover_that_was_undone_leaves_no_record():
    """The public network dies in the last step, when it has the only link."""
    given = pillar()
    del given["layouts"]["degraded"]["links"][1]
    backend = SimulatedCluster(build_request(load_config(given), "degraded"), cluster(dead=()).sim)
    backend.cuts = {len(plan_request(backend.request, backend.gather()[0]).steps): "public"}
    assert run(backend)["back"]["result"] == "reached"
    assert active(backend) == ["nominal"] and held(backend) == "nominal"


@pytest.mark.parametrize("layout, calls", [("degraded", 1), ("nominal", 0)])
def test_a_layout_that_is_active_already_is_noted_if_highstate_would_leave_it(layout, calls):
    """A failover that an earlier release did, or one whose layouts differ in the primary network alone."""
    backend = cluster(layout, dead=(), links=PUBLIC_FIRST if layout == "degraded" else None)
    report = run(backend)
    assert (report["result"], report["retcode"]) == ("already", 0)
    assert [call[0] for call in backend.calls] == ["corosync.finish"] * calls
    assert held(backend) == layout
    assert run(again(backend, layout))["result"] == "already"
    assert len(backend.calls) == calls, "once"
