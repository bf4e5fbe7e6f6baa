"""``corosync.step``: restarting Corosync with a new file."""

import pytest
from pve_corosync.node import daemon
from salt.exceptions import SaltInvocationError

from tests.support.builders.plan_steps import BOTH, digest
from tests.support.fakes._corosync_world import conf, step

pytestmark = pytest.mark.slow


def test_restart_writes_files_first_then_restarts(staged):
    entry = step(1, "restart", BOTH, 6, [0, 2])
    with pytest.raises(SaltInvocationError, match="phase 'files' or 'restart'"):
        staged.salt["corosync.step"]("run1", entry, "pve1")
    outcome = staged.salt["corosync.step"]("run1", entry, "pve1", phase="files")
    assert outcome["ok"] and outcome["phase"] == "files" and outcome["seen"] == {"file_version": 6}
    assert staged.local.read_text() == BOTH and staged.daemon()["version"] == 5
    assert not any("restart" in call for call in staged.calls("systemctl"))
    outcome = staged.salt["corosync.step"]("run1", entry | {"phase": "restart"}, "pve1")
    assert outcome["ok"] and outcome["seen"]["version"] == 6, outcome
    assert outcome["seconds"]["restart"] <= outcome["seconds"]["version"]
    assert staged.salt["corosync.outcome"]("run1", 1, "files")["phase"] == "files"
    assert staged.salt["corosync.outcome"]("run1", 1)["phase"] == "restart"


def test_a_restart_replaces_a_file_of_the_same_version_that_the_plan_saw(staged):
    """Somebody edited it: the node does not understand its peers. A reload could not be read back."""
    edited = conf(6, extra="  # by hand\n")
    staged.local.write_text(edited)
    entry = step(1, "restart", BOTH, 6, starts_from=[digest(edited)])
    assert staged.salt["corosync.step"]("run1", entry, "pve1", phase="files")["ok"]
    assert staged.local.read_text() == BOTH
    staged.local.write_text(edited)
    entry = step(2, "restart", BOTH, 6)
    assert not staged.salt["corosync.step"]("run1", entry, "pve1", phase="files")["ok"]
    assert staged.local.read_text() == edited


@pytest.mark.parametrize("enabled", [True, False])
def test_a_restart_starts_an_enabled_quorum_device(staged, enabled):
    """systemd leaves it stopped where corosync was stopped before."""
    staged.daemon(device=enabled)
    entry = step(1, "restart", BOTH, 6, [0, 2])
    staged.salt["corosync.step"]("run1", entry, "pve1", phase="files")
    assert staged.salt["corosync.step"]("run1", entry | {"phase": "restart"}, "pve1")["ok"]
    assert bool(staged.calls("systemctl start --no-block corosync-qdevice")) is enabled


def test_restart_is_refused_without_the_file(staged):
    outcome = staged.salt["corosync.step"]("run1", step(1, "restart", BOTH, 6), "pve1", phase="restart")
    assert outcome["ok"] is False and "run phase files on every node first" in outcome["error"]
    assert not any("restart" in call for call in staged.calls("systemctl"))


def test_a_start_that_fails_quotes_corosync(staged):
    fails = '[ "$1" != restart ] || { echo "Job failed" >&2; exit 1; }; echo ActiveState=failed'
    staged.tool("systemctl", fails)
    ends = "[MAIN  ] Corosync Cluster Engine exiting with status 8 at main.c:1445."
    log = f"yes '[KNET  ] rx' | head -300; echo '[TOTEM ] error: no such address'; echo '{ends}'"
    # journalctl 252 prints the first lines after --since, not the last
    staged.tool("journalctl", f'case "$*" in *" -n "*|*--lines*) n=200;; esac; ({log}) | head -"${{n:-999}}"')
    entry = step(1, "restart", BOTH, 6, [0, 2])
    staged.salt["corosync.step"]("run1", entry | {"phase": "files"}, "pve1")
    outcome = staged.salt["corosync.step"]("run1", entry | {"phase": "restart"}, "pve1")
    assert outcome["error"].endswith("Job failed; Corosync: error: no such address")


def test_a_daemon_that_exits_after_the_restart_is_found(staged):
    staged.local.write_text(BOTH)
    staged.daemon(exits=True)
    outcome = staged.salt["corosync.step"](
        "run1", step(1, "restart", BOTH, 6, deadline_s=1), "pve1", phase="restart"
    )
    assert outcome["ok"] is False and "corosync is inactive after the restart" in outcome["error"]
    assert outcome["missing"][0] == "runtime not running, version 6 wanted"


def test_a_restart_waits_for_a_link_that_connects_late_and_no_longer(staged, monkeypatch):
    read_unit_state = daemon.read_unit_state

    def connect_and_read():
        staged.daemon(dead_links=[])
        return read_unit_state()

    monkeypatch.setattr(daemon, "read_unit_state", connect_and_read)
    staged.local.write_text(BOTH)
    staged.daemon(dead_links=[2])
    entry = step(1, "restart", BOTH, 6, [2], deadline_s=30)
    outcome = staged.salt["corosync.step"]("run1", entry, "pve1", phase="restart")
    assert outcome["ok"] and outcome["seconds"]["total"] < 30, outcome


def test_a_restart_whose_link_stays_down_ends_at_its_deadline(staged):
    staged.local.write_text(BOTH)
    staged.daemon(dead_links=[2])
    entry = step(1, "restart", BOTH, 6, [2], deadline_s=1)
    assert staged.salt["corosync.step"]("run1", entry, "pve1", phase="restart")["code"] == "timed-out"
