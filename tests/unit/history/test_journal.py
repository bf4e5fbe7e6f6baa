"""history.journal: a past run in short, also where it has several phases."""

import pytest
from pve_corosync.history import journal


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
