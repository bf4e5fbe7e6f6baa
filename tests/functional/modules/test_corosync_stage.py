"""``corosync.stage`` and ``corosync.finish``: the check of a run's files, and its lock on a node."""

import fcntl
import json
import threading
import time

import pytest
from pve_corosync.node import runs
from salt.exceptions import CommandExecutionError, SaltInvocationError

from lab.patience import patient
from tests.support.builders.plan_steps import BOTH, local
from tests.support.fakes._corosync_world import conf, step

pytestmark = pytest.mark.slow


def test_stage_checks_each_file_once_and_takes_the_lock(node):
    steps = [step(1, "local", BOTH, 6), step(2, "publish", BOTH, 6), step(3, "cluster", conf(7), 7)]
    ret = node.salt["corosync.stage"]("run1", steps, by="admin")
    assert ret["ok"] and [check["version"] for check in ret["checks"]] == [6, 7]
    assert len(node.calls("corosync -t")) == 2
    assert node.salt["corosync.facts"]()["busy"]["txn"] == "run1"
    assert node.salt.run(runs.holder)["by"] == "admin"
    assert node.local.read_text() == conf(5)
    assert node.salt["corosync.finish"]("run1") is True
    assert node.salt.run(runs.holder) is None
    assert node.salt["corosync.finish"]("run1") is False


def test_a_change_that_removes_no_link_is_staged(node):
    assert node.salt["corosync.stage"]("run1", [step(1, "cluster", BOTH, 6)])["ok"]


def test_finish_returns_the_facts_from_after_the_run_on_request(staged):
    facts = staged.salt["corosync.finish"]("run1", facts={"quick": True})
    assert facts["held"] is True and facts["facts"]["busy"] is None
    assert facts["facts"].keys() == staged.salt["corosync.facts"]().keys()


def test_finish_releases_the_lock_although_the_facts_fail(staged):
    assert staged.salt["corosync.finish"]("run1", facts={"timeout": "never"}) == {"held": True, "facts": None}
    assert staged.salt.run(runs.holder) is None


@pytest.mark.parametrize("txn", ["run1", "run2"])
def test_a_node_that_steps_back_drops_the_lock_of_that_run(staged, txn):
    staged.tool("systemctl", "exit 0")
    staged.salt["corosync.step_back"](json.dumps({"action": "stop", "txn": txn}).encode().hex())
    assert (staged.salt.run(runs.holder) is None) == (txn == "run1")


def test_a_test_write_tells_a_second_master_that_another_stop_is_announced(node):
    def try_write(*stops):
        return node.salt["corosync.try_write"](json.dumps({"seconds": 6, "stops": stops}).encode().hex())

    answers = [try_write("pve3"), try_write("pve2"), try_write("pve3"), try_write()]
    assert ["is_contested" in answer for answer in answers] == [False, True, False, False]


def test_a_rehearsal_only_checks_the_files_and_connects(node):
    """pve2 lets ssh in at its new address only."""
    node.tool("pvesr", "exit 0")
    node.tool("ssh", 'case "$*" in *@198.51.100.20*) echo "1.1.1.1 5 2.2.2.2 22" ;; *) exit 255 ;; esac')
    nodes = '{"pve2": {"id": 2, "online": 1, "ip": "10.66.0.2"}}'
    node.file("etc/pve/.members", f'{{"nodename": "pve1", "version": 4, "nodelist": {nodes}}}')
    addresses = {"pve1": "198.51.100.10", "pve2": "198.51.100.20"}
    ret = node.salt["corosync.stage"]("run1", [local()], rehearsal=addresses)
    assert ret["ok"] and ret["ssh"] == {"pve2": ""} and ret["checks"][0]["version"] == 6
    assert node.salt.run(runs.holder) is None and node.local.read_text() == conf(5)
    refused = [local(text=conf(6, extra="  x: REFUSED\n"))]
    ret = node.salt["corosync.stage"]("run1", refused, rehearsal={"pve2": "198.51.100.21"})
    assert not ret["ok"] and ret["ssh"]["pve2"]


def test_stage_takes_no_lock_for_a_file_that_corosync_refuses(node):
    ret = node.salt["corosync.stage"]("run1", [local(), local(2, conf(7, extra="  x: REFUSED\n"), 7)])
    assert ret["ok"] is False
    assert [check["ok"] for check in ret["checks"]] == [True, False]
    assert "Missing closing brace" in ret["checks"][1]["text"]
    assert node.salt.run(runs.holder) is None


def test_another_run_is_refused_until_its_lock_is_void(staged):
    with pytest.raises(CommandExecutionError, match="run run1 .by unknown, since .*corosync.finish run1"):
        staged.salt["corosync.stage"]("run2", [local()])
    with pytest.raises(CommandExecutionError, match="run1"):
        staged.salt["corosync.step"]("run2", local())
    assert staged.salt["corosync.finish"]("run2") is False
    assert staged.salt["corosync.stage"]("run1", [local()], ttl=0.1)["ok"], "its own lock is no obstacle"
    time.sleep(0.15)
    assert staged.salt["corosync.stage"]("run2", [local()])["ok"]


