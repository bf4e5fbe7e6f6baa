"""HA around a run: released before, in service again after, whatever fails."""

import contextlib
import itertools
import json
from dataclasses import replace

import pytest
from pve_corosync.api.errors import RunError
from pve_corosync.cluster import ha
from pve_corosync.history.leftovers import Leftovers
from pve_corosync.messages import format_message
from pve_corosync.run import ha_guard
from pve_corosync.verification.ha_release import check_ha_released

from tests.support.builders.clusters import as_cluster, as_observed
from tests.support.simulator.simulated_cluster import ARMED, NO_HA, NODES, cluster, run, step_calls


def armed(**more):
    backend = cluster("degraded", dead=(), strategy="restart")
    backend.ha = {name: ARMED | more for name in NODES}
    return backend


def first_steps(backend):
    """Return what was called before and after the first daemon restarted."""
    names = [
        call[0].split(".")[1] + ("" if call[0] != "corosync.step" else " " + call[2]["phase"])
        for call in backend.calls
    ]
    cut = names.index("step restart")
    return names[:cut], names[cut:]


@pytest.mark.parametrize(("network", "action"), [("vrack", "refuse"), ("public", "disarm")])
def test_ha_cannot_be_disarmed_while_writes_stall(network, action):
    sim = armed().sim
    sim.lose(network, 30)
    facts = dict.fromkeys(NODES, ARMED)
    assert ha.decide_guard(7, facts, as_cluster(sim), list(NODES))["action"] == action


def test_a_restart_with_an_armed_watchdog_disarms_first_and_arms_again():
    backend = armed()
    report = run(backend)
    assert report["result"] == "reached", report
    before, after = first_steps(backend)
    assert before.index("stage") < before.index("disarm") < before.index("wait_released")
    assert "arm" in after
    assert backend.ha_done == [
        ("disarm", "pve1"),
        *(("wait_released", name) for name in NODES),
        ("arm", "pve1"),
    ]


def test_a_restart_where_ha_cannot_disarm_stops_the_lrms_before_the_crms():
    backend = armed(disarm_supported=False)
    run(backend)
    order = ("stop_lrm", "stop_crm", "start_crm", "start_lrm")
    assert backend.ha_done == list(itertools.product(order, NODES))


def test_ha_is_in_service_again_after_a_failed_restart():
    backend = armed()
    backend.fails["pve2", 1] = "corosync is inactive after the restart"
    report = run(backend)
    assert report["result"] == "failed"
    assert "pve2" in report["findings"][0]["text"] and "inactive" in report["findings"][0]["text"]
    assert backend.ha_done[-1] == ("arm", "pve1")


def test_a_watchdog_that_does_not_close_stops_the_run_before_any_step():
    backend = armed()
    backend.returns["ha_manager.wait_released", "pve2"] = "the watchdog is still open after 120 s"
    report = run(backend)
    assert (report["result"], report["findings"][0]["code"]) == ("failed", "ha-guard")
    assert not step_calls(backend)
    assert backend.ha_done[-1] == ("arm", "pve1")


def test_ha_that_does_not_arm_again_fails_the_run_and_names_the_command():
    backend = armed()
    backend.returns["ha_manager.arm", "pve1"] = "HA is not armed again after 120 s"
    report = run(backend)
    assert report["result"] == "failed"
    (row,) = [item for item in report["findings"] if item["code"] == "ha-not-in-service"]
    assert row["remedy"] == "salt -L pve1.site.example ha_manager.arm"
    assert report["summary"].endswith(format_message("ha-left", summary=""))
    assert set(backend.undo) == set(NODES), "it stays noted"


NOT_SYNCED = "'ha_manager.facts' is not available."
NOT_INSTALLED = (
    "'ha_manager' __virtual__ returned False: ha-manager is not installed (package pve-ha-manager)"
)


def test_a_node_without_ha_manager_has_no_ha():
    backend = cluster("degraded", dead=(), strategy="restart")
    backend.ha = dict.fromkeys(NODES, NOT_INSTALLED)
    report = run(backend)
    assert (report["result"], report["ha"]["action"]) == ("reached", "none"), report
    assert report["ha"]["text"] == format_message("ha-unused", loss=6.6)


@pytest.mark.parametrize("text", [NOT_SYNCED, "'ha_manager' __virtual__ returned False: No module named 'x'"])
def test_a_node_whose_modules_are_not_synced_may_have_ha(text):
    backend = cluster("degraded", dead=(), strategy="restart")
    backend.ha = dict.fromkeys(NODES, text)
    report = run(backend)
    assert (report["result"], report["ha"]["action"]) == ("failed", "refuse")
    assert report["findings"][0]["code"] == "ha-guard" and not step_calls(backend)


