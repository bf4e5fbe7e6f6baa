"""render: what an operator reads."""

import pytest
from pve_corosync import commands, render, timespec
from pve_corosync.findings import found, refusal
from pve_corosync.messages import format_message
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.render import progress, status_tables, tables, wrapping
from pve_corosync.render.screen_blocks import format_next_steps
from pve_corosync.watch import summary
from pve_corosync.watch.state import State

from tests.support.builders.plain_findings import finding


def state(**more):
    return {
        "node": "pve1",
        "answers": True,
        "corosync": "active",
        "quorate": True,
        "total": 2,
        "expected": 2,
        "runtime": 6,
        "reload": 1,
        "local": 6,
        "cluster_file": None,
        "writable": False,
        "ha": True,
    } | more


def test_state_table_aligns_and_shouts():
    lines = status_tables.format_state_table([state(), state(node="pve2", answers=False), state(reload=2)])
    assert lines[0].startswith("node  corosync") and set(lines[1]) <= {"-", " "}
    assert lines[2].split() == ["pve1", "active", "yes", "2/2", "6", "6", "?", "READ-ONLY", "armed"]
    assert "NO ANSWER" in lines[3]
    assert "AN ERROR" in status_tables.format_state_table([state(answers=False, error="no code")])[2], (
        "it did answer"
    )
    assert "6 (reload 2)" in lines[4]


def test_a_node_table_that_is_too_wide_is_split_and_breaks_no_word():
    networks = dict.fromkeys(("ring0", "ring1", "management", "migration"), "NO ADDRESS")
    lines = status_tables.format_state_table([state(cluster_file=5)], {"pve1": networks})
    assert lines[2].split() == ["pve1", "active", "yes", "2/2", "6", "6", "5", "READ-ONLY", "armed"]
    assert lines[3] == "" and lines[4].split() == ["node", *networks] and len(lines) == 7
    with wrapping.limit_width(40):
        lines = status_tables.format_state_table([state(cluster_file=5)], {"pve1": networks})
    assert max(map(len, lines)) <= 40 and "\n".join(lines).count("NO ADDRESS") == len(networks)


def test_versions_stand_only_where_they_differ_and_networks_are_columns():
    same, networks = state(cluster_file=6, writable=True), {"pve1": {"vrack": "up", "public": "NO ADDRESS"}}
    lines = status_tables.format_state_table([same, same | {"node": "pve2", "answers": False}], networks)
    assert lines[0].split() == ["node", "corosync", "quorate", "votes", "/etc/pve", "HA", "vrack", "public"]
    assert lines[2].split(None, 7)[4:] == ["writable", "armed", "up", "NO ADDRESS"]
    assert lines[3].split() == ["pve2", "NO", "ANSWER", *"??????"]


def test_matrix_has_a_row_for_each_of_few_nodes_and_one_for_each_link_of_many():
    few = {"pve1": {"pve2": {0: "connected", 1: "down"}}, "pve2": None}
    lines = status_tables.format_matrix_table(few)
    assert lines[2].split(None, 2) == ["pve1", ".", "0 ok, 1 DOWN"]
    assert lines[3].split() == ["pve2", "?", "."]
    names = [f"n{n:02}" for n in range(12)]
    many = {a: {b: {0: "connected", 1: "down"} for b in names if b != a} for a in names}
    lines = status_tables.format_matrix_table(many | {"n11": None})
    assert lines[0] == "link 0: up"
    assert lines[1] == f"link 1: DOWN between {format_message('all-nodes')}"
    assert lines[-1] == "no report from n11"
    many["n03"]["n01"][0] = many["n04"]["n05"][0] = many["n05"]["n04"][0] = "down"
    assert status_tables.format_matrix_table(many)[0] == "link 0: DOWN between n01-n03, n04-n05"


def test_matrix_of_nodes_that_tell_nothing():
    assert status_tables.format_matrix_table({"pve1": None}) == ["no node reports its links"]
    assert status_tables.format_matrix_table({"pve1": {"pve2": {}}, "pve2": None})[2].split() == [
        "pve1",
        ".",
        "none",
    ]


def test_findings_wrap_and_tell_the_remedy():
    item = finding("stage-failed", "word " * 40, remedy="do this", forceable=True)
    lines = render.format_report({"do": "x", "findings": [item]})[2:]
    assert all(len(line) <= wrapping.WIDTH for line in lines)
    assert lines[0].startswith("ERROR stage-failed: word")
    assert lines[-1] == "    -> do this; or go on anyway: force=stage-failed"


