"""fleet.parallel_runs: many clusters side by side, one summary."""

import json
import pathlib
import signal
import subprocess
import sys
import time

import pytest
from pve_corosync import render
from pve_corosync.api.errors import RunError
from pve_corosync.fleet import parallel_runs
from pve_corosync.render import wrapping

from lab.patience import patient


def shell(text):
    return ["sh", "-c", text]


def kept(row):
    """The lines of a log."""
    return pathlib.Path(row["log"]).read_text().splitlines()


def test_a_failed_run_stops_no_other_and_its_output_is_kept(tmp_path):
    collected = []
    reported = json.dumps(
        {"do": "failover", "result": "x", "retcode": 3, "summary": "no way", "cluster": "a"}
    )
    commands = {"a": shell(f"echo '{reported}'; echo err >&2; exit 3"), "b": ["/nosuch"], "c": shell("true")}
    ended = parallel_runs.side_by_side(commands, 2, tmp_path / "logs", collected.append)
    assert {name: row["retcode"] for name, row in ended.items()} == {"a": 3, "b": 127, "c": 0}
    assert kept(ended["a"]) == ["err", "a: no way"] and ended["a"]["said"] == ["a: no way"]
    assert ended["b"]["said"] == ["/nosuch: No such file or directory"] and ended["c"]["said"] == []
    assert (sum("begun" in text for text in collected), sum("ended" in text for text in collected)) == (3, 2)


def test_the_number_of_parallel_runs_is_limited(tmp_path):
    """Each notes itself while it runs, and how many it sees."""
    text = f"cd {tmp_path}; touch on-$$; ls on-* | wc -l >> seen; sleep 0.3; rm on-$$"
    parallel_runs.side_by_side(
        {str(n): shell(text) for n in range(7)}, 3, tmp_path / "logs", lambda text: None
    )
    seen = [int(line) for line in (tmp_path / "seen").read_text().split()]
    assert len(seen) == 7 and max(seen) <= 3


def test_an_interrupt_ends_the_runs_under_way_and_begins_no_other(tmp_path):
    """Their ends are not waited for: one may be in a phase that takes ten minutes."""
    text = f"trap 'echo ended >> {tmp_path}/seen; exit' TERM; echo begun >> {tmp_path}/seen; sleep 100 & wait"

    def interrupted(*_words):
        raise KeyboardInterrupt

    before, begun = signal.signal(signal.SIGALRM, interrupted), time.monotonic()
    signal.setitimer(signal.ITIMER_REAL, 1)
    try:
        with pytest.raises(KeyboardInterrupt):
            parallel_runs.side_by_side(
                dict.fromkeys("abc", shell(text)), 2, tmp_path / "logs", lambda text: None
            )
    finally:
        signal.signal(signal.SIGALRM, before)
    assert time.monotonic() - begun < patient(5)
    while (seen := (tmp_path / "seen").read_text().split()) != ["begun", "begun", "ended", "ended"]:
        assert time.monotonic() - begun < patient(5), seen
        time.sleep(0.1)


def test_a_cluster_name_that_is_no_file_name_gets_a_log(tmp_path):
    names = ["a/b", "a b", "..", "x" * 300, "-"]
    ended = parallel_runs.side_by_side(
        {n: shell("echo $0 >&2") for n in names}, 8, tmp_path, lambda text: None
    )
    assert len({row["log"] for row in ended.values()}) == len(names)
    assert all(map(kept, ended.values()))


def test_the_oldest_logs_are_deleted(tmp_path):
    for name in range(100, 100 + parallel_runs.KEPT + 2):
        (tmp_path / str(name)).mkdir()
    parallel_runs.side_by_side({}, 1, str(tmp_path / "999"), print)
    assert sorted(path.name for path in tmp_path.iterdir())[:2] == ["102", "103"]


def cluster(name, failover):
    return {"cluster": name, "ok": False, "failover": failover}


def test_clusters_in_need_get_the_failover_that_the_fleet_shows():
    def rows():
        return [cluster("a", {"skip": ["pve3"]}), cluster("b", None)]

    assert parallel_runs.chosen(["needed"], "failover", {}, rows) == {"a": {"cluster": "a", "skip": ["pve3"]}}
    assert parallel_runs.chosen(["needed"], "failover", {"skip": []}, rows)["a"]["skip"] == []
    with pytest.raises(RunError, match="never needed"):
        parallel_runs.chosen(["needed"], "nominal", {}, rows)


def test_clusters_are_named_or_refused():
    for named in ("failover", "nominal"):
        found = parallel_runs.chosen(["a", "b"], named, {"layout": "spare"}, list)
        assert found == {name: {"layout": "spare", "cluster": name} for name in "ab"}
    with pytest.raises(RunError, match="no name"):
        parallel_runs.chosen([], "failover", {}, list)


def test_without_an_orchestration_clusters_that_need_none_are_unchanged():
    """``salt-run corosync.many a,b`` failed over healthy clusters."""
    rows = [cluster("a", {"skip": ["pve3"]}), cluster("b", None) | {"ok": True}, cluster("c", None)]
    found = parallel_runs.chosen(
        ["a", "b", "c", "typo"], parallel_runs.UNNAMED, {"force": ["x"]}, lambda: rows
    )
    assert found == {
        "a": {"cluster": "a", "skip": ["pve3"], "force": ["x"]},
        "typo": {"cluster": "typo", "force": ["x"]},  # it says itself that there is none
    }
    assert parallel_runs.left_alone(["a", "b", "c", "typo"], found, lambda: rows) == rows[1:]
    assert parallel_runs.left_alone(["needed"], found, None) == []


