"""run.apply: whole runs against the model of a cluster; time, answers and faults are the test's."""

import json
from dataclasses import replace

import pytest
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.run.planning import select_active_layout
from pve_corosync.run.request_commands import format_command
from pve_corosync.run.run import Displaced

from tests.support.builders.clusters import as_cluster, as_observed
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import (
    NODES,
    SETTINGS,
    SimulatedCluster,
    cluster,
    pillar,
    run,
    step_calls,
)


def test_failover_reaches_and_returns():
    backend = cluster()
    report = run(backend)
    assert (report["result"], report["retcode"]) == ("reached", 0), report
    assert [item["code"] for item in report["findings"]] == ["link-dead"]
    assert locate(as_cluster(backend.sim.observed()), backend.request.config.layouts).active == ["degraded"]
    assert not backend.locks
    assert report["seconds"]["quorate"] < report["seconds"]["total"]
    assert "takes_over" not in backend.calls[0][2]
    versions = {daemon.version for daemon in backend.sim.daemons.values()}
    assert versions == {report["to_version"]}

    back = SimulatedCluster(build_request(load_config(pillar()), None), backend.sim)
    backend.sim.dead.clear()
    assert run(back)["result"] == "reached"
    assert locate(as_cluster(backend.sim.observed()), back.request.config.layouts).active == ["nominal"]
    assert not backend.sim.lost


def test_what_is_lost_is_told_before_and_after():
    """A run that begins right after the cut still finds quorum on every node."""
    backend = cluster()
    run(backend)
    assert format_message("quorum-gone", step=1) in " ".join(backend.said)

    backend = cluster()
    gather = backend.gather

    def unnoticed():
        observed, findings = as_observed(gather()[0]), []
        for facts in observed["nodes"].values():
            facts["quorum"] |= {"quorate": True, "members": [3, 7], "total": 2}
            facts["pmxcfs"] |= {"writable": True}
        return as_cluster(observed), findings

    backend.gather, backend.loses = unnoticed, {("pve1", 1): 0.8}
    report = run(backend)
    assert format_message("quorum-may-go", step=1) in " ".join(backend.said)
    assert format_message("reached/without", nodes=["pve1"], seconds=0.8) in report["summary"]
    assert report["without_quorum"] == {"pve1": 0.8}

    backend = cluster(dead=())
    assert format_message("loss/none") in " ".join(backend.said if run(backend) else ())


@pytest.mark.parametrize("port", [5405, 5407, 5412, 6000])
def test_any_port_of_the_new_link_brings_the_quorum_back(port):
    """The first step adds a link of its own, and must keep off that port."""
    data = pillar()
    data["layouts"]["degraded"]["links"][0]["port"] = port
    backend = SimulatedCluster(
        build_request(load_config(data), "degraded"), simulation.Sim({0: "vrack"}, NODES, dead=["vrack"])
    )
    assert run(backend)["result"] == "reached"
    assert {daemon.ports[0] for daemon in backend.sim.daemons.values()} == {port}


def test_a_refused_plan_calls_no_node():
    backend = cluster(silent=["pve2"])
    report = run(backend)
    assert (report["result"], report["retcode"]) == ("refused", 1)
    assert "node-silent" in [item["code"] for item in report["findings"]]
    assert report["matrix"]["pve2"] is None
    assert backend.calls == []


def test_a_refused_file_writes_nothing_and_gives_the_locks_back():
    backend = cluster()
    backend.stage_says["pve2"] = "parse error"
    report = run(backend)
    assert report["result"] == "failed" and report["findings"][0]["code"] == "stage-failed"
    assert step_calls(backend) == []
    functions = [call[0] for call in backend.calls if call[0] != "corosync.ping"]
    assert functions == ["corosync.stage", "corosync.finish"]
    assert not backend.locks
    assert locate(as_cluster(backend.sim.observed()), backend.request.config.layouts).active == ["nominal"]


