"""run.apply: what a run from the master leaves on the nodes, and where highstate holds the cluster then."""

import pytest
from pve_corosync.diagnosis import pinned_layout
from pve_corosync.pillar import schema
from pve_corosync.run.apply import apply
from pve_corosync.run.request import Request

from tests.support.clusters import as_cluster
from tests.support.simulated_cluster import SimulatedCluster, cluster, pillar, run

PUBLIC_FIRST = {0: "public", 1: "vrack"}


def held(ports):
    return pinned_layout.held(ports.request.loaded, as_cluster(ports.gather()[0]))


def active(ports):
    return as_cluster(ports.sim.observed()).in_force(ports.request.layouts())


def again(ports, layout=None, **how):
    """The next run on the same cluster."""
    after = SimulatedCluster(Request(pillar(tuple(ports.sim.daemons)), layout, **how), ports.sim)
    after.reached = ports.reached
    return after


def test_a_failover_is_noted_on_every_node_and_ends_with_the_return():
    ports = cluster()
    report = run(ports)
    told = ports.reached["pve1"]
    assert told == ports.reached["pve2"] and held(ports) == "degraded"
    assert (told["layout"], told["wanted"], told["version"]) == ("degraded", "nominal", report["to_version"])
    assert (told["by"], told["run"]) == ("root", ports.jid)
    ports.sim.dead.clear()
    back = again(ports)
    assert run(back)["result"] == "reached" and held(back) == "nominal"
    assert back.reached["pve1"]["version"] > told["version"], "an older note elsewhere does not count"


def test_a_pillar_that_names_the_failover_layout_for_a_time_is_noted():
    """There is nothing to do, and yet the return is a change of the pillar only if this was heard."""
    ports = cluster()
    run(ports)
    named = again(ports)
    named.request.loaded["layout"] = "degraded"
    named.request.layout = schema.resolve(named.request.loaded, "degraded")
    assert run(named)["result"] == "already" and named.reached["pve1"]["wanted"] == "degraded"
    assert named.reached["pve1"]["run"] == ports.jid, "it is there since that run"
    assert held(again(named)) == "nominal"


def test_a_node_that_was_away_does_not_bring_the_failover_back():
    ports = cluster(nodes=("pve1", "pve2", "pve3"))
    run(ports)
    ports.sim.dead.clear()
    older = dict(ports.reached["pve3"])
    back = again(ports)
    run(back)
    back.reached["pve3"] = older
    assert held(back) == "nominal"


def test_a_skipped_node_gets_no_note_and_the_cluster_stays_all_the_same():
    ports = cluster(nodes=("pve1", "pve2", "pve3"), silent=["pve3"], skip=["pve3"])
    assert run(ports)["result"] == "reached"
    assert sorted(ports.reached) == ["pve1", "pve2"] and held(ports) == "degraded"


def test_a_failover_that_stops_half_way_is_gone_on_with():
    """Highstate has the same direction as the command that corosync.status names."""
    ports = cluster()
    ports.fails["pve2", 2] = "disk full"
    assert run(ports)["result"] == "failed" and held(ports) == "degraded"


def test_a_run_that_changed_nothing_leaves_no_note():
    ports = cluster()
    ports.fails = {("pve1", 1): "disk full", ("pve2", 1): "disk full"}
    assert run(ports)["result"] == "failed" and ports.reached == {}
    ports = cluster()
    ports.stage_says["pve2"] = "parse error"
    run(ports)
    assert ports.reached == {}


def test_a_run_that_was_undone_leaves_the_cluster_as_it_was_noted_before():
    """Back on the failover layout it is there since the failover, by whoever failed over."""
    undone = 0
    for number in range(1, 6):
        ports = cluster("nominal", dead=(), links=PUBLIC_FIRST)
        first = pinned_layout.note(ports.request.loaded, "degraded", 5, "somebody", "r0", None) | {
            "since": 7.0,
            "time": 7.0,
        }
        ports.reached, ports.cuts = dict.fromkeys(("pve1", "pve2"), first), {number: "vrack"}
        report = apply(ports.request, ports, by="root")
        if "back" in report and active(ports) == ["degraded"]:
            undone += 1
            assert held(ports) == "degraded"
            told = ports.reached["pve1"]
            assert (told["since"], told["by"], told["run"]) == (7.0, "somebody", "r0")
    assert undone


def test_a_failover_that_was_undone_leaves_none():
    """The public network dies in the last step, when it has the only link."""
    given = pillar()
    del given["layouts"]["degraded"]["links"][1]
    ports = SimulatedCluster(Request(given, "degraded"), cluster(dead=()).sim)
    ports.cuts = {len(ports.request.plan(ports.gather()[0]).steps): "public"}
    assert run(ports)["back"]["result"] == "reached"
    assert active(ports) == ["nominal"] and held(ports) == "nominal"


@pytest.mark.parametrize("layout, calls", [("degraded", 1), ("nominal", 0)])
def test_a_layout_that_is_active_already_is_noted_if_highstate_would_leave_it(layout, calls):
    """A failover that an earlier release did, or one whose layouts differ in the primary network alone."""
    ports = cluster(layout, dead=(), links=PUBLIC_FIRST if layout == "degraded" else None)
    report = run(ports)
    assert (report["result"], report["retcode"]) == ("already", 0)
    assert [call[0] for call in ports.calls] == ["corosync.finish"] * calls
    assert held(ports) == layout
    assert run(again(ports, layout))["result"] == "already"
    assert len(ports.calls) == calls, "once"