def test_the_summary_names_the_clusters_that_were_left_alone():
    report = parallel_runs.report("failover", {}, {}, left=[cluster("b", None) | {"ok": True}])
    assert (report["retcode"], report["result"]) == (0, "done")
    assert report["summary"] == "orch.failover for 0 clusters: none needs it; left alone: b"
    report = parallel_runs.report("failover", {}, {}, left=[cluster("c", None)])
    assert report["retcode"] == 1, "something else is wrong there"
    assert report["summary"].endswith("c needs something else: salt-run corosync.fleet")


def test_a_name_is_data_in_the_command(monkeypatch):
    """And the process is one that Ctrl-C of the whole ends as its own would."""
    monkeypatch.setattr(parallel_runs, "PROGRAM", "import sys; print(sys.argv[2])")
    given = {"cluster": "x'; rm -rf / #", "skip": ["pve3", "pve4"], "why": "123"}
    words = parallel_runs.command("/etc/salt/master", "nominal", given, test=True)
    assert words[0] == sys.executable
    call = json.loads(subprocess.run(words, capture_output=True, text=True, check=True).stdout)
    assert (call["fun"], call["given"]) == ("corosync.failback", given | {"test": True})
    assert call["typed"] == ["cluster=x'; rm -rf / #", "skip=pve3,pve4", "why=123", "test=True"]


PLAN = {
    "do": "apply",
    "cluster": "a",
    "layout": "degraded",
    "result": "test",
    "retcode": 0,
    "summary": "5 steps",
    "diffs": {"cluster": "- ring0_addr"},
    "steps": [],
    "phases": [{"phase": "links", "changed": []}],
}
NOTHING = PLAN | {"result": "true", "diffs": {}}
DONE = NOTHING | {"phases": [{"phase": "links", "changed": ["add a link"]}]}
REFUSED = {
    "do": "failover",
    "result": "refused",
    "retcode": 1,
    "summary": "refused, nothing was changed: cluster 'nope' is in no pillar",
    "findings": [],
}


@pytest.fixture
def ended(tmp_path, monkeypatch):
    """How clusters ended whose processes print these reports: ``name=report``."""
    monkeypatch.chdir(tmp_path)

    def made(**reports):
        commands = {}
        for name, report in reports.items():
            (tmp_path / name).write_text(json.dumps(report))
            commands[name] = shell(f"cat {tmp_path}/{name}; exit {report['retcode']}")
        return parallel_runs.side_by_side(commands, 9, "logs", lambda text: None)

    return made


def test_a_test_run_reports_only_what_each_run_would_do(ended):
    report = parallel_runs.report("failover", ended(a=PLAN, b=NOTHING), {}, test=True)
    assert (report["result"], report["retcode"]) == ("test", 0)
    assert [step["text"] for step in report["steps"]] == ["orch.failover of a"]
    text = "\n".join(render.format_report(report | {"do": "many"}))
    assert "1 would be changed, nothing was written" in text and "- ring0_addr" in text
    assert "b: all of it" not in text
    assert parallel_runs.report("failover", ended(a=NOTHING), {}, test=True)["result"] == "done"


def test_a_long_plan_is_cut_and_says_so(ended):
    long = PLAN | {"diffs": {"cluster": "\n".join(map(str, range(200)))}}
    (row,) = parallel_runs.report("failover", ended(a=long), {}, test=True)["clusters"]
    assert len(row["said"]) == parallel_runs.PLAN + 1
    assert row["said"][-1].startswith("… ") and row["said"][-1].endswith(" lines more")


def test_the_summary_has_the_report_of_a_failed_run(ended):
    item = {"code": "x", "severity": "error", "remedy": "", "data": {}, "forceable": False}
    long = REFUSED | {"findings": [item | {"text": str(number)} for number in range(40)]}
    report = {
        row["cluster"]: row["said"]
        for row in parallel_runs.report("nominal", ended(a=REFUSED, b=long), {})["clusters"]
    }
    assert " ".join(report["a"]) == f"corosync.failover: {REFUSED['summary']}"
    assert (len(report["b"]), report["b"][1], report["b"][-1].strip()) == (
        parallel_runs.TAIL,
        "…",
        "ERROR x: 39",
    )


def test_the_summary_lists_failed_runs_first_with_the_state_of_their_clusters(ended):
    after = {"a": {"kind": "healthy", "text": "a is healthy"}}
    report = parallel_runs.report("failover", ended(a=DONE, b=REFUSED), after) | {"do": "many"}
    assert [(row["cluster"], row["changed"]) for row in report["clusters"]] == [("b", False), ("a", True)]
    assert (report["retcode"], report["summary"]) == (1, "orch.failover for 2 clusters: 1 failed, 1 done")
    lines = render.format_report(report)
    assert max(map(len, lines)) <= wrapping.WIDTH
    assert any(line.startswith("b: all of it is in logs/") for line in lines) and any(
        "healthy" in line for line in lines
    )
    assert parallel_runs.report("failover", {}, {})["retcode"] == 0
