"""``corosync.step``: writing a node's local file, the reload, and the stored outcomes."""

import stat
import threading
import time

import pytest
from pve_corosync.node import daemon, runs
from pve_corosync.node.step import StepExecutor
from salt.exceptions import CommandExecutionError

from lab.patience import patient
from tests.support.builders.plan_steps import BOTH, digest, local
from tests.support.fakes._corosync_world import conf

pytestmark = pytest.mark.slow


def test_a_step_needs_its_run_staged(node):
    with pytest.raises(CommandExecutionError, match="run run1 is not staged on this node"):
        node.salt["corosync.step"]("run1", local())
    assert node.local.read_text() == conf(5) and node.salt["corosync.outcome"]("run1", 1) is None


def test_a_file_that_was_not_staged_is_checked_before_it_is_written(staged):
    with pytest.raises(CommandExecutionError, match="corosync -t refuses .*Missing closing brace"):
        staged.salt["corosync.step"]("run1", local(2, conf(7, extra="  x: REFUSED\n"), 7))
    assert staged.local.read_text() == conf(5)


def test_local_writes_reloads_and_reads_back(staged):
    outcome = staged.salt["corosync.step"]("run1", local(), "pve2")
    assert outcome["ok"] is True and outcome["error"] == "" and outcome["missing"] == [], outcome
    assert (outcome["node"], outcome["txn"], outcome["number"], outcome["act"]) == (
        "pve1",
        "run1",
        1,
        "local",
    )
    assert outcome["seen"] == {
        "version": 6,
        "connected": {0: {"pve2": True}, 2: {"pve2": True}},
        "quorate": True,
        "ring_id": "1.1e",
        "writable": True,
    }
    assert staged.local.read_text() == BOTH
    assert stat.S_IMODE(staged.local.stat().st_mode) == 0o644
    assert [backup.read_text() for backup in staged.backups] == [conf(5)]
    assert outcome["backups"] == [str(staged.backups[0])]
    seconds = outcome["seconds"]
    assert (
        seconds["write"]
        <= seconds["reload"]
        <= seconds["version"]
        <= seconds["connected"]
        <= seconds["total"]
        < 3
    )
    assert staged.cluster.read_text() == conf(5), "a local step leaves the cluster file alone"
    assert staged.salt["corosync.backups"]() == {
        "corosync.conf.local": [{"path": str(staged.backups[0]), "version": 5}],
        "corosync.conf.cluster": [],
    }


def test_a_repeated_step_returns_the_stored_outcome_and_acts_no_more(staged):
    first = staged.salt["corosync.step"]("run1", local())
    calls = staged.calls()
    assert staged.salt["corosync.step"]("run1", local()) == first
    assert staged.salt["corosync.outcome"]("run1", "1") == first
    assert staged.calls() == calls
    assert staged.salt["corosync.outcome"]("run1", 2) is None


def test_a_call_that_comes_twice_at_once_acts_once(staged):
    collected = []
    threads = [
        threading.Thread(target=lambda: collected.append(staged.salt["corosync.step"]("run1", local())))
        for _ in range(2)
    ]
    staged.salt.run(runs.holder)
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(patient(20))
    assert collected[0] == collected[1] and len(staged.calls("corosync-cfgtool")) == 1


def test_the_outcome_shows_whether_a_step_is_under_way(staged):
    outcome = staged.salt["corosync.outcome"]
    assert outcome("run1", 1, wait=5) is None, "nobody works on it: it is not waited for"
    entry = local(connected=(0, 3), deadline_s=3)
    work = threading.Thread(target=lambda: staged.salt["corosync.step"]("run1", entry))
    work.start()
    try:
        while outcome("run1", 1, wait=0.1) is None:
            time.sleep(0.05)
        assert outcome("run1", 1, wait=0.1) == {"under_way": True} and outcome("run1", 1) is None
        result = outcome("run1", 1, wait=30)
    finally:
        work.join()
    assert result["missing"] and not result["ok"]


def test_a_step_ends_when_the_master_gives_up_this_one_and_its_file_stays(staged):
    give_up = staged.salt["corosync.give_up_step"]
    entry = local(connected=(0, 3), deadline_s=60)
    work = threading.Thread(target=lambda: staged.salt["corosync.step"]("run1", entry))
    assert give_up("run0", 1) is None
    work.start()
    try:
        while work.is_alive() and not staged.calls("corosync-cfgtool"):
            time.sleep(0.05)
        assert give_up("run1", 2, wait=0.5) == {"under_way": True}
        outcome = give_up("run1", 1, wait=30)
    finally:
        work.join()
    assert (outcome["ok"], outcome["code"]) == (False, "carrier-failed")
    assert staged.local.read_text() == BOTH


def test_a_missed_reload_is_repeated(staged):
    staged.daemon(lost_reloads=1)
    outcome = staged.salt["corosync.step"]("run1", local(deadline_s=6))
    assert outcome["ok"], outcome
    assert len(staged.calls("corosync-cfgtool")) == 2


def test_a_daemon_that_shows_the_new_version_a_moment_late_fails_no_step(staged, monkeypatch):
    versions = iter([5] * 3)
    monkeypatch.setattr(daemon, "read_running_version", lambda: next(versions, 6))
    outcome = staged.salt["corosync.step"]("run1", local())
    assert outcome["ok"], outcome


@pytest.mark.parametrize("quiet", [False, True])
def test_a_refused_file_is_taken_back(staged, quiet):
    staged.daemon(refusals=2, quiet_refusal=quiet)
    outcome = staged.salt["corosync.step"]("run1", local())
    assert outcome["ok"] is False
    assert (
        "corosync refused version 6" in outcome["error"]
        and "version 5, is back and reloaded" in outcome["error"]
    )
    assert staged.local.read_text() == conf(5)
    assert outcome["seen"]["version"] == 5
    assert len(staged.calls("corosync-cfgtool")) == 3, "the last one repairs cmap"
    assert staged.salt["corosync.outcome"]("run1", 1) == outcome


