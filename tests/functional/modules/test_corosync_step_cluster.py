"""``corosync.step``: writing the cluster file, also after an edit by hand or with a stalled pmxcfs."""

import fcntl
import itertools
import threading
import time

import pytest
from pve_corosync.api.settings import parse_settings
from pve_corosync.cluster.step_outcome import TIMED_OUT
from pve_corosync.node import cluster_file, daemon, etc_pve_client, files, runs
from pve_corosync.node.step import GRACE_S

from lab.patience import patient
from tests.support.builders.plan_steps import BOTH, digest, local
from tests.support.fakes._corosync_world import VRACK, conf, step
from tests.support.fakes._pve_world import put

pytestmark = pytest.mark.slow


def write_later(node):
    """Let another node replace the cluster file in 0.7 s; return a function that tells when it did."""
    times = []

    def work():
        times.append(time.time())
        put(node.cluster, BOTH)

    timer = threading.Timer(0.7, work)
    timer.start()
    return lambda: (timer.join(patient(10)), times[0])[1]


def test_the_writer_of_a_cluster_step_replaces_the_cluster_file(staged):
    done = staged.distribute(reload=True)
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2]), "pve1")
    done()
    assert outcome["ok"] and outcome["notes"] == [], outcome
    assert staged.cluster.read_text() == BOTH == staged.local.read_text()
    assert [path.rsplit("/", 1)[1].split(".2")[0] for path in outcome["backups"]] == [
        "corosync.conf.local",
        "corosync.conf.cluster",
    ]
    assert (
        not [*staged.pve.glob("corosync.conf.*")]
        and not (staged.pve / "priv/lock/file-corosync_conf").exists()
    )


def test_a_cluster_step_keeps_a_file_that_pmxcfs_replaced_first(staged):
    staged.local.write_text(BOTH)
    staged.cluster.write_text(BOTH)
    assert staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2]), "pve2")["ok"]
    assert [backup.read_text() for backup in staged.backups] == [conf(5)]


def test_a_cluster_step_reaches_a_node_that_has_lost_its_local_file(staged):
    staged.local.unlink()
    done = staged.distribute(reload=True)
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2]), "pve1")
    done()
    assert outcome["ok"] and staged.local.read_text() == BOTH, outcome


def test_a_cluster_step_fails_if_the_daemon_runs_another_file_of_its_version(staged):
    staged.local.write_text(BOTH + "# by hand\n")
    staged.reload(BOTH)
    assert not staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2]), "pve2")["ok"]


def test_a_late_cluster_step_is_reported_before_the_runner_gives_up(staged):
    times = parse_settings(None)
    assert GRACE_S + 14 < times["step_margin"] + times["outcome_patience"]

    with open(staged.root / "var/lock/pvecm.lock", "ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        outcome = staged.salt["corosync.step"]("run1", step(1, "publish", BOTH, 6, deadline_s=1), "pve1")
    assert outcome["ok"] is False and "pvecm.lock is held" in outcome["error"], outcome

    staged.local.write_text(BOTH)
    staged.tool("systemctl", 'if [ "$1" = restart ]; then exec sleep 60; fi; echo ActiveState=active')
    outcome = staged.salt["corosync.step"](
        "run1", step(2, "restart", BOTH, 6, deadline_s=1), "pve1", phase="restart"
    )
    assert outcome["ok"] is False and "did not end within 4 s, and goes on" in outcome["error"], outcome


@pytest.mark.parametrize(("is_armed", "limit_s"), [(False, 45), (True, 32)])
def test_a_hanging_write_leaves_time_for_a_failover_while_ha_is_armed(staged, monkeypatch, is_armed, limit_s):
    timeouts = []

    def hang(_text, timeout, **_how):
        timeouts.append(timeout)
        raise files.Failed("no answer")

    monkeypatch.setattr(cluster_file, "write", hang)
    if is_armed:
        (staged.root / "run/watchdog-mux.active").mkdir(parents=True)
    assert not staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, deadline_s=30), "pve1")["ok"]
    assert limit_s - 10 < timeouts[0] <= limit_s


def test_the_other_nodes_wait_for_the_file_of_a_cluster_step(staged):
    done = staged.distribute(reload=True)
    written = write_later(staged)
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2]), "pve2")
    done()
    assert outcome["ok"] and outcome["started"] + outcome["seconds"]["version"] >= written(), outcome


