"""run.apply where the world changes in the middle of a run: late nodes, dead networks, the way back."""

from dataclasses import replace

import pytest
from pve_corosync import render
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.step_outcome import CARRIER_FAILED, WRITES_STALLED
from pve_corosync.findings import errors
from pve_corosync.masterless import local_step, node_request
from pve_corosync.masterless.node_planning import plan_on_node
from pve_corosync.plan.rollback_target import find_rollback_target
from pve_corosync.run import rollback
from pve_corosync.run.apply import apply

from tests.support.builders.clusters import as_cluster, as_observed
from tests.support.simulator.simulated_cluster import ARMED, NODES, SETTINGS, cluster, pillar, run, step_calls
from tests.support.simulator.simulation import minion


def failed_over(**how):
    """The backend of a failback: the vRack is repaired."""
    return cluster("nominal", dead=(), links={0: "public", 1: "vrack"}, **how)


def homeward(cuts=(), back=True):
    """A return from degraded to nominal; ``cuts`` are steps in which the vRack dies."""
    backend = failed_over()
    backend.cuts = dict.fromkeys(cuts, "vrack")
    return backend, apply(backend.request, backend, back=back)


def in_force(backend):
    return locate(as_cluster(backend.sim.observed()), backend.request.config.layouts).active


def quorate(backend):
    return all(backend.sim.quorate(group) for group in backend.sim.partitions())


def test_a_return_whose_network_dies_goes_back_by_itself_and_fails():
    """At every step: it ends with quorum, at the layout that it came from, and says so."""
    steps = len(homeward()[1]["steps"])
    went_back = 0
    for number in range(1, steps + 1):
        backend, report = homeward([number])
        assert (report["result"], report["retcode"]) == ("failed", 1), (number, report["summary"])
        assert quorate(backend), (number, report)
        assert not backend.locks
        if "back" in report:
            went_back += 1
            assert in_force(backend) == ["degraded"] and report["back"]["layout"] == "degraded"
            assert "went-back" in [item["code"] for item in report["findings"]]
            assert "going back" in [row["event"] for row in backend.notes]
            assert all(row["quorate"] for row in report["state"])
    assert went_back, "there is a step in which the quorum is lost"


def test_after_a_rollback_the_verdict_names_the_network_that_is_still_down():
    report = homeward([2])[1]
    assert "back" in report and report["verdict"]["kind"] == "dead-link"


def test_a_run_that_only_removes_the_backup_link_is_rolled_back_if_that_costs_quorum():
    backend = failed_over()
    last = len(homeward()[1]["steps"])
    backend.fails = {(name, last): "disk full" for name in NODES}
    assert run(backend)["result"] == "failed"
    backend.guards.clear()  # they have run out
    backend.fails, backend.cuts = {}, {1: "vrack"}
    report = run(backend, jid="r2")
    assert len(report["steps"]) == 1 and report["back"]["result"] == "reached" and quorate(backend)


def test_a_write_guard_would_block_the_port_on_which_corosync_receives_on_the_new_network():
    backend = failed_over()
    backend.fails = {(name, 1): "disk full" for name in NODES}
    run(backend)
    assert backend.guards.keys() == {*NODES}
    for name, guard in backend.guards.items():
        address = backend.request.layout.networks["vrack"][name]
        listening = [[*socket] for socket in backend.sim.daemons[name].list_sockets() if address in socket]
        assert listening and all(socket in guard.record["sockets"] for socket in listening)


def test_a_run_leaves_the_cluster_where_it_is_if_it_is_told_so():
    lost = [n for n in range(1, 6) if "back" in homeward([n])[1]]
    backend, report = homeward(lost[-1:], back=False)
    assert "back" not in report and not quorate(backend)
    assert "go back: salt-run corosync.apply degraded" in report["next"]


def test_back_false_arms_no_rollback_timer_unless_the_run_is_to_be_confirmed():
    backend = homeward(back=False)[0]
    assert not any("back" in kwarg for _function, _nodes, kwarg in backend.calls)
    backend = failed_over()
    apply(backend.request, backend, back=False, confirm=120)
    assert [row and row["due"] for row in backend.ready.values()] == [120, 120]


