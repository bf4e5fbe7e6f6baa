"""The way back that a node keeps ready: the timer, the pillar that it goes by, and what it does."""

import errno
import json
import os
import threading
import time

import pytest
from pve_corosync.cluster.layouts.pinned_layout import build_record
from pve_corosync.masterless import rollback_timer
from pve_corosync.node import etc_pve_lock, files, runs
from pve_corosync.pillar.config import load_config
from salt.exceptions import CommandExecutionError

from tests.support.fakes._corosync_world import PUBLIC, VRACK, conf
from tests.support.fakes._pve_world import until
from tests.support.fakes._two_nodes import INTERFACES, PILLAR

pytestmark = pytest.mark.slow

ARGS = {"layout": "nominal", "pillar": PILLAR, "quiet": 40.0}


@pytest.fixture
def armed(pair):
    pair.one.tool("systemd-run", "exit 0")
    pair.one.tool("systemctl", "exit 0")
    assert pair.call("corosync.stage", "run1", [], back=ARGS)["back"] == ""
    pair.one.salt.run(runs.give_back, "run1")
    return pair


def record(pair):
    path = pair.one.root / "run/pve-corosync/back.json"
    return json.loads(path.read_text()) if path.exists() else None


def due(pair, seconds=3600):
    """Have the time of the confirmation be over; by default, the clock was set back since."""
    pair.one.file("run/pve-corosync/back.json", json.dumps(record(pair) | {"due": time.time() + seconds}))


def test_the_timer_starts_salt_call_and_the_pillar_of_the_run_is_kept(armed):
    (line,) = armed.one.calls("systemd-run ")
    for word in (
        "--unit=pve-corosync-back",
        "--on-active=40",
        "--timer-property=AccuracySec=1s",
        "--local",
        "corosync.go_back run1",
    ):
        assert word in line
    assert record(armed)["quorate"] is True and record(armed)["pillar"] == json.loads(json.dumps(PILLAR))
    assert (armed.one.root / "run/pve-corosync/back.json").stat().st_mode & 0o077 == 0


def test_the_timer_is_a_point_in_time_that_no_reload_and_no_clock_moves(pair):
    """systemd counts it from its own start, on the monotonic clock."""
    started = time.monotonic() / 2
    pair.one.tool("systemd-run", "exit 0")
    pair.one.tool("systemctl", f"echo {started * 1e6:.0f}")
    before = time.monotonic()
    pair.call("corosync.stage", "run1", [], back=ARGS)
    (option,) = [word for word in pair.one.calls("systemd-run ")[0].split() if word.startswith("--on-")]
    assert before + 40 <= started + float(option.removeprefix("--on-startup=")) <= time.monotonic() + 40


def test_a_finished_run_goes_back_no_more(armed):
    armed.call("corosync.finish", "run2")
    assert record(armed)["txn"] == "run1", "another run's way back stays"
    armed.call("corosync.finish", "run1")
    assert record(armed) is None
    assert "pve-corosync-back.timer" in armed.one.calls("systemctl stop")[0]
    assert armed.call("corosync.go_back", "run1") is None


def test_a_new_run_takes_the_place_of_the_way_back(armed):
    assert armed.call("corosync.stage", "run2", [])["back"] == ""
    assert record(armed) is None
    assert armed.call("corosync.stage", "run2", [], back=ARGS)["back"] == ""
    assert record(armed)["txn"] == "run2"


def test_a_way_back_is_kept_of_a_pillar_merged_from_yaml_and_json(armed):
    back = ARGS | {"pillar": {"links": {0: {}, "1": {}}}}
    assert armed.call("corosync.stage", "run1", [], back=back)["back"] == ""
    assert record(armed)["pillar"] == {"links": {"0": {}, "1": {}}}


def test_a_timer_that_cannot_be_set_is_told(pair):
    pair.one.tool("systemd-run", "echo 'Failed to connect to bus' >&2; exit 1")
    told = pair.call("corosync.stage", "run1", [], back=ARGS)
    assert record(pair) is None
    assert told["ok"] and "Failed to connect to bus" in told["back"]


