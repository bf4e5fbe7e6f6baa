"""history.journal: a past run in short, also where it has several phases."""

import pytest
from pve_corosync.history import journal
from pve_corosync.pillar.config import load_config
from pve_corosync.verification import checklist

from tests.support.simulator.simulated_cluster import pillar


def lines_of(*rows):
    lines = []
    for at, (phase, result) in enumerate(rows):
        head = {"jid": 7, "cluster": "prod", "time": 100.0 + at}
        lines.append(head | {"event": "begun", "layout": "degraded"} | ({"phase": phase} if phase else {}))
        if result:
            end = {"event": "ended", "result": result, "seconds": {"total": 2.0}, "codes": [f"c{at}"]}
            lines.append(head | end | {"summary": f"{phase or 'links'}: {result}"})
    return lines


@pytest.mark.parametrize(
    "rows, idle, result",
    [
        ([("", "reached")], True, "reached"),
        ([("", None)], True, "broken off"),
        ([("", None)], False, "under way"),
        ([("", "reached"), ("services", "already"), ("exit checklist", "true")], True, "reached"),
        ([("", "already"), ("replication", "done"), ("exit checklist", "true")], True, "already"),
        ([("", "reached"), ("services", "failed"), ("exit checklist", "true")], True, "failed"),
        ([("", "reached"), ("exit checklist", "not true")], True, "not true"),
        ([("", "reached"), ("primary network", "refused")], True, "failed"),
        ([("", "already"), ("certificates", "done"), ("exit checklist", "true")], True, "reached"),
        ([("", "refused")], True, "refused"),
        ([("", "withdrawn")], True, "withdrawn"),
        ([("", "withdrawn"), ("", "reached"), ("services", "already")], True, "reached"),
        ([("", "reached"), ("services", None)], True, "broken off"),
    ],
)
def test_the_result_of_a_run(rows, idle, result):
    assert journal.summarize_run(lines_of(*rows), idle)["result"] == result


def test_a_run_of_several_phases_is_one_row():
    row = journal.summarize_run(lines_of(("", "reached"), ("services", "already")), True)
    assert (row["jid"], row["seconds"], row["codes"], row["ended_at"]) == ("7", 4.0, ["c0", "c1"], 101.0)
    assert [phase["phase"] for phase in row["phases"]] == ["links", "services"]


@pytest.mark.parametrize(
    "before, after, gap, changes, same",
    [
        ([("", "reached")], [("", "already"), ("services", "done")], 15, {}, True),  # the watch
        ([("", "failed")], [("", "reached")], 600, {}, True),  # its next try
        (
            [("", "reached"), ("services", "failed"), ("exit checklist", "true")],
            [("", "already")],
            15,
            {},
            True,
        ),
        ([("", None)], [("", "reached")], 5, {}, True),
        ([("", "reached")], [("", "already")], 3600, {}, False),
        ([("", "reached"), ("exit checklist", "true")], [("", "already")], 15, {}, False),
        ([("", "reached")], [("probe", "done")], 15, {}, False),
        ([("", "reached")], [("", "reached")], 15, {"layout": "nominal"}, False),
    ],
)
def test_runs_about_one_outage(before, after, gap, changes, same):
    lines = [line | {"time": line["time"] + gap + len(before)} | changes for line in lines_of(*after)]
    assert journal.is_continuation(lines, lines_of(*before)) is same


@pytest.mark.parametrize("result", ["test", "already", "failed"])
def test_a_preview_does_not_hide_an_unfinished_run(result):
    failed = journal.summarize_run(lines_of(("", "failed")), True)
    preview = lines_of(("primary network", result))
    preview[0]["test"] = True
    assert journal.find_unfinished_run([journal.summarize_run(preview, True), failed], 200.0) is failed


def test_who_ran_what():
    lines = lines_of(("", "reached"))
    assert (journal.summarize_run(lines, True)["by"], journal.summarize_run(lines, True)["command"]) == (
        "",
        "",
    )
    lines[0] |= {"by": "watch", "command": "salt-run corosync.watch_look pve1"}
    row = journal.summarize_run(lines, True)
    assert (row["by"], row["command"]) == ("watch", "salt-run corosync.watch_look pve1")


