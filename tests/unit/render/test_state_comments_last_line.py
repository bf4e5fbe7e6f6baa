"""The last line of an orchestration: where the cluster is, or what is open and the next command."""

import contextlib
import subprocess
import sys

import pytest
from pve_corosync.render import state_comments, wrapping

from tests.support.builders.plain_findings import finding

AGAIN = "salt-run state.orchestrate orch.failover"
HEAD = {"cluster": "prod", "layout": "degraded", "command": AGAIN, "findings": [], "retcode": 0}
ITEMS = [{"item": str(number), "ok": True, "seen": "", "expected": ""} for number in range(19)]
DEAD = finding(
    "link-dead", "link 1 is dead", severity="warning", remedy="repair vrack; it comes back by itself"
)
BAD = finding("stage-failed", "pve2: refused", remedy="correct it")
SILENT = finding("rebuild-silent", "pve2 gave no facts", command="salt pve2 test.ping")
VERDICT = {"kind": "no-quorum", "text": "prod has NO QUORUM. Way out:", "command": AGAIN, "also": []}


@pytest.mark.parametrize(
    ("report", "lines"),
    [
        ({"do": "verify", "checklist": ITEMS}, ["prod is on degraded, all 19 checks passed"]),
        (
            {"do": "verify", "checklist": ITEMS, "findings": [DEAD]},
            ["prod is on degraded, all 19 checks passed", "Open: repair vrack; it comes back by itself"],
        ),
        ({"do": "rebuild", "checklist": ITEMS, "summary": "pve2 is a member"}, ["prod: pve2 is a member."]),
        (
            {"do": "apply", "result": "test", "summary": "5 steps"},
            ["Nothing was changed. To do it:", f"  {AGAIN}"],
        ),
        (
            {
                "do": "replicate",
                "phase": "replication",
                "result": "failed",
                "retcode": 1,
                "summary": "100-0 failed",
            },
            ["prod, replication: 100-0 failed. Go on:", f"  {AGAIN}"],
        ),
        (
            {"do": "apply", "result": "refused", "retcode": 1, "summary": "refused: pve2", "findings": [BAD]},
            ["prod, links: refused: pve2. Next: correct it"],
        ),
        (
            {"do": "rebuild", "result": "refused", "retcode": 1, "summary": "refused", "findings": [SILENT]},
            ["prod, rebuild: refused. Next:", "  salt pve2 test.ping"],
        ),
        ({"do": "apply", "retcode": 1, "summary": "x", "verdict": VERDICT}, [VERDICT["text"], f"  {AGAIN}"]),
    ],
)
def test_the_last_line_names_the_state_of_the_cluster(report, lines):
    summary = HEAD | {"result": "done", "summary": ""} | report
    assert state_comments.format_ending(summary) == lines
    assert max(map(len, lines)) <= wrapping.WIDTH


def test_the_last_line_follows_all_other_output_of_the_process():
    pytest.importorskip("salt")
    code = """
import logging
from _states import corosync_orch as state
state.__context__, state.__opts__ = {}, {"fun": "state.orchestrate"}
state._keep_last_word({"retcode": 0, "end": ["links are done"]})
state._keep_last_word({"retcode": 1, "end": ["it failed:", "  go on"]})
state._keep_last_word({"retcode": 0, "end": ["all is well"]})
state.__context__, state.__opts__ = {}, {}
state._keep_last_word({"retcode": 0, "end": ["a master's own thread has no terminal"]})
class Unclosed:
    def __del__(self):
        logging.warning("unclosed")
left = Unclosed()
print("Summary for master")
"""
    call = [sys.executable, "-c", code]
    done = subprocess.run(
        call,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=True,
        env={"PYTHONPATH": ":".join(sys.path)},
    )
    assert done.stdout == "Summary for master\n\nit failed:\n  go on\n"


@pytest.mark.parametrize(
    "output, stderr, count",
    [(None, "screen", 0), ("json", "screen", 1), (None, "log", 1)],
)
def test_the_comment_repeats_the_last_line_only_for_another_reader(
    output, stderr, count, tmp_path, monkeypatch
):
    pytest.importorskip("salt")
    from _states import corosync_orch as state

    monkeypatch.setattr(state, "__context__", {"corosync_run.last": {}}, raising=False)
    monkeypatch.setattr(state, "__opts__", {"fun": "state.orchestrate", "output": output}, raising=False)
    failure = {"retcode": 1, "result": "failed", "summary": "", "verdict": VERDICT}
    report = state_comments.shorten_report(HEAD | failure)
    with open(tmp_path / "screen", "a") as out, open(tmp_path / stderr, "a") as err:
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
            state._keep_last_word(report)
    assert report["report"].count(VERDICT["text"]) == count and VERDICT["text"] in report["end"]