def stall_first_trial(backend):
    """Let the writes hang in the first step that tests them; the facts show nothing of it afterwards."""
    carry_out, stalled = backend.carry_out, []

    def stall(name, step, *more):
        outcome = carry_out(name, step, *more)
        if step.get("trial") and not stalled:
            stalled.append(name)
            return outcome | {"ok": False, "error": "the test writes hang", "code": WRITES_STALLED}
        return outcome

    backend.carry_out = stall


@pytest.mark.parametrize("back", [True, False])
def test_writes_that_have_stalled_are_reason_enough_for_a_rollback_that_is_wanted(back):
    backend = failed_over()
    stall_first_trial(backend)
    report = apply(backend.request, backend, back=back, confirm=120)
    assert report["result"] == "failed" and ("back" in report) == back
    assert (in_force(backend) == ["degraded"]) == back


def test_the_rollback_of_stalled_writes_waits_for_no_second_check_of_the_nodes():
    """HA's watchdog runs while writes stall, and each check waits for daemons that do not answer."""
    backend = failed_over()
    stall_first_trial(backend)
    gather = backend.gather
    backend.gather = lambda: backend.sleep(10) or gather()
    backend.takes = dict.fromkeys(("corosync.ping", "pve_probe.links"), 3)
    run(backend)
    events = [note["event"] for note in backend.notes]
    ended, going = backend.notes[events.index("going back") - 1 :][:2]
    assert going["at"] - ended["at"] < 12


def test_a_node_that_dies_while_writes_stall_causes_no_rollback():
    """One node blames the writes and another the carrier; the third could not rejoin after a rollback."""
    backend = failed_over(nodes=THREE)
    carry_out = backend.carry_out
    codes = {"pve1": WRITES_STALLED, "pve2": CARRIER_FAILED}

    def die(name, step, *more):
        outcome = carry_out(name, step, *more)
        if step.get("trial"):
            backend.sim.harm("pve3", "it is off")
            return outcome | {"ok": False, "error": "the step hangs", "code": codes[name]}
        return outcome

    backend.carry_out = die
    report = run(backend)
    assert "back" not in report and "node-lost" in [item["code"] for item in report["findings"]]


def test_a_refused_run_rolls_nothing_back():
    backend = failed_over()
    backend.fails["pve2", 2] = "disk full"
    run(backend)
    backend.fails, backend.sim.dead = {}, {"vrack"}
    files = [daemon.local for daemon in backend.sim.daemons.values()]
    assert run(backend, jid="r2")["result"] == "refused"
    assert [daemon.local for daemon in backend.sim.daemons.values()] == files


def test_a_run_that_needs_a_rollback_and_has_no_target_ends_with_a_report():
    backend = cluster("nominal", dead=(), links={1: "public", 2: "third"})
    stall_first_trial(backend)
    report = run(backend)
    assert report["result"] == "failed" and "back" not in report and report["next"]


def test_the_guards_outlast_a_run_that_has_failed_half_way():
    backend = failed_over()
    backend.fails["pve2", 2] = "disk full"
    assert run(backend)["result"] == "failed"
    assert sorted(backend.guards) == ["pve1", "pve2"]


def test_a_way_back_that_is_refused_says_so():
    lost = [n for n in range(1, 6) if "back" in homeward([n])[1]]
    backend = failed_over()
    backend.cuts = {lost[0]: "vrack"}
    give_back = backend.corosync_finish

    def finish(name, txn, **more):
        backend.stage_says = {"pve1": "disk full"}
        return give_back(name, txn, **more)

    backend.corosync_finish = finish
    report = run(backend)
    assert report["result"] == "failed" and report["back"]["result"] == "failed"
    (item,) = [item for item in report["findings"] if item["code"] == "back-failed"]
    assert item["remedy"].endswith(" salt-run corosync.apply degraded")


THREE = ("pve1", "pve2", "pve3")
#: a network that one node of three loses, and one that one pair loses.
MIXED = {
    "node": {("vrack", "pve1", "pve3"), ("vrack", "pve2", "pve3")},
    "pair": {("vrack", "pve1", "pve3")},
}