def test_a_watchdog_that_corosync_facts_show_counts_too():
    backend = cluster("degraded", dead=(), strategy="restart")
    backend.ha = {"pve1": dict(NO_HA), "pve2": NOT_SYNCED}
    backend.sim.daemons["pve2"].ha = {"armed": True}
    report = run(backend)
    risk = format_message("ha-risk", loss=6.6, fence=60, safe=40, on="pve2")
    assert (report["ha"]["action"], report["ha"]["text"]) == (
        "disarm",
        format_message("ha-disarm", risk=risk),
    )


def test_ha_stays_disarmed_while_a_node_with_quorum_does_not_see_all_others():
    """HA would recover the guests of the missing node, which still runs them."""
    nodes = ("pve1", "pve2", "pve3")
    backend = cluster("degraded", dead=(), nodes=nodes, strategy="restart")
    backend.ha = dict.fromkeys(nodes, ARMED)
    gather = backend.gather

    def miss_a_member():
        observed, findings = gather()
        facts = as_observed(observed)
        if step_calls(backend):
            facts["nodes"]["pve1"]["quorum"]["members"].remove(backend.sim.daemons["pve3"].nodeid)
        return as_cluster(facts), findings

    backend.gather = miss_a_member
    report = run(backend)
    assert "ha-not-in-service" in [item["code"] for item in report["findings"]]
    assert ("disarm", "pve1") in backend.ha_done and ("arm", "pve1") not in backend.ha_done


def test_one_crm_that_does_not_start_leaves_no_lrm_stopped():
    backend = armed(disarm_supported=False)
    backend.returns["ha_manager.start_crm", "pve1"] = "pve-ha-crm is failed after its start"
    report = run(backend)
    assert report["result"] == "failed"
    assert {("start_lrm", name) for name in NODES} <= set(backend.ha_done)
    (row,) = [item for item in report["findings"] if item["code"] == "ha-not-in-service"]
    assert row["remedy"] == "salt -L pve1.site.example ha_manager.start_crm" and "is failed" in row["text"]


@pytest.mark.parametrize(
    "what, done",
    [("note", True), ("gather", False), ("ha_manager.arm", False), ("corosync.finish", True)],
)
def test_an_error_of_the_master_after_the_steps_leaves_ha_armed_or_names_the_command(what, done):
    backend = armed()
    step = backend.carry_out

    def last_step(name, entry, writer, phase):
        if phase == "restart":
            backend.breaks = {what: OSError(28, "No space left on device")}
        return step(name, entry, writer, phase)

    backend.carry_out = last_step
    if what == "corosync.finish":
        assert run(backend)["result"] == "reached"
    else:
        with pytest.raises(RunError) if what != "ha_manager.arm" else contextlib.nullcontext() as caught:
            report = run(backend)
        report = caught.value.report if caught else report
        assert (report["result"], report["retcode"]) == ("failed", 1)
        codes = [item["code"] for item in report["findings"]]
        assert ("ha-not-in-service" in codes) is not done
        assert done or "salt -L pve1.site.example ha_manager.arm" in report["findings"][0]["remedy"]
        assert done or any("salt -L pve1.site.example ha_manager.arm" in text for text in backend.said)
        assert caught is None or "No space left" in json.dumps(report["findings"])
    assert (("arm", "pve1") in backend.ha_done) is done
    assert backend.calls[-1][0] == "corosync.finish" or what in ("ha_manager.arm", "corosync.finish")


def test_an_error_before_anything_was_touched_stays_as_it_is():
    backend = cluster()
    backend.breaks["gather"] = OSError("no Salt")
    with pytest.raises(OSError, match="no Salt"):
        run(backend)


def test_what_the_plan_says_of_ha_is_what_the_run_does():
    backend = armed()
    observed = backend.sim.observed()
    for name in NODES:
        observed["nodes"][name]["ha"]["armed"] = True
    assert ha.forecast_guard(7, as_cluster(observed), NODES) == format_message(
        "ha-armed", nodes=NODES, seconds=7
    )
    observed["nodes"]["pve2"]["quorum"]["quorate"] = False
    lost = format_message("ha-lost/cut", nodes="pve2")
    text = format_message("ha-lost-armed", lost=lost, armed=NODES, loss=7)
    assert ha.forecast_guard(7, as_cluster(observed), NODES) == text
    observed["nodes"]["pve1"]["quorum"]["quorate"] = False
    assert ha.forecast_guard(7, as_cluster(observed), NODES).startswith(format_message("ha-lost"))
    assert ha.forecast_guard(0, as_cluster(observed), NODES) == format_message(
        "ha-live", armed=NODES, fence=ha.FENCE_AFTER
    )


def test_a_live_run_asks_nothing_of_ha_and_says_so():
    backend = cluster()
    backend.ha = {name: dict(ARMED) for name in NODES}
    report = run(backend)
    assert not [call for call in backend.calls if call[0].startswith("ha_manager.")]
    assert report["ha"]["action"] == "none" and report["ha"]["text"]


