"""What a step waits for (``corosync.wait``), a reload, and disks that take nothing."""

import errno
import json
import subprocess
import threading
import time

import pytest
from pve_corosync.node import daemon, files, runs
from salt.exceptions import CommandExecutionError, SaltInvocationError

from tests.support.fakes._corosync_world import PUBLIC, VRACK, conf, step

pytestmark = pytest.mark.slow

FOLDERS = ("etc/corosync", "run/pve-corosync", "var/lib/pve-corosync")
BOTH = conf(6, {0: VRACK, 2: PUBLIC})
STEP = step(1, "local", BOTH, 6, [0, 2])


def test_etc_pve_is_looked_at_once_where_nobody_waits_for_it(node):
    node.daemon(quorate=False)
    told = node.salt["corosync.wait"](quorate=True, deadline=1)
    assert told["missing"] == ["not quorate"] and told["seen"]["writable"] is True
    assert len(node.calls("corosync-quorumtool")) > 1
    assert len(node.calls("stat ")) == 1
    assert node.salt["corosync.wait"](writable=True, deadline=1)["ok"]
    assert len(node.calls("stat ")) == 2


def test_a_loss_of_quorum_on_the_way_is_told(node):
    """Whoever fails over right after a cut has quorum still, and loses it for a second (pve-real.md)."""
    node.daemon(dead_links=[0])
    changes = [{"quorate": False}, {"quorate": True}, {"dead_links": []}]

    def happen():
        for change in changes:
            time.sleep(0.7)
            node.daemon(**change)

    thread = threading.Thread(target=happen)
    thread.start()
    told = node.salt["corosync.wait"](connected={0: ["pve2"]}, quorate=True, deadline=20)
    thread.join()
    assert told["ok"] and 0 < told["without_quorum_s"] < told["seconds"]["quorate"], told
    assert node.salt["corosync.wait"](quorate=True, deadline=20)["without_quorum_s"] == 0


def test_a_hung_etc_pve_does_not_hide_quorum(node):
    node.tool("stat", "exec sleep 60")
    told = node.salt["corosync.wait"](version=5, quorate=True, deadline=10)
    assert told["ok"] and told["seen"]["writable"] is False
    assert told["seconds"]["quorate"] < 3


def test_a_step_waits_until_a_write_goes_through(node, monkeypatch):
    """Quorum is back, the mode bit says writable, and pmxcfs joins its group again: EBUSY (pve-real.md)."""
    flag = node.refuse_writes(monkeypatch)
    told = node.salt["corosync.wait"](writable=True, quorate=True, deadline=0.2)
    assert not told["ok"] and told["seen"]["writable"] is False and "EBUSY" in told["missing"][0]
    assert "writable" not in told["seconds"] and "quorate" in told["seconds"]
    timer = threading.Timer(0.5, flag.unlink)
    timer.start()
    told = node.salt["corosync.wait"](writable=True, quorate=True, deadline=20)
    assert told["ok"] and told["seen"]["writable"] is True and not flag.exists()


def test_what_is_wrong_with_etc_pve_is_named(node):
    node.mount(writable=False)
    assert node.salt["corosync.wait"](writable=True, deadline=0)["missing"] == [
        "/etc/pve is read-only: this partition is not quorate"
    ]
    node.tool("stat", "echo 'stat: No such file or directory' >&2; exit 1")
    assert "/etc/pve is not mounted" in node.salt["corosync.wait"](writable=True, deadline=0)["missing"][0]
    node.tool("stat", "exec sleep 60")
    assert "pmxcfs hangs" in node.salt["corosync.wait"](writable=True, deadline=0)["missing"][0]


def test_wait_and_reload_by_hand(node):
    told = node.salt["corosync.wait"](
        version="5", connected={"0": ["pve2"]}, quorate=True, writable=True, deadline=1
    )
    assert told["ok"] and set(told["seconds"]) == {"version", "connected", "quorate", "writable"}
    told = node.salt["corosync.wait"](version=6, deadline=0)
    assert told["missing"] == ["runtime at version 5, version 6 wanted"]
    assert node.salt["corosync.wait"](connected={3: ["pve2"]}, deadline=0)["missing"] == [
        "link 3 to pve2 not configured in the running daemon"
    ]
    with pytest.raises(SaltInvocationError, match="version='six'; allowed: a whole number"):
        node.salt["corosync.wait"](version="six")
    assert node.salt.run(daemon.reload)["ok"]
    node.daemon(running=False)
    told = node.salt.run(daemon.reload)
    assert (told["ok"], told["refused"], told["running"]) == (False, False, False)
    assert json.dumps(told)


@pytest.mark.parametrize("refusals", [0, 2])
def test_an_empty_file_is_replaced_and_does_not_come_back(node, refusals):
    """Power was cut while it was written. Even a file that was refused is better than that one."""
    node.local.write_text("")
    node.daemon(refusals=refusals)
    entry = step(1, "local", BOTH, 6, (0, 2))
    assert node.salt["corosync.stage"]("run1", [entry])["ok"]
    told = node.salt["corosync.step"]("run1", entry)
    assert told["ok"] == (not refusals) and node.local.read_text() == BOTH


# ---- a disk that takes nothing is found when a run begins, before anything is changed; later it is told


@pytest.fixture(params=FOLDERS)
def read_only(request, node):
    """The node pve1, and one of its folders on a file system that is mounted read-only."""
    for folder in FOLDERS:
        (node.root / folder).mkdir(parents=True, exist_ok=True)
    path = str(node.root / request.param)
    if subprocess.run(["mount", "--bind", path, path], check=False).returncode:
        pytest.skip("who runs this may not mount")
    try:
        subprocess.run(["mount", "-o", "remount,bind,ro", path], check=True)
        yield node, request.param
    finally:
        subprocess.run(["umount", path], check=True)


def held(node):
    return {path: path.read_bytes() for path in node.root.rglob("*") if path.is_file()}


def test_a_disk_that_is_read_only_refuses_the_run_before_anything_is_changed(read_only):
    node, folder = read_only
    before = held(node)
    with pytest.raises(CommandExecutionError) as caught:
        node.salt["corosync.stage"]("run1", [step(1, "local", conf(6), 6)])
    said = f"/{folder} cannot be written: Read-only file system; nothing was changed here"
    assert str(caught.value) == said and held(node) == before
    assert node.salt.run(runs.holder) is None and node.daemon()["version"] == 5


@pytest.mark.parametrize("folder", FOLDERS)
def test_a_disk_that_takes_nothing_is_found_before_anything_is_changed(node, monkeypatch, folder):
    real = files.try_disk

    def full(path, size):
        assert size > len(BOTH)
        if path.endswith(folder):
            raise OSError(errno.ENOSPC, "No space left on device", path)
        real(path, size)

    monkeypatch.setattr(files, "try_disk", full)
    with pytest.raises(CommandExecutionError, match=f"/{folder} cannot be written: No space left on device"):
        node.salt["corosync.stage"]("run1", [STEP])
    assert node.salt.run(runs.holder) is None and node.local.read_text() == conf(5)


def test_a_step_whose_outcome_the_disk_does_not_take_tells_it_all_the_same(node, monkeypatch):
    assert node.salt["corosync.stage"]("run1", [STEP])["ok"]

    def full(*_args):
        raise OSError(errno.ENOSPC, "No space left on device", "/var/lib/pve-corosync/outcomes/x.json")

    monkeypatch.setattr(runs, "keep_outcome", full)
    told = node.salt["corosync.step"]("run1", STEP)
    assert told["ok"] and "could not be kept: /var/lib" in told["notes"][-1]