@pytest.mark.parametrize("number, dead", [(1, ["vrack"]), (2, ["vrack"]), (3, ["vrack"]), (1, [])])
def test_a_failing_step_stops_and_tells(number, dead):
    backend = cluster(dead=dead)
    backend.fails["pve2", number] = "disk full"
    report = run(backend)
    assert (report["result"], report["retcode"]) == ("failed", 1)
    case = "stopped-in-step/quorum" if dead else "stopped-in-step"  # all daemons took the step
    assert report["summary"] == format_message(case, number=number, count=5 if dead else 4)
    assert report.get("left") == (6 - number if dead else None)
    assert report["findings"][0]["code"] == "step-failed"
    assert "no-quorum" not in [item["code"] for item in report["findings"]], "that was before the run"
    assert "pve2: disk full" in report["findings"][0]["text"]
    assert {call[2]["step"]["number"] for call in step_calls(backend)} == set(range(1, number + 1))
    assert report["next"][0] == "go on:   salt-run corosync.apply degraded"
    assert report["state"] and report["matrix"]
    assert not backend.locks

    assert len([call for call in backend.calls if call[0] == "corosync.stage"]) == 1, "it is not tried again"

    again = SimulatedCluster(build_request(load_config(pillar()), "degraded"), backend.sim)
    assert run(again)["result"] == "reached"


def test_a_lost_answer_is_fetched_without_doing_the_step_twice():
    backend = cluster()
    backend.lost_answers.add(("pve1", 1, ""))
    report = run(backend)
    assert report["result"] == "reached", report
    asked = [call for call in backend.calls if call[0] == "corosync.outcome"]
    assert [(call[1], call[2]["number"]) for call in asked] == [(["pve1"], 1)]
    assert len([call for call in step_calls(backend) if call[2]["step"]["number"] == 1]) == 1


def test_a_lost_call_is_made_again():
    backend = cluster()
    backend.lost_calls.add(("pve2", 1, ""))
    report = run(backend)
    assert report["result"] == "reached", report
    assert [call[1] for call in step_calls(backend)][:2] == [["pve1", "pve2"], ["pve2"]]
    assert report["done"][0]["seconds"] < 5, "it is noticed at once"


def test_a_node_that_stays_away_ends_the_run_in_bounded_time():
    backend = cluster()
    take = backend.carry_out
    backend.carry_out = lambda name, step, writer, phase: (
        backend.deaf.add("pve2"),
        take(name, step, writer, phase),
    )[1]
    report = run(backend)
    assert report["result"] == "failed"
    assert [item["code"] for item in report["findings"][:1]] == ["step-unanswered"]
    longest = 20 + SETTINGS["step_margin"] + SETTINGS["outcome_patience"]
    assert report["seconds"]["total"] <= longest + 2 * SETTINGS["gather_timeout"] + 2


def test_finish_and_the_journal_survive_an_interruption():
    backend = cluster()

    def interrupted(*_):
        raise KeyboardInterrupt

    backend.carry_out = interrupted
    with pytest.raises(KeyboardInterrupt):
        run(backend)
    assert backend.calls[-1][0] == "corosync.finish" and not backend.locks
    assert (backend.notes[-1]["event"], backend.notes[-1]["result"]) == ("ended", "interrupted")


def test_a_run_that_is_displaced_before_its_first_facts_gives_no_verdict():
    backend = cluster()
    backend.breaks["gather"] = Displaced()
    report = run(backend)
    assert report["result"] == "failed" and "verdict" not in report


def test_a_node_without_etc_pve_is_not_asked_to_write_the_cluster_file():
    """Right after quorum has returned, no node has been seen writable yet."""
    backend = cluster(nodes=("pve1", "pve2", "pve3"))
    backend.sim.harm("pve1", "/etc/pve is not mounted")
    run(backend)
    calls = [call[2] for call in step_calls(backend)]
    assert {call["writer"] for call in calls if call["step"]["act"] != "local"} == {"pve2"}


def test_no_step_follows_a_failed_one_although_etc_pve_has_come_back():
    backend = cluster()
    carry_out = backend.carry_out
    for name in NODES:
        backend.sim.harm(name, "/etc/pve hangs")

    def free_and_fail(name, step, *more):
        backend.sim.daemons[name].hung = False
        return carry_out(name, step, *more) | {"ok": False, "error": "disk full"}

    backend.carry_out = free_and_fail
    assert run(backend)["result"] == "failed" and len(step_calls(backend)) == 1


def test_a_false_checklist_is_a_failure_though_all_steps_are_done():
    backend = cluster("degraded", dead=())
    real = backend.gather

    def gather():
        observed, findings = as_observed(real()[0]), []
        if step_calls(backend):
            observed["nodes"]["pve2"]["pmxcfs"]["writable"] = False
        return as_cluster(observed), findings

    backend.gather = gather
    report = run(backend)
    assert (report["result"], report["retcode"]) == ("failed", 1)
    assert report["findings"][0]["code"] == "layout-not-reached"
    assert report["findings"][0]["data"]["items"] == ["cluster file system"]
    assert SETTINGS["verify_timeout"] <= report["seconds"]["total"] < SETTINGS["verify_timeout"] + 10