def test_a_failed_run_that_has_left_ha_alone_does_not_wait_for_the_members():
    backend = cluster()
    backend.fails = {(name, 1): "disk full" for name in NODES}
    report = run(backend)
    assert report["result"] == "failed" and report["seconds"]["total"] < ha_guard.MEMBERS_S
    assert "ha-not-in-service" not in [item["code"] for item in report["findings"]]


# ---- a run that is killed between


def killed(function):
    """A restart with HA armed that is killed when it asks for a function, and the world that it leaves."""
    backend = armed()
    ask = backend.call_nodes

    def dies(nodes, what, *args, **more):
        if what == function:
            raise KeyboardInterrupt
        return ask(nodes, what, *args, **more)

    backend.call_nodes = dies
    with contextlib.suppress(KeyboardInterrupt):
        run(backend)
    backend.call_nodes, backend.ha_done = ask, []
    for name in NODES:  # disarmed: no watchdog is open any more, which is how the intent got lost
        backend.ha[name] = NO_HA | {"configured": True}
    return backend


@pytest.mark.parametrize("strategy", ["restart", "live"])
def test_what_a_killed_run_has_released_is_put_in_service_by_the_next_one(strategy, monkeypatch):
    monkeypatch.setattr(ha_guard.HaGuard, "after", lambda self: [])  # killed by -9: nothing ran
    backend = killed("corosync.step")
    monkeypatch.undo()
    assert {row["undo"][0]["function"] for row in backend.undo.values()} == {"ha_manager.arm"}
    backend.request = replace(backend.request, strategy=strategy)
    (item,) = check_ha_released(backend.request.layout, as_cluster(backend.gather()[0]))
    assert item["code"] == "ha-left-released" and "arm HA again" in item["text"]
    report = run(backend)
    assert report["result"] == "reached" and ("arm", "pve1") in backend.ha_done, report
    assert (
        backend.undo == {}
        and check_ha_released(backend.request.layout, as_cluster(backend.gather()[0])) == []
    )


def test_also_where_the_layout_is_reached_already_and_it_stays_noted_until_it_is_done():
    backend = cluster("nominal", dead=())
    entry = {"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA again"}
    backend.undo = {"pve2": {"txn": "1", "since": 1.0, "undo": [entry]}}
    backend.returns["ha_manager.arm", "pve1"] = "the CRM does not answer"
    report = run(backend)
    assert (report["result"], report["retcode"]) == ("failed", 1) and backend.undo
    assert "ha-not-in-service" in [item["code"] for item in report["findings"]]
    backend.returns.clear()
    report = run(backend)
    assert report["result"] == "already" and backend.ha_done == [("arm", "pve1")] * 2
    assert backend.undo == {} and report["ha"]["action"] == "inherited"


def test_a_run_that_cannot_note_what_to_undo_releases_nothing():
    backend = armed()
    backend.returns["corosync.keep_undo", "pve2"] = "/var/lib/pve-corosync/undo.json: No space left on device"
    report = run(backend)
    assert report["result"] == "failed" and backend.ha_done == [] and step_calls(backend) == []
    assert "No space left" in report["findings"][0]["text"]


def test_a_restart_without_ha_does_not_depend_on_a_note():
    backend = cluster("degraded", dead=(), strategy="restart")
    backend.returns["corosync.keep_undo", "pve2"] = "/var/lib/pve-corosync/undo.json: No space left on device"
    assert run(backend)["result"] == "reached"


def test_a_hanging_job_of_an_earlier_run_does_not_keep_ha_disarmed_after_a_restart():
    backend = armed()
    backend.read_leftovers = lambda: Leftovers(has_jobs=True)
    backend.returns["saltutil.running", "pve2"] = [{"fun": "pve_certs.update", "jid": "1"}]
    assert run(backend)["result"] == "reached" and ("arm", "pve1") in backend.ha_done


def test_ha_that_somebody_disarmed_by_hand_is_told_and_left():
    backend = cluster("nominal", dead=())
    observed = as_observed(backend.gather()[0])
    observed["nodes"]["pve1"]["ha"]["disarm"] = {"mode": "freeze"}
    (item,) = check_ha_released(backend.request.layout, as_cluster(observed))
    assert item["remedy"].endswith("salt pve1.site.example ha_manager.arm")


def test_a_note_does_not_arm_an_ha_that_is_disarmed_in_a_mode_that_no_run_uses():
    backend = cluster("nominal", dead=())
    entry = {"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA again"}
    backend.undo = {"pve2": {"txn": "1", "since": 1.0, "undo": [entry]}}
    disarm(backend, "ignore")
    assert run(backend)["result"] == "already" and backend.ha_done == []


def test_a_restart_does_not_arm_an_ha_that_the_operator_was_disarming():
    backend = armed()
    disarm(backend, "freeze")
    assert run(backend)["result"] == "reached"
    assert ("wait_released", "pve1") in backend.ha_done and ("arm", "pve1") not in backend.ha_done


def disarm(backend, mode):
    for daemon in backend.sim.daemons.values():
        daemon.ha = daemon.ha | {"disarm": {"mode": mode}}