def test_steps_table_is_short():
    step = {
        "number": 1,
        "act": "local",
        "version": 6,
        "text": "add link 2",
        "deadline_s": 20,
        "wait": {"connected": {2: [["a", "b"]], 10: [["a", "b"]], 1: []}, "quorate": True, "writable": True},
    }
    assert tables.format_steps_table([step, step | {"wait": {}}])[2].endswith(
        "link 2, 10 up; quorum; /etc/pve  20 s"
    )
    assert "version" in tables.format_steps_table([step | {"wait": {}}])[2]


def test_checklist():
    items = [
        {"item": "quorum", "ok": True, "seen": "ok on 2 nodes", "expected": ""},
        {"item": "versions", "ok": False, "seen": "5, 6", "expected": "one"},
    ]
    assert tables.format_checklist_table(items) == [
        "FAIL  versions  5, 6; expected: one",
        "ok    quorum    ok on 2 nodes",
    ]
    folded = ["FAIL  versions  5, 6; expected: one", "ok    quorum"]
    assert tables.format_checklist_table(items, fold_passed=True) == folded
    assert tables.format_checklist_table(items[:1], fold_passed=True) == [
        "exit checklist: all 1 checks passed"
    ]
    assert tables.format_checklist_table([]) == ["the exit checklist could not be run"]


def test_equal_diffs_are_shown_once():
    report = {
        "do": "plan",
        "cluster": "prod",
        "layout": "x",
        "summary": "s",
        "steps": [],
        "findings": [],
        "diffs": {
            "pve1": "--- /etc/a\n+++ /etc/a\n+x",
            "cluster": "--- /etc/b\n+++ /etc/b\n+x",
            "pve2": "+y",
        },
    }
    text = "\n".join(render.format_report(report))
    assert text.count("  +x") == 1
    assert "in the cluster file, the local file of pve1:" in text and "in the local file of pve2:" in text


def test_a_refusal_before_anything_was_asked_renders_for_every_function():
    item = finding("argument-unknown", "no such argument", remedy="correct it")
    for do in ("status", "plan", "apply", "verify", "journal"):
        lines = render.format_report(
            {"do": do, "findings": [item], "result": "refused", "summary": "refused"}
        )
        assert lines[0] == f"corosync.{do}: refused"
        assert "ERROR argument-unknown: no such argument" in lines


def test_a_failed_run_fits_a_screen_and_says_how_to_go_on():
    report = {
        "do": "apply",
        "cluster": "prod",
        "layout": "degraded",
        "result": "failed",
        "retcode": 1,
        "summary": "stopped in step 1 of 5",
        "steps": [],
        "state": [state()],
        "matrix": {"pve1": None},
        "done": [
            {
                "number": 1,
                "text": "add link 2",
                "ok": False,
                "seconds": 3.0,
                "nodes": {"pve1": "ok", "pve2": "gone"},
            }
        ],
        "findings": [
            finding("step-failed", "step 1: pve2: gone"),
            finding("step-failed", "only told", severity="info"),
        ],
        "next": commands.next_commands("degraded", ["nominal"]),
    }
    lines = render.format_report(report)
    text = "\n".join(lines)
    assert lines[0] == "prod, layout degraded: stopped in step 1 of 5"
    assert (
        "FAILED on pve2" in text and "the cluster is in this state now:" in text and "only told" not in text
    )
    assert lines[-1] == "go back: salt-run corosync.apply nominal"
    assert len(lines) <= 24


def test_a_rebuild_ends_with_its_proof_or_names_what_is_open():
    """The node is back, and a replication job of others is not well: the item is named, brief or not."""
    good = {"item": "quorum", "ok": True, "seen": "ok on 3 nodes", "expected": ""}
    bad = {"item": "replication", "ok": False, "seen": "pve1: job 100-0 failed", "expected": "all ran well"}
    report = {"do": "rebuild", "cluster": "prod", "layout": "nominal", "summary": "pve3 is a member"}
    report |= {"done": [{"number": 1, "text": "names", "ok": True, "nodes": {"pve3": "ok"}, "seconds": 1.0}]}
    rebuilt = report | {"result": "rebuilt", "checklist": [good], "findings": []}
    assert render.format_report(rebuilt) == [
        "prod, layout nominal: pve3 is a member",
        "",
        "exit checklist: all 1 checks passed",
    ]
    failed = report | {"result": "failed", "checklist": [good, bad], "findings": [], "next": ["go on: so"]}
    text = "\n".join(render.format_report(failed | {"brief": True}))
    assert "FAIL  replication  pve1: job 100-0 failed; expected: all ran well" in text
    assert "names" in text and text.endswith("go on: so")