@pytest.mark.parametrize("kind", ["all", *MIXED])
def test_a_planned_failover_goes_on_without_a_network_that_nothing_depends_on(kind):
    """The vRack dies when the public link carries already: the run plans again, without it."""
    for number in (1, 2, 3, 4):
        backend = cluster("degraded", dead=(), nodes=THREE if kind in MIXED else NODES)
        backend.cuts = {number: MIXED.get(kind, "vrack")}
        report = run(backend)
        assert report["result"] == "reached", (number, report["summary"], report["findings"])
        assert in_force(backend) == ["degraded"] and quorate(backend)


@pytest.mark.parametrize("kind", MIXED)
def test_a_return_whose_network_a_part_loses_ends_with_quorum_and_names_where_it_came_from(kind):
    for number in (1, 2, 3):
        backend = failed_over(nodes=THREE)
        backend.cuts = {number: MIXED[kind]}
        report = run(backend)
        assert report["result"] == "failed" and quorate(backend), (number, report["summary"])
        assert all(row["quorate"] for row in report["state"]), (number, report["summary"])
        home = in_force(backend) == ["degraded"] and "back" in report
        named = "go back: salt-run corosync.apply degraded" in report["next"]
        assert home or named, (number, report)


def test_a_second_plan_that_is_refused_does_not_hide_the_steps_of_the_first():
    """The vRack dies in step 1; then the port test finds a firewall on the other network."""
    backend = cluster("degraded", dead=())
    backend.cuts, note = {1: "vrack"}, backend.write_journal

    def noted(event, tag="run", **data):
        if event == "planning again":
            backend.shut = {("0 public", *pair) for pair in (NODES, NODES[::-1])}
        note(event, tag, **data)

    backend.write_journal = noted
    report = run(backend)
    assert (report["result"], report["summary"]) == ("failed", report["first"]["summary"])
    assert "port-filtered" in [item["code"] for item in report["findings"]] and report["next"]


@pytest.mark.parametrize(
    ("number", "dead", "back"),
    [
        pytest.param(1, {"vrack"}, False, id="a second plan would be refused"),
        pytest.param(1, {"vrack", "public"}, False, id="no step would end the split"),
        pytest.param(2, {"vrack", "public"}, True, id="the rollback is due"),
    ],
)
def test_a_failed_step_stays_in_the_findings_if_no_second_plan_can_help(number, dead, back):
    backend = failed_over(nodes=THREE)
    backend.cuts = {number: dead}
    report = run(backend, back=back)
    assert report["result"] == "failed" and "first" not in report
    assert "step-failed" in [item["code"] for item in report["findings"]]


def test_where_a_run_came_from_is_not_lost_in_a_second_attempt():
    backend = cluster("degraded", dead=())
    backend.dies_in_step = "vrack"  # every step fails, the first attempt and the second
    report = run(backend)
    assert report["result"] == "failed" and "first" in report
    assert "go back: salt-run corosync.apply nominal" in report["next"]


def test_a_run_that_goes_on_half_way_knows_from_the_journal_where_the_cluster_came_from():
    backend = cluster("nominal", dead=(), links={1: "vrack", 2: "public"})
    assert in_force(backend) == []
    backend.began_with, backend.fails = ["degraded"], {("pve1", 1): "disk full"}
    report = run(backend)
    assert "go back: salt-run corosync.apply degraded" in report["next"]


def test_a_node_that_works_on_a_step_is_not_called_again():
    backend = cluster()
    outcome, asked = backend.corosync_outcome, []

    def slow(name, txn, number, phase, wait=0):
        asked.append(name)
        return {"under_way": True} if len(asked) < 4 else outcome(name, txn, number, phase)

    backend.corosync_outcome = slow
    backend.lost_answers.add(("pve1", 1, ""))
    report = run(backend)
    assert report["result"] == "reached" and asked == ["pve1"] * 4
    assert len([call for call in step_calls(backend) if call[2]["step"]["number"] == 1]) == 1


