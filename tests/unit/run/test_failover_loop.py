"""The parts of a failover's loop: the decision, the table of phases, and the shared facts."""

from dataclasses import replace

import pytest
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.render.progress_screen import ProgressScreen
from pve_corosync.run import failover, failover_report
from pve_corosync.run.fact_cache import FactCache, Freshness
from pve_corosync.run.failover_decision import Action, PhaseOutcome, decide_next
from pve_corosync.run.failover_phases import PHASES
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
        *((title, 0, {}, Action.CONTINUE) for title in BY_TITLE),
        ("links", 1, {}, Action.STOP),
        ("links", 1, {"alternative": OTHER}, OTHER),
        ("links", 0, {"alternative": OTHER}, OTHER),
        ("primary network", 1, {}, Action.STOP),
        ("certificates", 1, {}, Action.CONTINUE),
        ("services", 1, {}, Action.CONTINUE),
        ("replication", 1, {}, Action.CONTINUE),
        ("backup link", 1, {}, Action.STOP),
        ("replication", 1, {"outage": OUTAGE}, Action.STOP),
        ("replication", 1, {"outage": OUTAGE, "alternative": OTHER}, OTHER),
        ("certificates", 1, {"has_relapsed": True}, Action.STOP),
        ("certificates", 1, {"has_relapsed": True, "origin": ORIGIN}, ORIGIN),
        ("services", 1, {"has_relapsed": True, "origin": ORIGIN, "alternative": OTHER}, ORIGIN),
    ],
)
def test_the_decision_after_a_phase_follows_its_outcome(title, retcode, found, decision):
    assert decide_next(PhaseOutcome(BY_TITLE[title], {"retcode": retcode}, **found)) is decision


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
