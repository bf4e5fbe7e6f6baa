"""What a node reports of its boot, and its run lock when the clock is set."""

import os
import time

import pytest
from pve_corosync.cluster import facts
from pve_corosync.node import boot, files, runs, subprocesses
from pve_corosync.run.rollback import decide_rollback
from pve_corosync.tools.boot import has_quit_on_old_file, parse_uptime

#: of a container whose systemd started 5000.25 s after the kernel.
INIT = "1 (systemd) S 0 1 1 0 -1 4194560 9 9 0 0 7 3 1 2 20 0 1 0 500025 2273280 3136 18446744073709551615\n"
STARTED = "  [MAIN  ] Corosync Cluster Engine 3.1.9 starting up\n"
OUTDATED = "  [CMAP  ] Received config version (5) is different than my config version (4)! Exiting\n"
ROLLBACK = {"txn": "run1", "quiet": 40, "quorate": True, "confirm": False}


class Clocks:
    """A node's two clocks: that of the day, which can be set, and its uptime."""

    def __init__(self, root):
        self.now, self.uptime, self.proc = 1_800_000_000.0, 5060.25, root / "proc"
        (self.proc / "1").mkdir(parents=True)
        (self.proc / "1/stat").write_text(INIT)
        self.wait(0)

    def wait(self, seconds):
        self.now += seconds
        self.uptime += seconds
        (self.proc / "uptime").write_text(f"{self.uptime:.2f} 9000.00\n")


@pytest.fixture
def clocks(tmp_path, monkeypatch):
    clocks = Clocks(tmp_path)
    monkeypatch.setattr(files, "root", lambda: str(tmp_path))
    monkeypatch.setattr(time, "time", lambda: clocks.now)
    return clocks


def report_lock():
    """Return the lock as the facts have it, also those that a peer gets over ssh."""
    texts = {"time": repr(time.time()), "uptime": boot.read_uptime_files()}
    texts["busy"] = files.read_text(files.path(runs.RUN_FILE))
    return facts.build({name: facts.Row(0, text) for name, text in texts.items()})["busy"]


def test_the_uptime_of_a_container_counts_from_its_own_start():
    assert parse_uptime(f"5060.25 9000.00\n{INIT}") == 60


@pytest.mark.parametrize("text", ["", "5060.25 9000.00\n", INIT])
def test_an_uptime_that_cannot_be_read_is_not_known(text):
    assert parse_uptime(text) is None


def test_the_uptime_of_this_machine_can_be_read():
    assert 0 < parse_uptime(boot.read_uptime_files()) <= time.clock_gettime(time.CLOCK_BOOTTIME) + 0.1


@pytest.mark.parametrize(
    ("log", "has_quit"),
    [
        pytest.param(STARTED + OUTDATED, True, id="it met the others"),
        pytest.param(STARTED, False, id="somebody stopped it"),
        pytest.param(STARTED + OUTDATED + STARTED, False, id="somebody started and stopped it afterwards"),
        pytest.param("-- No entries --\n", False, id="no log"),
    ],
)
def test_only_the_last_start_shows_whether_corosync_quit_on_an_old_file(log, has_quit, monkeypatch):
    monkeypatch.setattr(subprocesses, "run", lambda *_, **__: subprocesses.Result(0, log, "", 0.0))
    assert boot.has_quit_on_old_file() is has_quit_on_old_file(log) is has_quit


@pytest.mark.parametrize("state", ["inactive", "failed"])
def test_the_facts_show_that_corosync_quit_in_either_state_of_its_unit(node, state):
    node.daemon(running=False)
    node.tool("systemctl", f"printf 'Id=corosync.service\\nLoadState=loaded\\nActiveState={state}\\n'")
    node.tool("journalctl", f"cat <<'END'\n{STARTED}{OUTDATED}END")
    facts = node.salt["corosync.facts"]()
    assert (facts["corosync"]["state"], facts.get("quit_on_old_file")) == (state, True)


@pytest.mark.parametrize("step", [0, 7200, -7200])
def test_a_lock_and_its_rollback_keep_their_times_when_the_clock_is_set(clocks, step):
    runs.take("run1", "root", 900, [])
    clocks.wait(10)
    clocks.now += step
    assert runs.holder()["txn"] == report_lock()["txn"] == "run1"
    assert decide_rollback(ROLLBACK, time.time(), runs.holder(), quorate=False) == "wait"
    clocks.wait(40)
    assert decide_rollback(ROLLBACK, time.time(), runs.holder(), quorate=False) == "go"
    clocks.wait(860)
    assert runs.holder() is None and report_lock() is None


def test_the_lock_of_an_earlier_release_expires_by_the_clock(clocks):
    lock = {"txn": "run1", "by": "root", "since": clocks.now, "until": clocks.now + 900, "ttl": 900}
    files.write_json(files.path(runs.RUN_FILE), lock)
    assert runs.holder() and report_lock()
    clocks.wait(901)
    assert runs.holder() is None and report_lock() is None


def test_a_file_that_was_copied_with_its_old_date_has_changed_since_the_start(clocks, tmp_path):
    key = tmp_path / "authkey"
    key.touch()
    os.utime(key, (0, 0))
    assert not boot.has_changed_since_start("/authkey"), "no start is known"
    pid_file = tmp_path / "run/corosync.pid"
    pid_file.parent.mkdir()
    pid_file.touch()
    for seconds, has_changed in ((-60, True), (60, False)):
        os.utime(pid_file, (0, key.stat().st_ctime + seconds))
        assert boot.has_changed_since_start("/authkey") == has_changed