def test_a_cluster_step_hardly_polls_the_daemon_before_the_reload_is_due(staged):
    """pmxcfs reloads a second after it has written the local file."""
    put(staged.cluster, BOTH)
    put(staged.local, BOTH)
    reload = threading.Timer(1.0, staged.salt.run, [daemon.reload])
    reload.start()
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2]), "pve2")
    reload.join(patient(10))
    assert outcome["ok"], outcome
    before_reload = itertools.takewhile(lambda line: "cfgtool" not in line, staged.calls("corosync-c"))
    assert 1 <= [*before_reload].count("corosync-cmapctl totem.config_version") <= 8


def test_a_cluster_step_waits_while_an_edit_in_place_leaves_the_file_empty(staged):
    done = staged.distribute(reload=True)
    staged.cluster.write_text("")
    written = write_later(staged)
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2]), "pve2")
    done()
    written()
    assert outcome["ok"] and staged.local.read_text() == BOTH, outcome


def test_a_cluster_step_repeats_a_missed_reload(staged):
    done = staged.distribute(reload=False)
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2], deadline_s=8), "pve1")
    done()
    assert outcome["ok"], outcome
    assert outcome["notes"] == ["pmxcfs wrote the local file but no reload came: reloaded here"]
    assert outcome["seconds"]["reload"] >= 2.5 and len(staged.calls("corosync-cfgtool")) == 1


def test_a_cluster_step_whose_reload_has_no_effect_ends_at_its_deadline(staged):
    staged.daemon(lost_reloads=99)
    put(staged.local, BOTH)
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2], deadline_s=1), "pve2")
    assert outcome["code"] == TIMED_OUT and not staged.calls("corosync-cfgtool"), "no reload is due yet"


def test_a_cluster_file_that_never_arrives_is_reported(staged):
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2], deadline_s=1), "pve2")
    assert outcome["ok"] is False
    assert outcome["missing"][0] == "runtime at version 5, version 6 wanted"
    assert staged.local.read_text() == conf(5)


def test_a_cluster_step_without_quorum_writes_nothing(staged):
    staged.mount(writable=False)
    outcome = staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2], deadline_s=1), "pve1")
    assert outcome["ok"] is False and "not quorate" in outcome["error"]
    assert staged.cluster.read_text() == conf(5)


def test_publish_gives_the_cluster_file_the_content_of_the_local_files(staged):
    assert staged.salt["corosync.step"]("run1", local())["ok"]
    reloads = len(staged.calls("corosync-cfgtool"))
    outcome = staged.salt["corosync.step"]("run1", step(2, "publish", BOTH, 6, [0, 2]), "pve1")
    assert outcome["ok"], outcome
    assert staged.cluster.read_text() == BOTH
    assert len(staged.calls("corosync-cfgtool")) == reloads, "nothing reloads"


def test_in_a_publish_step_the_other_nodes_wait_for_the_new_content(staged):
    assert staged.salt["corosync.step"]("run1", local())["ok"]
    written = write_later(staged)
    outcome = staged.salt["corosync.step"]("run1", step(2, "publish", BOTH, 6), "pve2")
    assert outcome["ok"] and outcome["started"] + outcome["seconds"]["publish"] >= written(), outcome
    staged.cluster.write_text(conf(7))
    outcome = staged.salt["corosync.step"]("run1", step(3, "publish", BOTH, 6, deadline_s=1), "pve2")
    assert outcome["missing"] == ["/etc/pve/corosync.conf has version 7, version 6 wanted"]


def test_a_publish_step_reports_a_missing_cluster_file(staged):
    staged.reload(BOTH)
    staged.cluster.unlink()
    outcome = staged.salt["corosync.step"]("run1", step(1, "publish", BOTH, 6, deadline_s=0.2), "pve2")
    assert outcome["code"] == "timed-out"


def test_a_hand_edit_between_plan_and_stage_is_found_before_anything_is_changed(node):
    entry = local(starts_from=[digest(conf(5))])
    node.local.write_text(conf(5) + "# by hand\n")
    ret = node.salt["corosync.stage"]("run1", [entry])
    assert ret["ok"] is False and ret["checks"][-1]["code"] == "file-edited"
    assert "changed by someone else since the plan was made" in ret["checks"][-1]["text"]
    assert node.salt.run(runs.holder) is None
    node.local.write_text(conf(5))
    assert node.salt["corosync.stage"]("run1", [entry])["ok"]


