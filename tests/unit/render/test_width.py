"""render: no line of any report is wider than a terminal, and colours are only there for one."""

import importlib.util
import itertools
import pathlib
import time

import pytest
from pve_corosync import commands, render
from pve_corosync.cluster import state_rows
from pve_corosync.diagnosis import verdict
from pve_corosync.history.journal import summarize_run as past_row
from pve_corosync.pillar.config import load_config
from pve_corosync.plan.request import build_request
from pve_corosync.render import state_comments, wrapping
from pve_corosync.rules import all_rules
from pve_corosync.run.apply import apply
from pve_corosync.run.plan_report import describe_plan, describe_request
from pve_corosync.run.planning import plan_request

from tests.support.builders.clusters import as_cluster
from tests.support.builders.plain_findings import finding
from tests.support.simulator import simulation
from tests.support.simulator.simulated_cluster import SimulatedCluster, pillar

STATES = pathlib.Path(__file__).resolve().parents[3] / "_states"
SIZES = (2, 3, 7, 24)
DEAD = [set(), {"vrack"}, {("vrack", "pve-with-a-long-name-1", "pve-with-a-long-name-2")}]


def names(count):
    return tuple(f"pve-with-a-long-name-{number}" for number in range(1, count + 1))


def wide(report):
    return [line for line in render.format_report(report) if len(line) > wrapping.WIDTH]


def world(count, dead, silent=()):
    return simulation.Sim({0: "vrack"}, names(count), dead=dead, silent=silent)


@pytest.mark.parametrize("count, dead", itertools.product(SIZES, DEAD), ids=str)
def test_status_and_plan_fit(count, dead):
    sim = world(count, dead, silent=names(count)[-1:] if count > 3 else ())
    observed, request = sim.observed(), build_request(load_config(pillar(names(count))), "degraded")
    findings = all_rules.check(as_cluster(observed, request.layout))
    status = {
        "do": "status",
        "cluster": "prod",
        "in_force": ["nominal"],
        "state": state_rows.list_node_states(as_cluster(observed)),
        "matrix": state_rows.build_link_matrix(as_cluster(observed)),
        "findings": findings,
        "verdict": verdict.of_request(request, as_cluster(observed), findings),
    }
    assert wide(status) == []
    report = describe_plan(
        request, plan_request(request, as_cluster(observed)), as_cluster(observed), diff=True
    )
    assert wide({"do": "plan"} | report) == []
    assert wide({"do": "plan"} | verdict.attach(report, request, as_cluster(observed))) == []


@pytest.mark.parametrize("count", SIZES[:3])
@pytest.mark.parametrize("fails", [False, True])
def test_a_run_and_its_journal_fit(count, fails):
    sim = world(count, {"vrack"})
    request = build_request(load_config(pillar(names(count))), "degraded")
    backend = SimulatedCluster(request, sim)
    if fails:
        backend.lost_calls = {(name, 1, "") for name in names(count)}
        backend.deaf = set(names(count)[1:])
    report = apply(request, backend, jid="20261126030000000000")
    assert wide({"do": "apply"} | report) == []
    notes = [
        {"time": 1763900000.0, "at": 1.0, "jid": "2026", "cluster": "prod"} | note for note in backend.notes
    ]
    run = past_row(notes, True)
    assert wide({"do": "journal", "findings": [], "runs": [run]}) == []
    lines = render.format_report({"do": "journal", "findings": [], "runs": [run | {"notes": notes}]})
    assert [line for line in lines if len(line) > wrapping.WIDTH] == []
    assert any("ended" in line for line in lines)
    assert fails or any("step 1 begun" in line for line in lines)


def test_a_checklist_and_a_phase_fit():
    items = [
        {"item": f"item {n}", "ok": bool(n % 3), "seen": "word " * 30, "expected": "other " * 20}
        for n in range(9)
    ]
    head = {"cluster": "prod", "layout": "degraded", "summary": "word " * 40, "findings": []}
    for full in (False, True):
        report = head | {"do": "verify", "checklist": items, "full": full, "result": "not true"}
        assert wide(report) == []
        text = "\n".join(render.format_report(report))
        assert ("ok    item 1, item 2" in text) is not full
    phase = head | {"do": "replicate", "phase": "replication", "result": "failed", "open": ["exit checklist"]}
    done = [{"number": 1, "text": "word " * 40, "ok": False, "seconds": 1.0, "nodes": {"pve1": "x " * 90}}]
    assert wide(phase | {"done": done, "next": ["go on:   salt-run corosync.replicate degraded"]}) == []