def test_the_lock_of_a_killed_run_is_taken_over(staged):
    again = local(2)
    assert staged.salt["corosync.stage"]("run2", [again], takes_over=["run1", "run0"])["ok"]
    assert staged.salt.run(runs.holder)["txn"] == "run2"
    with pytest.raises(CommandExecutionError, match="run2"):
        staged.salt["corosync.step"]("run1", local())  # a call of the dead run that comes late
    with pytest.raises(CommandExecutionError, match="run2"):
        staged.salt["corosync.stage"]("run3", [again], takes_over=["run1"])
    assert staged.salt["corosync.step"]("run2", again)["ok"]


def test_a_killed_run_is_ended_without_a_step(staged):
    """Its lock is taken and given back before anything is planned; its calls that come late are refused."""
    assert staged.salt["corosync.stage"]("run2", [], takes_over=["run1"])["checks"] == []
    assert staged.salt["corosync.finish"]("run2") is True and staged.salt.run(runs.holder) is None
    with pytest.raises(CommandExecutionError, match="run1"):
        staged.salt["corosync.step"]("run1", local())
    assert staged.local.read_text() == conf(5)


def test_a_step_of_a_killed_run_is_waited_for_before_its_lock_is_taken(staged):
    staged.daemon(dead_links=[2])
    collected = []
    thread = threading.Thread(target=lambda: collected.append(staged.salt["corosync.step"]("run1", local())))
    staged.salt.run(runs.holder)
    thread.start()
    while not staged.calls("corosync-cfgtool"):
        time.sleep(0.02)
    timer = threading.Timer(0.5, lambda: staged.daemon(dead_links=[]))
    timer.start()
    assert staged.salt["corosync.stage"]("run2", [local(2)], takes_over=["run1"])["ok"]
    assert staged.salt["corosync.outcome"]("run1", 1), "the step had ended when the lock was taken"
    thread.join(patient(10))
    timer.join(patient(10))
    assert collected and collected[0]["ok"], "it ended, and wrote no more after the lock was taken"


def test_no_lock_is_taken_over_from_a_step_that_does_not_end(staged, monkeypatch):
    monkeypatch.setattr("pve_corosync.node.stage.TAKE_OVER_S", 0.1)
    with open(staged.root / "run/pve-corosync/step.lock", "ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with pytest.raises(CommandExecutionError):
            staged.salt["corosync.stage"]("run2", [local()], takes_over=["run1"])
    assert staged.salt.run(runs.holder)["txn"] == "run1"


@pytest.mark.parametrize(
    ("call", "words"),
    [
        (lambda salt: salt["corosync.stage"]("r", None), "steps=None; allowed: a list"),
        (lambda salt: salt["corosync.stage"]("r", [local()], ttl="long"), "ttl='long'; allowed: seconds"),
        (
            lambda salt: salt["corosync.stage"]("r", [local()], takes_over="run1"),
            "takes_over='run1'; allowed: a list",
        ),
        (
            lambda salt: salt["corosync.step"]("r", local(deadline_s="x")),
            "deadline_s: 'x'; allowed: a number",
        ),
        (lambda salt: salt["corosync.wait"](deadline="abc"), "deadline='abc'; allowed: seconds"),
        (lambda salt: salt["corosync.wait"](gone=3), "gone=3; allowed: a list"),
        (lambda salt: salt["corosync.facts"](timeout="abc"), "timeout='abc'; allowed: seconds"),
        (lambda salt: salt["pmxcfs.wait_writable"]("abc"), "timeout='abc'; allowed: seconds"),
    ],
)
def test_bad_numbers_and_lists_are_named(node, call, words):
    with pytest.raises(SaltInvocationError, match=words):
        call(node.salt)
    assert node.calls() == [] and node.local.read_text() == conf(5)


@pytest.mark.parametrize(
    ("txn", "entry", "words"),
    [
        ("../x", local(), "txn='../x'; allowed: letters"),
        ("", local(), "txn=''; allowed"),
        ("r", "no step", "a mapping"),
        ("r", {"number": 1}, "act: None; allowed: a value, which is missing"),
        ("r", local() | {"act": "format"}, "allowed: local, publish, cluster, restart"),
        ("r", local(number="one"), "number: 'one'; allowed: a whole number"),
        ("r", local(version=7), "version 7, but totem.config_version of its conf is 6"),
        ("r", local(text="totem {", version=7), "of its conf is None"),
        ("r", local(text="totem {\n}\n", version=0), "of its conf is None"),
        ("r", local(text="€"), "latin-1"),
    ],
)
def test_bad_arguments_are_refused_before_anything_is_done(node, txn, entry, words):
    for call in (
        lambda: node.salt["corosync.stage"](txn, [entry]),
        lambda: node.salt["corosync.step"](txn, entry),
    ):
        with pytest.raises(SaltInvocationError, match=words):
            call()
    assert node.calls() == [] and node.local.read_text() == conf(5)


def test_stage_keeps_the_local_file_once_or_refuses(node):
    for txn in ("run1", "run1"):
        assert node.salt["corosync.stage"](txn, [local()])["ok"]
    assert [backup.read_text() for backup in node.backups] == [conf(5)]
    node.salt["corosync.finish"]("run1")
    node.local.write_text(conf(4))
    for backup in node.backups:
        backup.unlink()
    folder = node.root / "var/lib/pve-corosync/backups"
    folder.rmdir()
    folder.write_text("in the way")
    with pytest.raises(CommandExecutionError, match="no backup of .* could be kept"):
        node.salt["corosync.stage"]("run2", [local()])
    assert node.salt.run(runs.holder) is None