@pytest.mark.parametrize("left", [None, "\0" * 64], ids=["no file", "only NULs"])
def test_what_a_crash_has_left_is_replaced_and_not_restored_after_a_refusal(staged, left):
    staged.local.unlink()
    if left:
        staged.local.write_text(left)
    staged.daemon(refusals=2)
    outcome = staged.salt["corosync.step"]("run1", local(starts_from=[digest(left or conf(5))]))
    assert not outcome["ok"] and staged.local.read_text() == BOTH


def test_one_refusal_is_not_final(staged):
    staged.daemon(refusals=1)
    assert staged.salt["corosync.step"]("run1", local())["ok"]


def test_a_deferred_reload_is_no_refusal(staged):
    """After a cut Corosync waits for the vote of a quorum device, and says "try again" (exec/ipc_glue.c)."""
    staged.daemon(syncs_until=time.time() + 1.5)
    outcome = staged.salt["corosync.step"]("run1", local())
    assert outcome["ok"] and staged.local.read_text() == BOTH, outcome["error"]


def test_a_reload_deferred_until_the_deadline_restores_no_file(staged):
    staged.daemon(syncs_until=time.time() + 60)
    outcome = staged.salt["corosync.step"]("run1", local(deadline_s=1))
    assert not outcome["ok"] and "CS_ERR_TRY_AGAIN" in outcome["error"] and "refused" not in outcome["error"]
    assert staged.local.read_text() == BOTH


def test_a_reload_that_hangs_until_the_deadline_is_neither_awaited_nor_repeated(staged, monkeypatch):
    events = []

    def hang(timeout):
        events.append(timeout)
        time.sleep(timeout)
        return {"ok": False, "refused": False, "running": True, "error": "did not end"}

    monkeypatch.setattr(daemon, "reload", hang)
    monkeypatch.setattr(daemon, "read_running_version", lambda: events.append("version") or 5)
    monkeypatch.setattr(StepExecutor, "record_state", lambda _self: None)
    assert not staged.salt["corosync.step"]("run1", local(deadline_s=1))["ok"]
    assert events == [1, "version"]


def test_a_stopped_daemon_gets_the_file_and_is_reported(staged):
    staged.daemon(running=False)
    outcome = staged.salt["corosync.step"]("run1", local())
    assert outcome["ok"] is False and "systemctl start corosync" in outcome["error"]
    assert staged.local.read_text() == BOTH, "it must not start with the older file"


def test_a_missing_effect_is_named_at_the_deadline(staged):
    staged.daemon(dead_links=[2], quorate=False)
    staged.mount(writable=False)
    outcome = staged.salt["corosync.step"]("run1", local(deadline_s=1, remove=[0]))
    assert outcome["ok"] is False
    assert outcome["missing"] == [
        "link 2 to pve2 not connected",
        "link 0 is still configured in the running daemon",
        "not quorate",
        "/etc/pve is read-only: this partition is not quorate",
    ]
    assert outcome["error"].startswith("not seen within 1 s: link 2 to pve2")
    assert outcome["code"] == "timed-out"
    assert 1 <= outcome["seconds"]["total"] < 6
    assert "connected" not in outcome["seconds"] and outcome["seconds"]["version"] < 3
    assert staged.local.read_text() == BOTH, "the daemon runs it: it stays"


def test_a_node_that_is_still_cut_off_passes_a_step_that_awaits_no_quorum(staged):
    staged.daemon(quorate=False)
    staged.mount(writable=False)
    outcome = staged.salt["corosync.step"]("run1", local(wait={"quorate": False, "writable": False}))
    assert outcome["ok"], outcome


def test_pairs_of_others_and_links_that_are_not_asked_for_do_not_count(staged):
    staged.daemon(dead_links=[2])
    entry = local(connected=[0])
    entry["wait"]["connected"]["2"] = [["pve2", "pve3"]]
    assert staged.salt["corosync.step"]("run1", entry)["ok"]


@pytest.mark.parametrize("version", [6, 9])
def test_a_version_that_is_not_above_the_local_file_is_refused(staged, version):
    staged.local.write_text(conf(version))
    outcome = staged.salt["corosync.step"]("run1", local(starts_from=[digest(conf(version))]))
    assert outcome["ok"] is False and f"has version {version}" in outcome["error"]
    assert staged.local.read_text() == conf(version) and staged.calls("corosync-cfgtool") == []


def test_a_file_that_is_there_already_is_reloaded_and_not_backed_up(staged):
    staged.local.write_text(BOTH)
    backups = staged.backups
    assert staged.salt["corosync.step"]("run1", local())["ok"]
    assert staged.backups == backups


@pytest.mark.nightly
def test_only_the_last_twenty_backups_stay(node):
    node.salt["corosync.stage"]("run1", [local()], ttl=60)
    for version in range(6, 29):
        text = conf(version)
        assert node.salt["corosync.step"]("run1", local(version, text, version, [0]))["ok"]
    kept = node.salt["corosync.backups"]()["corosync.conf.local"]
    assert [copy["version"] for copy in kept] == list(range(8, 28))


def test_outcomes_hold_no_more_than_fifty(staged):
    folder = staged.root / "var/lib/pve-corosync/outcomes"
    folder.mkdir(parents=True)
    for number in range(60):
        (folder / f"old-{number}.json").write_text("{}")
    staged.salt["corosync.step"]("run1", local())
    assert len(list(folder.iterdir())) == 50 and (folder / "run1-1.json").exists()
    assert "the-secret" not in (folder / "run1-1.json").read_text()