def test_a_step_whose_time_was_over_for_a_node_counts_if_it_is_true_at_the_end():
    backend = cluster()
    take = backend.carry_out

    def late(name, step, writer, phase):
        outcome = take(name, step, writer, phase)
        if (name, step["number"]) == ("pve1", 1):
            missing = ["link 2 to pve2 not connected", "not quorate"]
            outcome |= {
                "ok": False,
                "missing": missing,
                "code": "timed-out",
                "error": f"not seen within 20 s: {'; '.join(missing)}",
            }
        return outcome

    backend.carry_out = late
    report = run(backend)
    assert report["result"] == "reached", report
    assert report["done"][0]["ok"] and "not quorate" in report["done"][0]["late"]["pve1"]


@pytest.mark.parametrize(
    ("takes", "can_write", "result"), [(3.5, True, "reached"), (0.3, True, "failed"), (3.5, False, "failed")]
)
def test_a_link_that_comes_late_is_waited_for_where_nodes_answer_late(takes, can_write, result):
    """At a high load all takes longer; on quick nodes a dead link stays one. Without writes, none waits."""
    backend = cluster(nodes=("pve1", "pve2", "pve3"))
    cut = [("public", "pve3", peer) for peer in ("pve1", "pve2")] if can_write else ["public"]
    backend.takes["corosync.step"], backend.cuts = takes, {1: cut}
    gather, looks = backend.gather, []

    def comes_late():
        looks.append(len(step_calls(backend)))
        if looks.count(1) == 3:
            backend.sim.dead -= {*cut}
        return gather()

    backend.gather = comes_late
    assert run(backend)["result"] == result


def test_a_node_that_restarts_late_is_waited_for_while_the_others_write():
    backend = failed_over(nodes=("pve1", "pve2", "pve3"), strategy="restart")
    backend.request = replace(
        backend.request, layout=backend.request.config.get_layout("degraded"), restart_all=True
    )
    backend.takes["corosync.step"] = 3.5
    carry_out, gather, looks = backend.carry_out, backend.gather, []

    def restart_late(name, step, writer, phase):
        outcome = carry_out(name, step, writer, phase)
        if (name, phase) != ("pve3", "restart"):
            return outcome
        backend.sim.dead = {(net, "pve3", peer) for net in ("public", "vrack") for peer in ("pve1", "pve2")}
        return outcome | {"ok": False, "missing": ["not quorate"], "code": "timed-out", "error": "not seen"}

    def join_at_third_look():
        looks.append(bool(backend.sim.dead))
        if sum(looks) == 3:
            backend.sim.dead = set()
        return gather()

    backend.carry_out, backend.gather = restart_late, join_at_third_look
    report = run(backend)
    assert report["result"] == "reached", report
    assert [[*row["late"]] for row in report["done"] if "late" in row] == [["pve3"]]


# ---- a master that is lost, and a run that is to be confirmed


def test_the_nodes_keep_a_way_back_ready_while_a_run_can_lose_quorum():
    backend, report = homeward()
    staged = [kwarg for function, _nodes, kwarg in backend.calls if function == "corosync.stage"]
    (way,) = [kwarg["back"] for kwarg in staged]
    assert (way["layout"], way["confirm"], way["pillar"]) == ("degraded", False, pillar() | {"skip": []})
    longest = max(step["deadline_s"] for step in report["steps"]) + SETTINGS["step_margin"]
    assert way["quiet"] > longest + SETTINGS["outcome_patience"], "the runner is not overtaken"
    assert report["result"] == "reached" and backend.ready == {"pve1": None, "pve2": None}


def test_a_failover_without_quorum_has_nothing_to_go_back_to():
    backend = cluster()
    run(backend)
    assert all(
        "back" not in kwarg for function, _nodes, kwarg in backend.calls if function == "corosync.stage"
    )


def test_a_quorum_whose_network_is_dead_already_is_nothing_to_go_back_to():
    """Within 6 s of a cut the daemons still say quorate; a failover then must not lead back to it."""
    backend = cluster()
    gather, before = backend.gather, cluster(dead=()).sim.observed()["nodes"]

    def early():
        observed, findings = as_observed(gather()[0]), []
        for name, facts in observed["nodes"].items() if not backend.calls else ():
            facts["quorum"], facts["pmxcfs"] = before[name]["quorum"], before[name]["pmxcfs"]
        return as_cluster(observed), findings

    backend.gather = early
    backend.fails = dict.fromkeys([(name, 1) for name in ("pve1", "pve2")], "disk full")
    report = run(backend)
    assert report["result"] == "failed" and "back" not in report, report["findings"]
    assert all(
        "back" not in kwarg for function, _nodes, kwarg in backend.calls if function == "corosync.stage"
    )


