"""adapters.master_backend: the cluster's lock on the master, the journals and the progress of runs."""

import fcntl
import io
import json
import os
import pathlib
import resource
import signal
import sys
import threading
import time

import pytest

from tests.support.builders.clusters import as_cluster, as_observed

pytest.importorskip("salt")

from pve_corosync import render
from pve_corosync.adapters import cluster_store, managed_cluster, salt_master
from pve_corosync.adapters.master import Master
from pve_corosync.api.errors import RunError
from pve_corosync.diagnosis import status
from pve_corosync.messages import format_message
from pve_corosync.pillar import reader
from pve_corosync.pillar.config import parse_pillar
from pve_corosync.run.run import Displaced
from salt.exceptions import SaltClientError, SaltReqTimeoutError

from lab.patience import patient
from tests.support.builders.plain_findings import finding
from tests.support.simulator import simulation


def site(path, jid="20261125"):
    return managed_cluster.ManagedCluster(master_of(path, jid=jid), None, None)


def master_of(path, jid="20261125", **more):
    pillar = {"corosync": {"cluster_name": "prod", "nodes": {"pve1": {}}}} | more
    master = Master(
        {"cachedir": str(path)},
        client=None,
        bus=None,
        accepted=lambda target, kind: {"pve1"},
        pillar=lambda minion: pillar,
        fire=lambda data, tag: None,
        jid=jid,
    )
    master.last_pillars = lambda minions: {}
    return master


def test_a_pillar_file_that_failed_to_render_is_reported_before_the_invalid_key(tmp_path):
    """What is missing in the key is likely to be there: a run names it, and so does the status."""
    master = master_of(tmp_path, _errors=["Rendering SLS 'nodes' failed"])
    with pytest.raises(reader.LayoutError) as error:
        managed_cluster.load_with_request(master)
    codes = [item["code"] for item in error.value.findings]
    assert codes[0] == "pillar-render" and len(codes) > 1
    seen = {"nodes": {}, "silent": ["pve1"]}
    found = managed_cluster.ManagedCluster(master, None)
    report = status.build_status("prod", parse_pillar(found.pillar), as_cluster(seen), found.findings)
    assert report["verdict"]["kind"] == "pillar" and found.findings[0]["text"] in report["summary"]
    assert report["verdict"]["also"] == [found.findings[0]["remedy"]]
    assert "salt-run pillar.show_pillar pve1" in found.findings[0]["remedy"]


def test_a_hangup_does_not_end_a_run(tmp_path):
    collected = []
    before = signal.signal(signal.SIGHUP, lambda *_: collected.append("hangup"))
    try:
        with site(tmp_path).lock():
            os.kill(os.getpid(), signal.SIGHUP)
        assert collected == []
        os.kill(os.getpid(), signal.SIGHUP)
        assert collected == ["hangup"], "the handler is back"
    finally:
        signal.signal(signal.SIGHUP, before)


def test_the_lock_is_taken_in_a_thread_too(tmp_path):
    collected = []

    def work():
        with site(tmp_path).lock():
            collected.append("locked")

    thread = threading.Thread(target=work)
    thread.start()
    thread.join(patient(10))
    assert collected == ["locked"]


def test_only_the_lock_of_a_running_process_is_reported(tmp_path):
    """A look at the lock neither keeps a run out nor makes one of a run's death."""
    one = site(tmp_path)
    facts = {"nodes": {"pve1": {"busy": {"txn": "7"}}, "pve2": {"busy": {"txn": "of another master"}}}}
    one.gather = lambda quick: (as_cluster(facts), [])
    assert cluster_store.is_idle(one.folder)
    assert as_observed(one.gather_unlocked()[0]) == facts | {"silent": []}
    with one.lock():
        pathlib.Path(one.folder, "7.jsonl").touch()
        assert not cluster_store.is_idle(one.folder) and not one.gather_unlocked()[1]
    assert cluster_store.is_idle(one.folder)
    observed, (row,) = one.gather_unlocked()
    assert (row["code"], row["severity"]) == ("run-dead", "info") and row["data"] == {"txn": "7"}
    assert [row["busy"] for row in as_observed(observed)["nodes"].values()] == [
        None,
        {"txn": "of another master"},
    ]
    with open(os.path.join(one.folder, "lock"), encoding="utf-8") as looking:
        fcntl.flock(looking, fcntl.LOCK_SH)
        timer = threading.Timer(0.15, lambda: fcntl.flock(looking, fcntl.LOCK_UN))
        timer.start()
        with one.lock():
            timer.join()


