"""The parts of a failover's loop: the decision, the table of phases, and the shared facts."""

from dataclasses import replace

import pytest
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run import failover, failover_report
from pve_corosync.run.fact_cache import FactCache, Freshness
from pve_corosync.run.failover_phases import PHASES, PhaseOutcome
from pve_corosync.run.layout_choice import LayoutChoice
from pve_corosync.run.phase import phase as as_phase
from pve_corosync.run.run import Outage

from tests.support.simulator.simulated_cluster import cluster

BY_TITLE = {phase.title or phase.row: phase for phase in PHASES}
OUTAGE = Outage({"text": "vrack is down"}, (Cluster(), []))
OTHER = LayoutChoice("spare")
ORIGIN = RollbackTarget(None, "degraded", True)


@pytest.mark.parametrize(
    ("title", "retcode", "found", "decision"),
    [
        *((title, 0, {}, "continue") for title in BY_TITLE),
        ("links", 1, {}, "stop"),
        ("links", 1, {"alternative": OTHER}, OTHER),
        ("links", 0, {"alternative": OTHER}, OTHER),
        ("primary network", 1, {}, "stop"),
        ("certificates", 1, {}, "continue"),
        ("services", 1, {}, "continue"),
        ("replication", 1, {}, "continue"),
        ("backup link", 1, {}, "stop"),
        ("replication", 1, {"outage": OUTAGE}, "stop"),
        ("replication", 1, {"outage": OUTAGE, "alternative": OTHER}, OTHER),
        ("certificates", 1, {"has_relapsed": True}, "stop"),
        ("certificates", 1, {"has_relapsed": True, "origin": ORIGIN}, ORIGIN),
        ("services", 1, {"has_relapsed": True, "origin": ORIGIN, "alternative": OTHER}, ORIGIN),
    ],
)
def test_the_decision_after_a_phase_follows_its_outcome(title, retcode, found, decision):
    outcome = PhaseOutcome(BY_TITLE[title], {"retcode": retcode}, **found)
    backend = cluster()
    run = failover.FailoverRun(backend.request, backend, ProgressScreen(print, backend.elapsed), "")
    decisions = []
    run._is_due = lambda _phase: True
    run._run_phase = run._examine = lambda *_given: outcome
    run._list_phases_to_repeat = lambda pending: pending
    run._record = lambda _outcome: decisions.append("continue")
    run._switch_layout = lambda _outcome, choice: decisions.append(choice)
    run._roll_back = lambda _outcome, target: target
    run._stop = lambda last: decisions.append("stop" if last is outcome else last)
    assert run._run_phases([outcome.phase]) == (decision in ("continue", OTHER))
    assert decisions == [decision]


@pytest.mark.parametrize("is_orchestrated", [False, True])
def test_a_new_phase_is_one_entry(monkeypatch, is_orchestrated):
    @as_phase
    def notify(run):
        return run.ends("failed", "no mail server")

    added = replace(BY_TITLE["services"], run=lambda given: notify(given.request, given.backend))
    for module in (failover, failover_report):
        monkeypatch.setattr(module, "PHASES", (*PHASES[:4], added, *PHASES[4:]))
    backend = cluster()
    screen = ProgressScreen(lambda _text: None, backend.elapsed)
    run = failover.FailoverRun(backend.request, backend, screen, "salt-run corosync.failover")
    rows = [*dict.fromkeys(phase.row for phase in PHASES)]
    report = [run.run_one(row) for row in rows][-1] if is_orchestrated else run.run_all()
    assert (report["failed"], report["summary"]) == ("services", "no mail server")
    assert [row["phase"] for row in report["phases"]] == rows


@pytest.mark.parametrize(
    ("event", "accepted"),
    [
        (lambda facts: None, {*Freshness}),
        (lambda facts: facts.call_nodes(["pve1"], "pvesr.list", {}, 1), {*Freshness} - {Freshness.CURRENT}),
        (FactCache.note_outside_work, set()),
    ],
)
def test_a_phase_gets_earlier_facts_once_and_only_if_they_are_fresh_enough(event, accepted):
    facts = FactCache(cluster())
    for needed in Freshness:
        earlier = facts.gather()[0]
        event(facts)
        with facts.serving(needed):
            first = facts.gather()[0]
            assert (first is earlier) == (needed in accepted)
            assert facts.gather()[0] is not first