def test_without_a_confirmation_the_node_goes_back(armed):
    before = time.time()
    armed.call("corosync.finish", "run1", confirm=30)
    assert "--on-active=30" in armed.one.calls("systemd-run ")[-1]
    assert before + 30 <= record(armed)["due"] <= time.time() + 30
    assert armed.call("corosync.disarm_back") == "nominal" and record(armed) is None
    assert armed.call("corosync.disarm_back") is None


def test_a_lost_run_is_taken_over_and_gone_back_from(armed):
    """The lock of the dead run stays on the node; the layout before is the one that is in force."""
    armed.call(
        "corosync.stage", "run1", [{"number": 1, "act": "local", "version": 6, "conf": conf(6)}], back=ARGS
    )
    due(armed, -1)
    armed.pillar = None  # what the timer starts compiles none
    told = armed.call("corosync.go_back", "run1")
    assert (told["result"], told["layout"]) == ("already", "nominal"), told
    assert record(armed) is None
    assert armed.one.local.read_text() == conf(5, extra=INTERFACES)


def dead_lock(pair):
    """Leave PVE's lock of the cluster file, taken by a process of this node that was killed."""
    lock = pair.one.pve / "priv/lock" / etc_pve_lock.CONF_LOCK
    lock.mkdir(parents=True)
    when = time.time() - etc_pve_lock.SETTLED_S - 2
    os.utime(lock, (when, when))
    return lock


def test_the_way_back_gives_back_the_lock_that_the_lost_run_left(armed):
    """Its own writer was killed under PVE's lock, which lasts for two minutes; the way back needs it."""
    armed.move(conf(6, {0: PUBLIC}, INTERFACES))
    armed.call("corosync.stage", "run1", [], back=ARGS | {"confirm": True})
    due(armed, -1)
    lock = dead_lock(armed)
    with armed.pmxcfs():
        told = armed.call("corosync.go_back", "run1")
    assert (told["result"], told["layout"]) == ("reached", "nominal"), told["summary"]
    assert not lock.exists() and record(armed) is None
    assert armed.links() == {0: VRACK}


@pytest.mark.nightly
def test_the_way_back_of_a_run_that_cost_the_quorum_gives_the_lock_back_when_it_can(armed, monkeypatch):
    """Under the lock the quorum was lost: it cannot be given back before the way back has brought quorum."""
    gone_to = conf(6, {0: PUBLIC}, INTERFACES)
    armed.call("corosync.stage", "run1", [], back=ARGS | {"quiet": 0.1})
    armed.move(gone_to)
    lock = dead_lock(armed)
    armed.quorum(False, dead=[0])
    refusing, seen = armed.one.refuse_writes(monkeypatch, errno.EACCES), []

    def peer():  # the other node goes back, too, and the vRack carries
        until(lambda: armed.one.local.read_text() != gone_to)
        seen.append(lock.exists())
        armed.follow()
        time.sleep(1)
        refusing.unlink()
        armed.quorum(True)

    helper = threading.Thread(target=peer, daemon=True)
    helper.start()
    with armed.pmxcfs():
        told = armed.call("corosync.go_back", "run1")
    helper.join()
    assert (told["result"], told["layout"]) == ("reached", "nominal"), told["summary"]
    assert seen == [True] and not lock.exists()
    assert armed.links()[0] == VRACK


def test_the_status_tells_that_the_nodes_go_back_and_how_to_stay(armed):
    assert armed.call("corosync.facts")["back"] is None, "a run that is at work says so itself"
    armed.call("corosync.finish", "run1", confirm=30)
    told = armed.call("corosync.facts")["back"]
    assert told == {key: record(armed)[key] for key in ("txn", "layout", "due")}
    armed.two.file("run/pve-corosync/back.json", json.dumps(record(armed)))
    assert armed.observe()["nodes"]["pve2"]["back"] == told
    found = [item for item in armed.call("corosync.status")["findings"] if item["code"] == "back-awaited"]
    assert found and all(item["remedy"].endswith(": salt-run corosync.confirm") for item in found)