def returned(nodes=NODES, prepare=None, **how):
    """A return from degraded to nominal that is to be confirmed within two minutes."""
    backend = failed_over(nodes=nodes, **how)
    if prepare:
        prepare(backend)
    return backend, apply(backend.request, backend, confirm=120)


def test_a_run_that_is_to_be_confirmed_leaves_the_way_back_ready_and_ends_with_how_to_keep_it():
    backend, report = returned()
    assert report["result"] == "reached" and {row["due"] for row in backend.ready.values()} == {120}
    assert report["confirm"] == {
        "seconds": 120,
        "layout": "degraded",
        "target": "degraded",
        "command": "salt-run corosync.confirm",
    }
    assert render.format_report(report | {"do": "apply"})[-2:] == [
        "The nodes go back to degraded 120 s after the last step, unless:",
        "  salt-run corosync.confirm",
    ]


def test_the_nodes_go_back_without_those_that_the_run_went_without():
    backend, report = returned(THREE, skip=["pve3"], silent=["pve3"])
    (stage,) = [kwarg for function, _nodes, kwarg in backend.calls if function == "corosync.stage"]
    for given, refused in ((pillar(THREE), True), (stage["back"]["pillar"], False)):
        request = node_request.build_node_request(given, "pve1.site.example", "pve1", "degraded")
        assert bool(errors(plan_on_node(request, as_cluster(backend.sim.observed())).findings)) is refused, (
            given
        )
    assert report["confirm"]["command"] == "salt-run corosync.confirm skip=pve3"


def test_a_node_that_cannot_wait_for_the_confirmation_is_named():
    def full(backend):
        finish = backend.corosync_finish
        backend.corosync_finish = lambda name, txn, confirm=0, **more: (
            "no space left on device" if confirm and name == "pve2" else finish(name, txn, confirm)
        )

    report = returned(prepare=full)[1]
    assert report["result"] == "reached"
    assert [(item["code"], item["text"]) for item in report["findings"]] == [
        ("back-not-ready", "pve2: no space left on device")
    ]


def test_a_run_that_nothing_could_go_back_from_is_not_begun_to_be_confirmed():
    backend = cluster("nominal", dead=(), links={1: "vrack", 2: "public"})
    assert in_force(backend) == [] and backend.read_origin_layouts() == []
    report = apply(backend.request, backend, confirm=120)
    assert (report["result"], report["retcode"]) == ("refused", 1) and step_calls(backend) == []
    assert report["findings"][0]["remedy"].endswith(": salt-run corosync.apply nominal")


@pytest.mark.parametrize(
    ("origin", "target"),
    [
        pytest.param("degraded", "degraded", id="another layout"),
        pytest.param("nominal", None, id="the requested layout"),
        pytest.param("spare", None, id="a layout that the pillar has lost"),
    ],
)
def test_a_run_that_goes_on_half_way_rolls_back_to_where_the_first_began(origin, target):
    backend = cluster("nominal", dead=(), links={1: "vrack", 2: "public"})
    backend.began_with = [origin]
    report = apply(backend.request, backend, confirm=120)
    assert report["result"] == ("reached" if target else "refused")
    assert report.get("confirm", {}).get("layout") == target


def test_a_rollback_does_not_lead_to_links_that_only_some_nodes_run():
    backend = cluster("nominal", dead=(), links={0: "public", 2: "vrack"})
    backend.began_with = ["degraded"]
    ahead = cluster(links={0: "public"}).sim.daemons["pve1"].text
    backend.sim.daemons["pve1"].start(ahead)
    target = find_rollback_target(
        backend.request.config, backend.request.view(backend.gather()[0]), backend.began_with
    )
    assert (target.layout, target.is_in_pillar) == ("degraded", True)