def test_an_arbiter_that_votes_some_seconds_after_the_last_step_is_not_reported_as_mute():
    backend = cluster()
    backend.sim.add_qdevice("mute")
    (arbiter,) = backend.sim.arbiters.values()
    gather = backend.gather

    def gather_with_late_vote():
        arbiter.is_up = backend.elapsed() >= 8
        return gather()

    backend.gather = gather_with_late_vote
    report = run(backend)
    assert report["result"] == "reached"
    assert "qdevice-mute" not in [item["code"] for item in report["findings"]]
    assert report["seconds"]["total"] < 12, "no other finding is waited for"


def test_a_run_that_has_no_step_against_an_outage_says_so_within_seconds():
    backend = cluster("nominal")
    report = run(backend)
    assert report["retcode"] and not step_calls(backend)
    assert report["seconds"]["total"] < SETTINGS["verify_timeout"]


def test_a_loss_of_quorum_for_some_seconds_after_the_last_step_does_not_fail_the_run():
    backend = cluster()
    gather = backend.gather

    def gather_during_a_flap():
        is_flapping = bool(step_calls(backend)) and backend.elapsed() < 8
        backend.sim.dead = {"vrack", "public"} if is_flapping else {"vrack"}
        return gather()

    backend.gather = gather_during_a_flap
    report = run(backend)
    assert report["result"] == "reached" and report["seconds"]["total"] >= 8


def test_a_skipped_node_is_not_staged_and_asked_at_the_end_only():
    nodes = ("pve1", "pve2", "pve3")
    backend = cluster(
        nodes=nodes,
        dead=(
            ("vrack", "pve1", "pve3"),
            ("vrack", "pve2", "pve3"),
            ("public", "pve1", "pve3"),
            ("public", "pve2", "pve3"),
        ),
        silent=["pve3"],
        skip=["pve3"],
    )
    report = run(backend)
    assert report["result"] == "reached", report
    assert [call[0] for call in backend.calls if "pve3" in call[1]] == ["corosync.facts"]
    assert report["done"][0]["nodes"].keys() == {"pve1", "pve2"}


def test_a_restart_writes_all_files_before_any_daemon_restarts():
    backend = cluster("degraded", dead=(), strategy="restart")
    report = run(backend)
    assert report["path"] == "restart"
    phases = [
        (call[2]["phase"], call[1]) for call in step_calls(backend) if call[2]["step"]["act"] == "restart"
    ]
    assert phases[0] == ("files", ["pve1", "pve2"])
    assert {phase for phase, _ in phases[1:]} == {"restart"}


# ---- dead runs
# -----------------------------------------------------------------------------------------------------


def test_the_lock_of_a_dead_run_is_taken_over():
    backend = cluster()
    backend.busy, backend.finished_runs = (
        {"pve2": "20261122-again"},
        frozenset(["20261122", "20261122-again"]),
    )
    report = run(backend)
    assert report["result"] == "reached", report
    assert backend.taken_over == [("pve2", ["20261122-again"])] and not backend.locks
    (row,) = [item for item in report["before"] if item["code"] == "run-dead"]
    assert row["severity"] == "info" and "20261122-again" in row["text"] and "pve2" in row["text"]


def test_the_plan_starts_from_what_a_dead_run_still_did():
    """Its last step ends after the first look; without a second one, the same version had two contents."""
    backend = cluster()
    backend.busy, backend.finished_runs = {"pve2": "20261122"}, frozenset(["20261122"])

    def late():
        text = simulation.conf({0: "vrack"}, NODES, 6).replace("secauth: on", "secauth: on\n  token: 5000")
        for daemon in backend.sim.daemons.values():
            daemon.local = text

    backend.in_flight["pve2"] = late
    first = backend.sim.observed()["nodes"]["pve2"]["runtime"]["version"]
    report = run(backend)
    assert report["result"] == "reached", report
    assert (first, report["from_version"]) == (5, 6)


def test_a_dead_run_whose_step_does_not_end_is_in_the_way():
    backend = cluster()
    backend.busy, backend.finished_runs = {"pve2": "20261122"}, frozenset(["20261122"])
    backend.stage_says["pve2"] = "this node is carrying out a step"
    report = run(backend)
    assert report["result"] == "refused"
    assert [i["code"] for i in report["findings"] if i["severity"] == "error"] == ["stage-failed"], report
    assert not [call for call in backend.calls if call[0] == "corosync.step"] and not backend.locks