def test_remedies_stand_as_they_are_typed_where_they_are_read():
    def shown():
        item = finding("skip-between", "pve2 is skipped", remedy="correct it")
        head = {"do": "apply", "cluster": "prod", "summary": "refused", "result": "refused"}
        return "\n".join(render.format_report(head | {"findings": [item]}))

    assert "go on anyway: force=skip-between" in shown()
    with commands.for_cluster(None, ORCHESTRATION):
        assert """go on anyway: pillar='{"force": ["skip-between"]}'""" in shown().replace("\n       ", " ")


@pytest.mark.parametrize("nodes", [("pve1", "pve2"), ("pve1", "pve2", "pve3"), names(2), names(7)], ids=len)
@pytest.mark.parametrize("fails", [False, True])
def test_an_orchestration_fits_behind_what_salt_puts_before_it(nodes, fails):
    """Its outputter puts 14 letters before each line of a comment."""
    sim = simulation.Sim({0: "vrack"}, nodes, dead={"vrack"})
    request = build_request(load_config(pillar(nodes)), "degraded")
    report = {"do": "apply", "command": ORCHESTRATION} | describe_request(request)
    observed = sim.observed()
    if fails:
        report |= {"result": "failed", "summary": "stopped in step 1 of 5: " + "word " * 20, "findings": []}
        report |= {
            "state": state_rows.list_node_states(as_cluster(observed)),
            "matrix": state_rows.build_link_matrix(as_cluster(observed)),
        }
        report |= {"next": [f"go on:   {ORCHESTRATION}"], "steps": []}
    else:
        report |= apply(request, SimulatedCluster(request, sim), jid="20261126030000000000")
    lines = render.format_report(report, state_comments.COMMENT_WIDTH)
    assert [line for line in lines if len(line) > 66] == [] and lines
    assert not fails or nodes[0] != "pve1" or "READ-ONLY" in "\n".join(lines), "no word of a table breaks"
    assert wrapping._CURRENT_WIDTH.get() == wrapping.WIDTH, "and nothing else becomes narrow by it"


ORCHESTRATION = """salt-run state.orchestrate orch.failover pillar='{"cluster": "prod", "skip": ["pve3"]}'"""