@pytest.mark.nightly
def test_a_lock_that_is_refused_for_a_moment_does_not_end_the_way_back(armed, monkeypatch):
    """Where /etc/pve takes no lock, corosync.apply raises; the other tries count all the same."""
    armed.move(conf(6, {0: PUBLIC}, INTERFACES))
    due(armed)
    refusing = armed.one.refuse_writes(monkeypatch, errno.EACCES)
    threading.Timer(3, refusing.unlink).start()
    with armed.pmxcfs():
        told = armed.call("corosync.go_back", "run1")
    assert (told["result"], told["layout"]) == ("reached", "nominal"), told["summary"]


@pytest.mark.nightly
def test_a_confirmation_that_comes_too_late_is_told_so(armed):
    armed.move(conf(6, {0: PUBLIC}, INTERFACES))
    due(armed)
    told = []
    helper = threading.Thread(target=lambda: told.append(armed.call("corosync.go_back", "run1")))
    with armed.pmxcfs():
        helper.start()
        while record(armed):
            time.sleep(0.01)
        with pytest.raises(CommandExecutionError, match="too late: this node is going back"):
            armed.call("corosync.disarm_back")
        helper.join()
    assert told[0]["result"] == "reached" and armed.call("corosync.disarm_back") is None


def test_a_node_that_cannot_wait_for_the_confirmation_says_so_and_gives_its_lock_back(armed):
    step = {"number": 1, "act": "local", "version": 6, "conf": conf(6)}
    armed.call("corosync.stage", "run1", [step], back=ARGS)
    armed.one.tool("systemd-run", "echo 'Failed to connect to bus' >&2; exit 1")
    with pytest.raises(CommandExecutionError, match="Failed to connect to bus"):
        armed.call("corosync.finish", "run1", confirm=30)
    assert armed.one.salt.run(runs.holder) is None
    with pytest.raises(CommandExecutionError, match="no way back is ready"):
        armed.call("corosync.finish", "run1", confirm=30)


def test_what_is_to_be_undone_is_noted_and_seen_by_both_nodes(pair):
    entry = {"function": "ha_manager.arm", "nodes": ["pve1"], "kwargs": {}, "text": "arm HA again"}
    assert pair.call("corosync.facts")["undo"] is None
    assert pair.call("corosync.keep_undo", "run1", [entry]) is True
    told = pair.call("corosync.facts")["undo"]
    assert (told["txn"], told["undo"]) == ("run1", [entry])
    (pair.two.root / "var/lib/pve-corosync").mkdir(parents=True, exist_ok=True)
    (pair.two.root / "var/lib/pve-corosync/undo.json").write_text(json.dumps(told))
    assert pair.observe()["nodes"]["pve2"]["undo"] == told
    status = pair.call("corosync.status")
    assert "ha-left-released" in [item["code"] for item in status["findings"]] and status["retcode"] == 1
    assert pair.call("corosync.drop_undo") is True and pair.call("corosync.drop_undo") is False


def note_layout(layout):
    runs.keep_reached(build_record(load_config(PILLAR), layout, 6, "root", "run2", None))


@pytest.mark.parametrize(
    ("meanwhile", "attempts"),
    [
        pytest.param(lambda: runs.take("run1", "root", 60, []), 3, id="the lost run's lock"),
        pytest.param(lambda: note_layout("nominal"), 3, id="its own layout"),
        pytest.param(lambda: runs.take("run2", "root", 60, []), 1, id="another run's lock"),
        pytest.param(lambda: note_layout("degraded"), 1, id="another layout"),
    ],
)
def test_a_retry_gives_way_to_a_later_command(tmp_path, monkeypatch, meanwhile, attempts):
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(rollback_timer, "RETRY_PAUSE_S", 0)
    note_layout("degraded")
    calls = []

    def fail(layout, **_options):
        calls.append(layout)
        meanwhile()
        return {"retcode": 1, "summary": ""}

    rollback_timer._roll_back({"corosync.apply": fail}, ARGS | {"txn": "run1"}, CommandExecutionError)
    assert len(calls) == attempts