def answered(state="active", **facts):
    reported = simulation.Sim({0: "vrack"}, ["pve1", "pve2"]).observed()["nodes"]["pve1"]
    return {"pve1": {"return": reported | {"corosync": {"state": state}} | facts, "success": True}}


@pytest.mark.parametrize(
    ("answers", "asked"),
    [
        ([answered(runtime=None, quorum=None), answered(quorum=None), answered()], 3),
        ([answered("inactive", runtime=None, quorum=None)], 1),
        ([{}], 1),
        ([answered(runtime=None)] * 100, 21),
    ],
)
def test_a_node_whose_corosync_defers_its_answers_is_asked_again(tmp_path, monkeypatch, answers, asked):
    """While its membership changes it answers nobody: it is neither stopped nor without quorum."""
    one, clock, times = site(tmp_path), [0.0], []
    monkeypatch.setattr(time, "monotonic", lambda: clock[0])
    monkeypatch.setattr(time, "sleep", lambda seconds: clock.append(clock.pop() + seconds))
    one.call_nodes = lambda *_words: times.append(1) or answers[len(times) - 1]
    one.gather()
    assert len(times) == asked


def test_a_late_answer_without_corosync_is_asked_for_again_and_slow_is_a_warning(tmp_path, monkeypatch):
    """At a load of 50 the answer takes 20 s, and the node's tools may miss their 3 s."""
    one, clock, warned = site(tmp_path), [0.0], []
    answers = [answered(), answered(runtime=None)]
    monkeypatch.setattr(time, "monotonic", lambda: clock[0])
    monkeypatch.setattr(time, "sleep", lambda seconds: None)

    def publish(ids, *_call, on_response, on_silence, **_how):
        on_silence(ids, True)
        clock[0] += 20
        on_response("pve1", {})
        return answers.pop()

    one.master.publish, one.warn = publish, warned.append
    cluster, findings = one.gather()
    assert cluster.node("pve1").runs and "node-slow" in [item["code"] for item in findings]
    assert warned[0].strip() == format_message("no-answer-yet/slow", nodes=["pve1"])


@pytest.mark.parametrize(("kind", "code"), [("pillar-changed", "pillar-changed"), ("split", "attention")])
def test_an_exit_code_other_than_0_comes_with_a_finding(kind, code):
    verdict = {"kind": kind, "text": "prod is not well:", "command": "salt-run corosync.apply"}
    report = {"retcode": 1, "findings": [finding("link-alone", "a tip")], "verdict": verdict}
    item = salt_master.reported("status", lambda: report, {})["findings"][0]
    assert (item["code"], item["text"], item["command"]) == (code, "prod is not well", verdict["command"])


class Gone(io.StringIO):
    """A terminal that was closed."""

    def write(self, text):
        raise OSError(5, "Input/output error")


@pytest.mark.parametrize("closed", [False, True])
def test_progress_to_a_terminal_that_is_gone_ends_nothing(tmp_path, monkeypatch, closed):
    gone = io.StringIO() if closed else Gone()
    if closed:
        gone.close()
    monkeypatch.setattr(sys, "stderr", gone)
    backend = site(tmp_path)
    backend.progress = True
    backend.report_progress("step 1")
    backend.report_progress("step 2")
    assert backend.progress is False


def test_the_runs_with_a_journal_here_are_over(tmp_path):
    ours = site(tmp_path)
    with ours.lock() as backend:
        backend.write_journal("begun")
        assert backend.finished_runs == frozenset()
        for name in ("20261123.jsonl", "notes.txt"):
            with open(os.path.join(ours.folder, name), "w", encoding="utf-8"):
                pass
        parts = [f"20261123{n}{last}" for n in ("", "-next", "-next2", "-next3") for last in ("", "-last")]
        assert backend.finished_runs == {part + end for part in parts for end in ("", "-again", "-back")}