def loaded(name):
    """Return a file of states, as a module of its own."""
    pytest.importorskip("salt")
    spec = importlib.util.spec_from_file_location(f"states_{name}", STATES / f"{name}.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def test_an_unknown_pillar_key_of_an_orchestration_fits():
    module = loaded("corosync_orch")
    module.__opts__, module.__context__ = {"test": False}, {"corosync_run.given": {"layuot": "x"}}
    said = module.phase("links", "apply", "failover")
    assert said["result"] is False and max(map(len, said["comment"].splitlines())) <= 66
    assert "knows no pillar key 'layuot'; allowed: layout, skip" in " ".join(said["comment"].split())


def test_the_state_of_a_layout_fits():
    module = loaded("corosync")
    item = finding("node-silent", "pve2 does not answer " + "word " * 30, command="salt pve2 test.ping")
    told = {"text": "prod has NO QUORUM: " + "word " * 30, "command": ORCHESTRATION, "also": ["word " * 30]}
    report = {"result": "refused", "findings": [item], "verdict": told, "next": [f"do it: {ORCHESTRATION}"]}
    module.__opts__ = {"test": False}
    module.__salt__ = {"corosync.proved": lambda *_, **__: {}, "corosync.apply": lambda *_, **__: report}
    module.__salt__["corosync.failback_due"] = lambda *_: {"due": False, "waits_for": "", "text": ""}
    module.__pillar__ = {}
    ret = module.ring_layout("links")
    assert ret["result"] is False and max(map(len, ret["comment"].splitlines())) <= 66
    assert "\n-> salt pve2 test.ping\n" in ret["comment"]
    assert ret["comment"].count("  salt-run state.orchestrate orch.failover \\\n") == 1


def test_a_state_that_leaves_the_cluster_where_it_is_says_why_and_how_it_ends():
    module, at = loaded("corosync"), time.mktime((2026, 12, 22, 23, 0, 0, 0, 0, -1))
    note = {"cluster": "prod", "layout": "degraded", "wanted": "nominal", "since": at, "until": at + 9000}
    note |= {"by": "watch", "run": "20261222230000000000", "why": "OVH ticket 4711"}
    known = {"unproved": [], "version": 9, "away": note | {"command": ORCHESTRATION}}
    module.__opts__, module.__salt__ = {"test": False}, {"corosync.proved": lambda *_, **__: known}
    module.__salt__["corosync.failback_due"] = lambda *_: {"due": False, "waits_for": "", "text": ""}
    module.__pillar__ = {}
    lines = module.ring_layout("links")["comment"].splitlines()
    assert max(map(len, lines)) <= 66 and lines[-1] == "already active (config_version 9)"
    assert " ".join(lines).startswith(
        "prod stays on degraded: the watch moved it there on 2026-12-22 at 23:00 (OVH ticket 4711; until"
        " 2026-12-23 01:30 UTC; run 20261222230000000000). To fail back to nominal:   salt-run"
    )


def test_a_comment_of_a_state_fits_and_its_commands_are_whole():
    text = state_comments.wrap_comment(
        "prod has NO QUORUM: pve1 and pve2 do not reach each other over vrack. Way out, over public:\n"
        f"  {ORCHESTRATION}\n"
        "another thing that has its remedy in words -> correct corosync:nodes:pve1:minion in the pillar"
    )
    lines = text.splitlines()
    assert max(map(len, lines)) <= 66
    assert "  salt-run state.orchestrate orch.failover \\" in lines
    assert " ".join(text.split()).endswith("corosync:nodes:pve1:minion in the pillar")
    assert (
        state_comments.wrap_comment("") == ""
        and state_comments.wrap_comment("reached already") == "reached already"
    )


def test_what_an_orchestration_is_given_stays_in_one_piece():
    with commands.for_cluster(None, ORCHESTRATION):
        remedy = f"salt pve2 test.ping; to go on without it: {commands.argument('skip', 'pve2')}"
    item = finding("node-silent", "pve2 is silent", remedy=remedy)
    report = {"do": "x", "summary": "s", "findings": [item], "command": ORCHESTRATION}
    for width in (wrapping.WIDTH, state_comments.COMMENT_WIDTH):
        lines = render.format_report(report, width)
        assert [line for line in lines if """pillar='{"skip": ["pve2"]}'""" in line]
        assert max(map(len, lines)) <= width


@pytest.mark.parametrize(
    "command", ["systemctl start corosync", "salt -L pve1,pve2 test.ping", "salt-run corosync.journal"]
)
def test_a_short_command_in_a_sentence_stays_in_one_piece(command):
    for before in range(60):
        lines = wrapping.wrap_text("x " * before + command + "; and so on")
        assert command in "\n".join(lines) and max(map(len, lines)) <= wrapping.WIDTH


def test_a_long_command_can_be_copied():
    command = 'salt-run state.orchestrate orch.failover pillar=\'{"skip": ["' + "a" * 30 + "\"]}' " + "b" * 40
    lines = wrapping.format_command_lines(command)
    assert all(line.endswith(" \\") for line in lines[:-1]) and len(lines) > 1
    assert " ".join(" ".join(line.removesuffix(" \\").split()) for line in lines) == command


def test_colours_are_salts_and_none_in_a_pipe():
    names_of = ("LIGHT_RED", "YELLOW", "GREEN", "CYAN", "ENDC")
    lines = ["prod has NO QUORUM", "", "plain", "  salt-run corosync.status"]
    assert render.add_colours(lines, dict.fromkeys(names_of, "")) == lines
    shown = render.add_colours(lines, {name: f"<{name}>" for name in names_of})
    assert shown == [
        "<LIGHT_RED>prod has NO QUORUM<ENDC>",
        "",
        "plain",
        "<CYAN>  salt-run corosync.status<ENDC>",
    ]