def test_a_run_to_be_confirmed_is_refused_while_no_daemon_runs():
    backend = failed_over(strategy="restart")
    for daemon in backend.sim.daemons.values():
        daemon.runs = False
    report = apply(backend.request, backend, confirm=120)
    assert report["result"] == "refused" and "back-not-ready" in [item["code"] for item in report["findings"]]


def test_a_run_that_went_back_asks_for_no_confirmation():
    def dies(backend):
        finish = backend.corosync_finish

        def cut(name, txn, confirm=0, **more):
            backend.sim.dead |= {"vrack"} if confirm else set()
            return finish(name, txn, confirm)

        backend.corosync_finish = cut

    backend, report = returned(prepare=dies)
    assert report["back"]["result"] == "reached" and backend.ready == {"pve1": None, "pve2": None}
    assert "confirm" not in report


def test_no_node_takes_a_run_for_lost_while_ha_is_released_or_put_in_service():
    backend = cluster("degraded", dead=(), strategy="restart")
    backend.ha = dict.fromkeys(backend.sim.daemons, dict(ARMED))
    observed = backend.sim.observed

    def armed():
        seen = observed()
        for facts in seen["nodes"].values():
            facts["ha"] = {"armed": True}
        return seen

    backend.sim.observed = armed
    apply(backend.request, backend, confirm=120)
    assert backend.ha_done, "HA was released"
    stage = next(kwarg for function, _nodes, kwarg in backend.calls if function == "corosync.stage")
    assert stage["back"]["quiet"] > SETTINGS["ha_timeout"]


def test_an_armed_ha_does_not_delay_the_rollback_timers_of_a_run_that_leaves_it_armed():
    backend = failed_over()
    for daemon in backend.sim.daemons.values():
        daemon.ha = {"armed": True, "configured": True}
    apply(backend.request, backend, confirm=120)
    assert not backend.ha_done and backend.ready["pve1"]["quiet"] < SETTINGS["ha_timeout"]


def test_a_run_that_is_to_be_confirmed_needs_a_way_back_on_every_node():
    backend = failed_over()
    backend.back_says["pve2"] = "systemd-run: no such file"
    report = apply(backend.request, backend, confirm=120)
    assert report["result"] == "failed" and step_calls(backend) == []
    assert [item["code"] for item in report["findings"] if item["severity"] == "error"] == ["back-not-ready"]
    backend = failed_over()
    backend.back_says["pve2"] = "systemd-run: no such file"
    assert run(backend)["result"] == "reached", "without confirm it is a warning"


@pytest.mark.parametrize("confirm", [0, 120])
def test_a_node_that_refuses_the_files_stops_a_run_with_a_rollback_timer(confirm):
    backend = failed_over()
    backend.stage_says["pve2"] = "disk full"
    report = apply(backend.request, backend, confirm=confirm)
    assert report["result"] == "failed" and step_calls(backend) == []
    assert [item["code"] for item in errors(report["findings"])] == ["stage-failed"]


@pytest.mark.parametrize("said", [[1], {"x": "y"}, 5])
def test_what_is_no_text_about_the_way_back_stops_the_run_before_anything_is_done(said):
    backend = failed_over()
    backend.back_says["pve2"] = said
    report = run(backend)
    assert report["result"] == "failed" and step_calls(backend) == []
    (item,) = [item for item in report["findings"] if item["severity"] == "error"]
    assert item["code"] == "stage-failed" and item["text"].startswith("pve2: its answer cannot be used: back")


RECORD = {"txn": "r1", "layout": "degraded", "quorate": True, "quiet": 60.0, "confirm": False, "due": None}
RUN = {"txn": "r1", "until": 1900.0, "ttl": 900.0}  # renewed at 1000


@pytest.mark.parametrize(
    "record, now, holder, quorate, verdict",
    [
        (RECORD, 1059, RUN, False, "wait"),
        (RECORD, 1061, RUN, False, "go"),
        (RECORD, 1061, RUN, True, "wait"),
        (RECORD, 1061, None, False, "done"),
        (RECORD, 1061, RUN | {"txn": "r2"}, False, "done"),
        (RECORD | {"quorate": False}, 1061, RUN, False, "wait"),
        (RECORD | {"confirm": True}, 1061, RUN, True, "go"),
        (RECORD | {"due": 1200.0, "confirm": True}, 1200, None, True, "go"),
        (RECORD | {"due": 1200.0, "confirm": True}, 900, None, True, "go"),  # the clock was set back
    ],
)
def test_a_node_goes_back_for_a_reason_only(record, now, holder, quorate, verdict):
    assert rollback.decide_rollback(record, now, holder, quorate) == verdict