def test_journal():
    row = {
        "jid": "2026",
        "cluster": "prod",
        "layout": "x",
        "result": "reached",
        "seconds": None,
        "begun": "2026-12-22 15:08:12",
    }

    def cells(**more):
        return render.format_report({"do": "journal", "runs": [row | more]})[2].split()

    assert cells() == ["2026", "12-22", "15:08", "?", "to", "x", "ok", "?"], "an earlier release's"
    orchestrated = "salt-run state.orchestrate corosync.orch.failover pillar='{}'"
    assert cells(by="watch", command=orchestrated)[3:5] == ["watch", "orch.failover"]
    assert cells(by="root", command="salt-run corosync.apply skip=pve3")[3:6] == ["root", "apply", "x"]
    lines = render.format_report({"do": "journal", "runs": [row, row | {"cluster": "test"}]})
    assert [line.split()[1] for line in lines[2:4]] == ["prod", "test"]
    assert render.format_report({"do": "journal", "runs": []}) == ["no run is in the journal"]


def test_the_journal_never_breaks_a_run_that_is_to_be_copied():
    jid = "20261126171307678692"
    row = {"jid": jid, "cluster": "prod-with-a-name", "layout": "degraded", "result": "interrupted"}
    row |= {"seconds": 1234.5, "begun": "2026-11-26 17:13:07"}
    lines = render.format_report({"do": "journal", "runs": [row]})
    assert lines[2].startswith(f"{jid}  ") and max(map(len, lines)) <= wrapping.WIDTH


def test_progress_and_answers():
    told = progress.format_line(
        "  pve1: " + "some words of what it does " * 6 + "/a" * 50, 1.5, now=0
    ).splitlines()
    assert len(told) > 2 and all(len(line) <= 80 for line in told[:-1]) and told[1].startswith(" " * 23)
    command = "salt-run corosync.journal jid=20261126171307678692"
    assert command in progress.format_line("the report is lost, it is in the journal: " + command, 1.5, now=0)
    line = progress.format_line("step 1/5", 1.234, now=0)
    assert line.endswith("   1.23s  step 1/5") and line[2] == ":"
    seconds = {"quorate": 0.9, "version": 0.05, "write": 0.01, "total": 1.0}
    assert progress.format_step_outcome("pve1", seconds, []) == "  pve1: ok (version 0.05 s, quorate 0.90 s)"
    assert progress.format_step_outcome("pve1", {}, ["not quorate"]) == "  pve1: FAILED: not quorate"
    assert progress.format_step_error("pve1", "Traceback\nboom") == "  pve1: boom"
    assert progress.format_step_error("pve1", "") == "  pve1: an empty answer"


def test_the_watch_shows_what_it_did_last_and_whether_it_has_looked_at_all():
    """Armed alone says nothing: without the beacon or the reactor nobody would ever look."""
    policy = WatchPolicy(
        "degraded", "ask", hold=5, primary_hold=30, healthy_for=600, at_most=3, boot_grace=300
    )
    state = State()
    report = {"do": "watch", "cluster": "prod", "summary": "armed", "findings": []}
    screen = " ".join(
        render.format_report(report | {"watch": summary.build_watch_status(policy, state, 9.0)})
    )
    assert "no check yet" in screen and "reactor" in screen, screen
    said = {"code": "watch-healthy", "text": "all is well", "remedy": "", "time": 7.0}
    state = State(said=said, last={"do": "failover", "layout": "degraded", "ok": True, "time": 5.0})
    screen = render.format_report(report | {"watch": summary.build_watch_status(policy, state, 9.0)})
    assert any(line.startswith("the watch's own last move: to layout degraded, done ") for line in screen), (
        screen
    )
    last_check = format_message("watch/last", ago="2 s", why="all is well", remedy="")
    assert f"last check: {last_check}" in screen
    assert "no check yet" not in " ".join(screen)
    paused = summary.build_watch_status(policy, State(said=said, paused_until=600.0), 9.0)
    assert paused["text"] == format_message(
        "watch/paused", seconds=591, time=timespec.format_short(600.0, 9.0)
    )
    assert not paused["last_check"]
    off = summary.build_watch_status(None, State(), 9.0)
    assert render.format_report(report | {"summary": off["text"], "watch": off}) == [f"prod: {off['text']}"]


WELL = {"kind": "healthy", "text": "prod is healthy.", "command": "", "also": []}
STATUS = {"do": "status", "in_force": [], "state": [], "matrix": {}, "findings": [], "verdict": WELL}


def test_status_shows_the_watch_where_the_pillar_has_one():
    report = STATUS | {"in_force": ["nominal"]}
    told = {"policy": {"failover": "degraded"}, "text": "armed: 0 of 3 failovers in 24 hours"}
    lines = render.format_report(report | {"watch": told})
    assert "watch: armed: 0 of 3 failovers in 24 hours" in lines
    off = {"policy": None, "text": "off: the pillar has no corosync:watch"}
    assert not [line for line in render.format_report(report | {"watch": off}) if line.startswith("watch:")]