def test_a_journal_of_a_full_disk_lacks_the_line_that_was_cut_and_no_other(tmp_path):
    """The next one would come behind half a line, and a run that is over would count as broken off."""
    ours = site(tmp_path)
    with ours.lock() as backend:
        backend.write_journal("begun")
        before = resource.getrlimit(resource.RLIMIT_FSIZE)
        try:
            resource.setrlimit(resource.RLIMIT_FSIZE, (os.path.getsize(backend.journal) + 20, before[1]))
            with pytest.raises(OSError, match="File too large"):
                backend.write_journal("planned")
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, before)
        backend.write_journal("ended")
        backend.write_journal("ended")
        rows = cluster_store.read_journal(backend.journal)
        assert [row["event"] for row in rows] == ["begun", "ended", "ended"]


def test_two_clusters_of_like_names_do_not_keep_each_other_out(tmp_path):
    def named(name):
        master = master_of(tmp_path, corosync={"cluster_name": name, "nodes": {"pve1": {}}})
        return managed_cluster.ManagedCluster(master, None)

    with named("a.b").lock(), named("a_b").lock():
        pass


def test_a_master_that_is_killed_ends_no_run_and_the_journal_has_the_report(tmp_path, capsys):
    ours = site(tmp_path)
    with ours.lock(progress=True) as backend:

        def gone(_data, _tag):
            raise OSError("Stream is closed")

        ours.master.fire = gone
        backend.write_journal("begun")
        backend.write_journal("ended", findings=[{"code": "step-failed"}])
    said = " ".join(capsys.readouterr().err.split())
    assert said.count("cannot be reached") == 1
    assert f"it is in the journal: salt-run corosync.journal jid={backend.jid}" in said
    rows = [json.loads(line) for line in pathlib.Path(backend.journal).read_text().splitlines()]
    assert [row["event"] for row in rows] == ["begun", "ended"] and rows[1]["findings"]


@pytest.mark.parametrize(
    "error", [SaltClientError("no answer"), SaltReqTimeoutError("timed out"), OSError("Stream is closed")]
)
def test_a_master_that_cannot_be_reached_is_a_finding_and_no_traceback(error):
    def work():
        raise error

    context = {}
    report = salt_master.reported("apply", work, context)
    assert (report["retcode"], context["retcode"]) == (1, 1)
    assert report["findings"][0]["code"] == "master-failed" and str(error) in report["findings"][0]["text"]


def test_the_journal_of_an_interrupted_run_has_its_origin(tmp_path):
    ours = site(tmp_path)
    with ours.lock() as backend:
        assert backend.read_origin_layouts() == []
        earlier = pathlib.Path(backend.journal).with_name("20261124.jsonl")
        rows = [{"event": "begun"}, {"event": "planned", "origin": ["degraded"]}]
        earlier.write_text("".join(json.dumps(row) + "\n" for row in rows))
        assert backend.read_origin_layouts() == ["degraded"], "it was killed"
        rows += [{"event": "ended", "result": "reached"}]
        earlier.write_text("".join(json.dumps(row) + "\n" for row in rows))
        assert backend.read_origin_layouts() == []


# ---- which run is at work; one at a time, and what nobody typed gives way to an operator


def write(folder, jid, *events, **begun):
    """The journal of a run; its first line has what ``begun`` says."""
    folder.mkdir(parents=True, exist_ok=True)
    rows = [{"event": event, "jid": jid, "cluster": "prod", "time": time.time()} for event in events]
    (folder / f"{jid}.jsonl").write_text("".join(json.dumps(row | begun) + "\n" for row in rows))


def results(folder):
    return {row["jid"]: row["result"] for row in cluster_store.read_past_runs(folder, 9)}


def test_daily_rehearsals_hide_no_other_run(tmp_path):
    write(tmp_path, "1000", "begun", "ended", layout="degraded", result="failed")
    write(tmp_path, "1001", "begun", "ended", layout="degraded", phase="probe", result="done")
    for night in range(1002, 1030):
        write(tmp_path, str(night), "begun", "ended", layout="degraded", phase="probe", result="done")
    write(tmp_path, "1030", "begun", "ended", layout="nominal", phase="probe", result="failed")
    rows = cluster_store.read_past_runs(tmp_path, 1)
    assert [row["jid"] for row in rows] == ["1030", "1029", "1000"]