def test_the_lock_of_a_run_that_is_not_known_here_is_respected():
    backend = cluster()
    backend.busy, backend.finished_runs = {"pve2": "salt-call-7"}, frozenset(["20261122"])
    report = run(backend)
    assert report["result"] == "refused"
    assert "run-busy" in [item["code"] for item in report["findings"]]
    assert {call[0] for call in backend.calls} == {"corosync.ping"}


def test_a_restart_again_restarts_also_where_all_is_as_wanted():
    backend = cluster("nominal", dead=(), strategy="restart")
    assert run(backend)["result"] == "already"
    backend = cluster("nominal", dead=(), strategy="restart")
    backend.request = replace(backend.request, restart_all=True)
    report = run(backend)
    assert report["result"] == "reached" and report["to_version"] == report["from_version"] + 1, report


def test_the_journal_tells_the_run_in_order():
    backend = cluster()
    run(backend)
    events = [row["event"] for row in backend.notes]
    assert events[:4] == ["begun", "planned", "staged", "step 1 begun"]
    assert events[-2:] == ["verified", "ended"]
    assert '"conf":' not in json.dumps([row.get("steps") for row in backend.notes])


def test_the_pillars_skip_is_added_and_shown_in_the_command():
    request = build_request(load_config(pillar(("pve1", "pve2", "pve3")) | {"skip": ["pve3"]}), "degraded")
    assert request.nodes == ["pve1", "pve2"]
    assert format_command(request, "apply") == "salt-run corosync.apply degraded skip=pve3"


def test_a_network_that_dies_unnoticed_is_planned_for_again():
    backend = cluster(dead=())
    backend.dies_in_step = "vrack"

    class Noticed(SimulatedCluster):
        """Once the first attempt is over, the nodes know that the network is dead."""

        def corosync_finish(self, name, txn, **more):
            self.dies_in_step = None
            return super().corosync_finish(name, txn, **more)

    backend.__class__ = Noticed
    report = run(backend)
    assert report["result"] == "reached", report["summary"]
    assert report["path"] == "degraded"
    assert "step-failed" in {item["code"] for item in report["first"]["findings"]}
    txns = [kwarg["txn"] for function, _nodes, kwarg in backend.calls if function == "corosync.stage"]
    assert len(txns) == 2 and txns[0] != txns[1]
    assert not backend.locks
    assert "planning again" in [note["event"] for note in backend.notes]


def test_quorum_that_was_lost_before_the_second_plan_is_told():
    backend = cluster(dead=())
    backend.dies_in_step, backend.loses = "vrack", {("pve1", 1): 1.3, ("pve2", 1): 1.3}

    class Flap(SimulatedCluster):
        """The network is back before the second plan is made."""

        def write_journal(self, event, **more):
            if event == "planning again":
                self.dies_in_step, self.sim.dead = None, set()
            super().write_journal(event, **more)

    backend.__class__ = Flap
    report = run(backend)
    assert report["result"] == "reached" and "first" in report
    assert report["without_quorum"] == {"pve1": 1.3, "pve2": 1.3}
    assert format_message("reached/without", nodes=["pve1", "pve2"], seconds=1.3) in report["summary"]
    assert "kept all the time" not in report["summary"]


def test_a_restart_keeps_the_layout_that_is_in_force():
    request = build_request(load_config(pillar()), strategy="restart")
    request = select_active_layout(request, Cluster(), ["degraded"])
    assert request.layout.name == "degraded"
    request = select_active_layout(request, Cluster(), ["degraded", "nominal"])
    assert request.layout.name == "nominal", "the pillar's layout breaks a tie"


def test_a_restart_where_no_layout_is_in_force_has_to_be_told_which():
    with pytest.raises(RunError, match="degraded, nominal") as caught:
        select_active_layout(build_request(load_config(pillar()), strategy="restart"), Cluster(), [])
    assert caught.value.findings[0]["code"] == "layout-not-in-force"
    assert "salt-run corosync.restart nominal" in caught.value.findings[0]["remedy"]
    live = build_request(load_config(pillar()))
    live = select_active_layout(live, Cluster(), [])  # who only looks goes by the pillar's
    assert live.layout.name == "nominal"