def test_what_silent_nodes_could_not_be_asked_is_one_line():
    items = [
        {"item": "quorum", "ok": False, "seen": "", "expected": "x", "unasked": ["pve2", "pve3"]},
        {"item": "names", "ok": False, "seen": "", "expected": "x", "unasked": ["pve2", "pve3"]},
        {"item": "versions", "ok": False, "seen": "5, 6", "expected": "one"},
        {"item": "answers", "ok": True, "seen": "", "expected": ""},
    ]
    assert tables.format_checklist_table(items, fold_passed=True) == [
        "FAIL  versions  5, 6; expected: one",
        "?     pve2, pve3 could not be asked: quorum, names",
        "ok    answers",
    ]
    assert len(tables.format_checklist_table(items)) == 4


def test_a_checklist_begins_with_the_verdict_where_there_is_one():
    told = {"text": "prod has NO QUORUM.", "command": "salt-run state.orchestrate orch.failover", "also": []}
    report = {"do": "verify", "cluster": "prod", "summary": "none", "checklist": [], "verdict": told}
    lines = render.format_report(report | {"result": "not true", "findings": []})
    assert lines[:2] == ["prod has NO QUORUM.", "  salt-run state.orchestrate orch.failover"]


def test_what_the_first_line_says_does_not_stand_below_once_more():
    found = [finding("no-quorum", "no quorum on pve1"), finding("node-silent", "pve3 is silent")]
    told = {"kind": "no-quorum", "text": "prod has NO QUORUM.", "command": "", "also": []}
    text = "\n".join(render.format_report(STATUS | {"findings": found, "verdict": told}))
    assert "no quorum on pve1" not in text and "pve3 is silent" in text


EVIL = "a\x1b[2J\x1b]0;title\x07\x9b31m\x00\x7fb"


def test_no_control_character_reaches_the_terminal():
    """Whatever came past the doors: lines end, and nothing else happens."""
    item = finding("stage-failed", EVIL, remedy=EVIL)
    for report in (
        {"do": "x", "summary": EVIL, "findings": [item], "next": [f"go on: salt-run {EVIL}"]},
        {"do": "report", "text": f"{EVIL}\n{EVIL}"},
    ):
        text = "\n".join(render.format_report(report))
        assert "a31mb" in text and set(filter(lambda char: char < " " or "\x7f" <= char <= "\x9f", text)) == {
            "\n"
        }
    assert progress.format_line(EVIL, 1.0, 0).endswith("  a31mb")
    assert progress.format_step_error("pve1", EVIL) == "  pve1: a31mb"
    lacking = progress.format_step_outcome("pve1", {}, [EVIL])
    assert lacking == "  pve1: FAILED: a31mb"


def test_colours_are_added_after_that():
    colours = {"LIGHT_RED": "\x1b[1;31m", "YELLOW": "", "GREEN": "", "CYAN": "", "ENDC": "\x1b[0m"}
    report = {"do": "x", "summary": "\x1b[32mNO QUORUM"}
    assert render.add_colours(render.format_report(report), colours) == [
        "\x1b[1;31mcorosync.x: NO QUORUM\x1b[0m"
    ]


@pytest.mark.parametrize("cluster", ["prod", ""])
@pytest.mark.parametrize("reason", ["the reason", "the reason" + " is long" * 30])
def test_a_refusal_gives_its_reason_once(cluster, reason):
    item = found("device-failed", words={"error": reason, "again": "x"})
    report = {"do": "device", "cluster": cluster, "result": "refused", "findings": [item]}
    text = " ".join(render.format_report(report | {"summary": refusal([item])}))
    assert "refused, nothing was changed" in text
    assert text.count("the reason") == 1


@pytest.mark.parametrize(
    "step, is_continued",
    [
        ("WARNING: " + "storage backup and " * 5 + "Ceph stay on vrack.", False),
        ("go on: salt-run corosync.apply degraded " + "skip=pve2 " * 8, True),
    ],
)
def test_only_a_command_among_the_next_steps_is_continued_with_a_backslash(step, is_continued):
    first, _second = format_next_steps({"next": [step]})
    assert first.endswith("\\") == is_continued


@pytest.mark.parametrize("codes", [["redundancy-lost"], ["redundancy-lost", "link-dead"]])
def test_a_link_that_is_down_is_named_once(codes):
    findings = [finding(code, "link 0 is down", severity="warning") for code in codes]
    lines = render.format_report(
        {"do": "apply", "cluster": "prod", "result": "reached", "findings": findings}
    )
    assert " ".join(lines).count("link 0 is down") == 1