def test_a_hand_edit_between_stage_and_step_is_not_overwritten(staged):
    entry = local(starts_from=[digest(conf(5))])
    staged.local.write_text(conf(5) + "# by hand\n")
    outcome = staged.salt["corosync.step"]("run1", entry)
    assert (
        outcome["ok"] is False and outcome["code"] == "file-edited" and "by hand" in staged.local.read_text()
    )
    staged.cluster.write_text(conf(5) + "# by hand\n")
    entry = step(2, "publish", BOTH, 6, starts_from=[digest(conf(5))])
    outcome = staged.salt["corosync.step"]("run1", entry, "pve1")
    assert outcome["code"] == "file-edited" and "/etc/pve/corosync.conf was changed" in outcome["error"]
    assert "by hand" in staged.cluster.read_text()


def test_what_the_run_itself_wrote_is_no_hand_edit(staged):
    assert staged.salt["corosync.step"]("run1", local(starts_from=[digest(conf(5))]))["ok"]
    assert staged.salt["corosync.stage"]("run1", [local(starts_from=[digest(conf(5))])])["ok"]
    seven = conf(7, {0: VRACK})
    outcome = staged.salt["corosync.step"]("run1", local(2, seven, 7, [0], starts_from=[digest(conf(5))]))
    assert outcome["ok"], outcome


@pytest.mark.nightly
def test_a_pmxcfs_that_stands_still_for_some_seconds_does_not_fail_a_step(staged, monkeypatch):
    """Reads had 3 s, whatever time the step had."""
    staged.before_the_program(monkeypatch, "time.sleep(4)")
    timer = threading.Timer(5, monkeypatch.undo)  # after its first request it answers as ever
    collected = []
    thread = threading.Thread(
        target=lambda: collected.append(staged.salt.run(cluster_file.write, BOTH, wait=30, timeout=60))
    )
    staged.salt.run(runs.holder)
    thread.start()
    timer.start()
    thread.join(patient(30))
    timer.join()
    assert collected and collected[0]["changed"] and staged.cluster.read_text() == BOTH


def test_a_file_that_may_still_arrive_is_reported_until_a_later_one_has(staged):
    assert "sent" not in staged.salt["corosync.facts"]()
    staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2], deadline_s=0.2), "pve2")
    assert staged.salt["corosync.facts"]()["sent"] == {digest(BOTH): 6}

    left_by_killed_writer = staged.pve / "priv/lock/file-corosync_conf"
    left_by_killed_writer.mkdir(parents=True)
    done = staged.distribute(reload=True)
    written = write_later(staged)
    outcome = staged.salt["corosync.step"]("run1", step(2, "cluster", BOTH, 6, [2]), "pve2")
    done()
    written()
    assert outcome["ok"] and not left_by_killed_writer.exists(), "the writer is another node now"
    assert "sent" not in staged.salt["corosync.facts"]()


def test_a_step_frees_no_lock_unless_a_write_was_aborted(staged):
    """``pvecm qdevice`` works under this lock without taking the one on its node."""
    lock = staged.pve / "priv/lock/file-corosync_conf"
    lock.mkdir(parents=True)
    staged.local.write_text(BOTH)
    staged.reload(BOTH)
    assert staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2]), "pve2")["ok"]
    assert lock.exists()


def test_a_step_ends_although_the_lock_of_an_earlier_write_cannot_be_freed(staged, monkeypatch):
    def refuse(_timeout):
        assert next(attempts) < 10, "the step has outlasted its deadline"
        raise etc_pve_client.NoAnswer("no quorum")

    attempts = itertools.count()
    staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2], deadline_s=0.2), "pve2")
    monkeypatch.setattr(etc_pve_client, "clean_up", refuse)
    outcome = staged.salt["corosync.step"]("run1", step(2, "cluster", BOTH, 6, [2], deadline_s=0.5), "pve2")
    assert outcome["code"] == TIMED_OUT, outcome


def test_a_local_step_does_not_forget_a_file_that_may_still_arrive(staged):
    staged.salt["corosync.step"]("run1", step(1, "cluster", BOTH, 6, [2], deadline_s=0.2), "pve2")
    assert staged.salt["corosync.step"]("run1", local(2, conf(7), 7, [0]))["ok"]
    assert staged.salt["corosync.facts"]().get("sent") == {digest(BOTH): 6}