def test_a_removal_is_no_change_of_links():
    """An apply soon after it is about something else."""
    removal = lines_of(("", "removed"))
    removal[0] |= {"remove": "pve3"}
    assert journal.summarize_run(removal, True)["phases"][0]["phase"] == "remove"
    assert not journal.is_continuation(
        [line | {"time": 130.0} for line in lines_of(("", "reached"))], removal
    )


def make_error(code, text, **data):
    return {"code": code, "severity": "error", "text": text, "data": data}


def make_run(phase, result, findings=(), checks=None, layout="degraded", event=None):
    """Return the summary of a run with one phase. ``checks`` is ``{item: whether it has passed}``."""
    begun, ended = lines_of((phase, result))
    lines = [begun | {"layout": layout}]
    if checks:
        items = [{"item": name, "ok": ok, "seen": f"seen in {name}"} for name, ok in checks.items()]
        lines.append(begun | {"event": "verified", "items": items})
    if event:
        lines.append(begun | {"event": event})
    ended |= {"findings": [*findings], "codes": [item["code"] for item in findings]}
    return journal.summarize_run([*lines, ended], True)


def test_the_first_error_is_neither_a_warning_nor_forced():
    warning = make_error("a", "a warning") | {"severity": "warning"}
    findings = [
        warning,
        make_error("b", "forced", forced=True),
        make_error("c", "one"),
        make_error("d", "two"),
    ]
    assert make_run("", "failed", findings, checks={"quorum": False})["error"] == "one"


def test_a_failed_run_without_an_error_gives_its_summary_and_a_good_run_nothing():
    assert make_run("services", "failed")["error"] == "services: failed"
    assert make_run("services", "done", [make_error("a", "overridden")])["error"] == ""


def test_the_first_error_of_the_exit_checklist_is_its_first_failed_check():
    checks = {"quorum": True, "names": False, "HA": False}
    assert "seen in names" in make_run("exit checklist", "not true", checks=checks)["error"]


def make_checklist(is_ssh_ok, are_links_ok=True, **more):
    checks = {journal.LINKS_ITEM: are_links_ok, journal.SSH_ITEM: is_ssh_ok}
    return make_run("exit checklist", "true" if is_ssh_ok else "not true", checks=checks, **more)


REFUSED = make_error("ssh-refused", "refused")


@pytest.mark.parametrize(
    "run, is_failure",
    [
        (make_run("probe", "failed", [REFUSED]), True),
        (make_run("", "refused", [REFUSED]), True),
        (make_checklist(False), True),
        (make_checklist(False, layout="avoid-vrack-via-public"), True),
        (make_checklist(False, layout="nominal"), False),
        (make_checklist(False, layout="deleted"), False),
        (make_checklist(False, are_links_ok=False), False),
        (make_run("probe", "failed", [REFUSED], event=journal.INCONCLUSIVE), False),
        (make_run("probe", "failed", [REFUSED, make_error("address-absent", "")]), False),
    ],
)
def test_what_counts_as_a_failure_of_ssh_on_a_network(run, is_failure):
    assert bool(journal.find_ssh_failure([run], load_config(pillar()).layouts, "public")) is is_failure


@pytest.mark.parametrize(
    "later, is_cancelled",
    [
        (make_run("probe", "done"), True),
        (make_run("probe", "done", layout="avoid-vrack-via-public"), True),
        (make_checklist(True), True),
        (make_checklist(True, layout="nominal"), False),
        (make_run("probe", "already"), False),
        (make_run("probe", "failed", [make_error("port-busy", "")]), False),
        (make_run("", "reached", checks={journal.LINKS_ITEM: True}), False),
        (make_run("replication", "done"), False),
    ],
)
def test_what_cancels_a_failure_of_ssh(later, is_cancelled):
    failure = journal.find_ssh_failure(
        [later, make_checklist(False)], load_config(pillar()).layouts, "public"
    )
    assert (failure is None) is is_cancelled


def test_the_journal_knows_the_names_of_the_checks():
    assert {journal.SSH_ITEM, journal.LINKS_ITEM} <= checklist.ITEMS.keys()


def test_a_run_may_change_the_links_twice_in_the_same_way():
    there = lines_of(("", "reached"))
    back = [line | {"layout": "nominal"} for line in there]
    assert journal.summarize_run([*there, *back, *there], True)["result"] == "reached"