# ---- the master is killed and the network cut, in each step


class Killed(BaseException):
    """SIGKILL: nothing of the run goes on, no ``finally`` of it reaches a node."""


def killed(number, after):
    """What a return to nominal leaves whose master and vRack die in a step, before or after the call."""
    backend = failed_over()
    ask, dead = backend.call_nodes, []

    def asked(nodes, function, kwarg, *rest, **more):
        ours = function == "corosync.step" and kwarg["step"]["number"] == number
        if ours and after:
            ask(nodes, function, kwarg, *rest, **more)
        if ours or dead:
            dead.append(function)
            raise Killed
        return ask(nodes, function, kwarg, *rest, **more)

    backend.call_nodes = asked
    with pytest.raises(Killed):
        apply(backend.request, backend, jid="r1")
    backend.sim.dead.add("vrack")
    return backend


def node_goes_back(backend, name):
    """What ``corosync.go_back`` has a node do: its own share, then what the cluster can do together."""
    seen = backend.sim.observed()
    request = node_request.build_node_request(pillar(), minion(name), name, backend.ready[name]["layout"])
    if backend.sim.quorate(next(group for group in backend.sim.partitions() if name in group)):
        made = plan_on_node(request, as_cluster(seen))
        assert not errors(made.findings), made.findings
        for step in made.steps:
            backend.sim.take(step)
    else:
        part = local_step.plan_local_step(request, as_cluster(seen))
        assert not errors(part.findings), part
        if part.step:
            backend.sim.take(replace(part.step, nodes=[name]))


@pytest.mark.parametrize("after", [False, True])
def test_master_and_network_die_in_each_step_and_the_nodes_have_quorum_again(after):
    went_back = 0
    for number in range(1, len(homeward()[1]["steps"]) + 1):
        backend = killed(number, after)
        assert set(backend.locks) == set(backend.sim.daemons), "nobody gave the locks back"
        verdicts = set()
        for name in backend.sim.daemons:
            way = backend.ready[name]
            record = RECORD | {"layout": way["layout"], "quiet": way["quiet"]}
            own = backend.sim.quorate(next(group for group in backend.sim.partitions() if name in group))
            before = rollback.decide_rollback(record, 1000 + way["quiet"] - 1, RUN, own)
            assert before == "wait", "no node goes while the run may be alive"
            verdicts.add(rollback.decide_rollback(record, 1000 + way["quiet"] + 1, RUN, own))
        assert verdicts == ({"wait"} if quorate(backend) else {"go"}), "all of them, or none"
        if verdicts == {"go"}:
            went_back += 1
            for _turn in range(2):
                for name in backend.sim.daemons:
                    node_goes_back(backend, name)
        assert quorate(backend), (number, after, in_force(backend))
        if verdicts == {"go"}:
            assert in_force(backend) == ["degraded"], number
        # and the master that is back can go on from there, to the layout that carries
        backend.call_nodes, backend.finished_runs = (
            type(backend).call_nodes.__get__(backend),
            frozenset({"r1"}),
        )
        backend.request = backend.request.with_layout("degraded")
        assert apply(backend.request, backend, jid="r2")["result"] in ("reached", "already")
    assert went_back == int(after), "only the last step, which removes the backup link, can cost quorum"


def test_a_planned_change_without_a_rollback_says_so():
    report = run(cluster("nominal", dead=(), links={1: "vrack", 2: "public"}))
    assert report["result"] == "reached"
    assert [(item["code"], item["severity"]) for item in report["findings"]] == [
        ("back-not-ready", "warning")
    ]


def test_the_journal_does_not_lead_a_rollback_to_a_network_that_is_down():
    backend = cluster("degraded", links={1: "vrack", 2: "public"})
    backend.began_with = ["nominal"]
    assert apply(backend.request, backend, confirm=120)["result"] == "refused"