def test_the_lock_is_that_of_the_last_run(tmp_path):
    ours = site(tmp_path, "2")
    folder = pathlib.Path(ours.folder)
    write(folder, "1", "begun")
    write(folder, "2", "begun")
    with ours.lock():
        assert results(folder) == {"2": "under way", "1": "broken off"}
    assert results(folder) == {"2": "broken off", "1": "broken off"}


def test_yielding_work_is_displaced_by_the_operator_who_then_holds_the_lock(tmp_path):
    begun, heard = threading.Event(), []

    def rebuild():
        with site(tmp_path, "1").lock(gives_way=True) as asked:
            asked.stop_if_displaced()
            begun.set()
            with pytest.raises(Displaced):
                asked.sleep(5)
            heard.append(True)

    thread = threading.Thread(target=rebuild)
    thread.start()
    begun.wait(5)
    with site(tmp_path, "2").lock() as operator:
        operator.stop_if_displaced()
        with open(os.path.join(operator.folder, cluster_store.LOCK), encoding="utf-8") as file:
            assert json.load(file)["jid"] == "2"
    thread.join()
    assert heard
    with site(tmp_path, "3").lock(gives_way=True) as later:
        later.stop_if_displaced()  # the call is over


@pytest.mark.parametrize(
    ("first", "second"),
    [(False, False), (True, True), (True, False)],
    ids=["two operators", "what gives way takes no lock", "it does not give way in time"],
)
def test_a_lock_that_stays_held_names_its_run(tmp_path, monkeypatch, first, second):
    monkeypatch.setattr(cluster_store, "PREEMPTION_S", 0.5)
    with site(tmp_path, "1").lock(gives_way=first), pytest.raises(RunError) as error:
        with site(tmp_path, "2").lock(gives_way=second):
            pytest.fail("it is held")
    (item,) = error.value.findings
    assert (item["code"], item["data"]["jid"]) == ("run-under-way", "1")


def test_a_finished_run_keeps_the_newest_journals_and_those_still_in_use(tmp_path, monkeypatch):
    monkeypatch.setattr(cluster_store, "MAX_JOURNALS", 3)
    ours = site(tmp_path, "9")
    folder = pathlib.Path(ours.folder)
    for jid in range(1, 7):
        write(folder, str(jid), "begun")
        os.utime(folder / f"{jid}.jsonl", (1e9, 1e9))
    os.utime(folder / "2.jsonl")
    (folder / "notes.txt").touch()
    with ours.lock() as backend:
        backend.write_journal("begun")
        assert len(cluster_store.list_journals(str(folder))) == 7, "a run in a hurry tidies nothing up"
        backend.write_journal("ended")
    assert [path.stem for path in sorted(folder.glob("*.jsonl"))] == ["2", "5", "6", "9"]
    assert (folder / "notes.txt").exists()


def test_the_first_line_of_a_journal_has_the_user_and_the_command(tmp_path):
    ours = site(tmp_path)
    ours.master.user, ours.master.command = "root", "salt-run corosync.apply degraded"
    with ours.lock() as backend:
        backend.write_journal("begun")
        backend.write_journal("begun", by="watch")
        backend.write_journal("ended")
    first, second, last = cluster_store.read_journal(backend.journal)
    assert (first["by"], first["command"]) == ("root", "salt-run corosync.apply degraded")
    assert second["by"] == "watch" and "command" not in last


def test_a_master_without_a_pillar_prints_one_sentence_and_the_command_that_writes_one(tmp_path):
    master = master_of(tmp_path, corosync=None)
    report = salt_master.reported("status", lambda: managed_cluster.load_for_status(master, None, None), {})
    (item,) = report["findings"]
    text = " ".join(" ".join(render.format_report(report)).split())
    assert text == f"corosync.status: {item['text']} -> {item['remedy']}" and "corosync.pillar" in text


def test_a_run_does_not_wait_for_ifquery_and_a_check_does(tmp_path):
    one, calls = site(tmp_path), []
    one.call_nodes = lambda _names, _function, call, *_more: calls.append(call) or answered()
    one.gather()
    one.gather_unlocked()
    assert [call["quick"] for call in calls] == [True, False]
