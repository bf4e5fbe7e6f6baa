"""Whose a lock in ``/etc/pve`` is, who gives it back, and what is in its way."""

import errno
import fcntl
import os
import subprocess
import threading
import time

import pytest
from pve_corosync.node import cluster_file, etc_pve, etc_pve_client, etc_pve_lock, files, subprocesses
from salt.exceptions import CommandExecutionError

from tests.support.fakes._corosync_world import conf
from tests.support.fakes._pve_world import until


def left(folder):
    """Make a lock that nobody works under."""
    folder.mkdir(parents=True, exist_ok=True)
    when = time.time() - etc_pve_lock.SETTLED_S - 2
    os.utime(folder, (when, when))


def the_lock(node):
    return node.pve / "priv/lock/file-corosync_conf"


def test_a_lock_that_this_node_has_left_is_taken_over_by_its_next_writer(node):
    """A writer was killed, or pmxcfs stood still and carried its mkdir out later."""
    left(the_lock(node))
    assert node.salt.run(cluster_file.write, conf(6), timeout=20)["changed"]
    assert not the_lock(node).exists()


@pytest.mark.parametrize("alone", [True, False])
def test_a_lock_of_another_node_stays(node, monkeypatch, alone):
    """pmxcfs lets only its maker renew it, and nobody end it before its time."""

    def refused(path, times):
        raise PermissionError(errno.EACCES, "Permission denied")

    left(the_lock(node))
    monkeypatch.setattr(os, "utime", refused)
    with pytest.raises(etc_pve.Refused, match="held for . s: the file is edited on another node"):
        with etc_pve_lock.held(str(node.pve), "file-corosync_conf", 0, time.monotonic() + 30, alone):
            pytest.fail("it is held")
    assert the_lock(node).exists()


def test_a_lock_that_another_process_of_this_node_may_work_under_stays(node):
    """PVE's API takes no lock on the node before it edits a file such as datacenter.cfg."""
    left(node.pve / "priv/lock/file-datacenter_cfg")
    with pytest.raises(etc_pve.Refused):
        etc_pve.replace("datacenter.cfg", b"new", None, "file-datacenter_cfg", str(node.pve), lock_wait=0)
    assert not (node.pve / "datacenter.cfg").exists()


def test_a_writer_that_is_late_is_left_alone_and_gives_its_lock_back(node, monkeypatch):
    """Its caller has gone. It is not killed in mkdir(2), and writes nothing once it comes out of it."""
    gate = node.bin.parent / "gate"
    slow = f"""
def slow(path, *more, real=os.mkdir):
    while "file-corosync_conf" in str(path) and not os.path.exists("{gate}"):
        time.sleep(0.05)
    return real(path, *more)
os.mkdir = slow
import atexit
atexit.register(open, "{gate}.end", "w")
"""
    node.before_the_program(monkeypatch, slow)
    with pytest.raises(files.Failed, match="pmxcfs hangs.*may still happen"):
        node.salt.run(cluster_file.write, conf(6), timeout=2.5)
    gate.write_text("")
    assert until(gate.with_name("gate.end").exists) and not the_lock(node).exists()
    assert node.cluster.read_text() == conf(5)


def test_what_cannot_be_given_back_now_is_taken_over_by_the_next_writer(node, monkeypatch):
    """Quorum is lost under the lock: to give it back needs what has just failed."""
    whole = etc_pve.command()
    flag = node.refuse_writes(monkeypatch, errno.EACCES)
    flag.unlink()
    first_rename_takes_quorum = f"""
def lost(old, new):
    open("{flag}", "w").close()
    raise OSError(1, "Operation not permitted", old, None, new)
os.rename = lost
"""
    node.before_the_program(monkeypatch, first_rename_takes_quorum)
    with pytest.raises(files.Failed, match="EPERM: quorum was lost during the write"):
        node.salt.run(cluster_file.write, conf(6), timeout=20)
    assert the_lock(node).exists() and node.cluster.read_text() == conf(5)
    flag.unlink()
    monkeypatch.setattr(etc_pve, "command", lambda: whole)
    left(the_lock(node))
    assert node.salt.run(cluster_file.write, conf(6), timeout=20)["changed"] and not the_lock(node).exists()


def test_the_lock_of_the_cluster_that_a_dead_process_of_this_node_holds_is_taken_over(tmp_path):
    (tmp_path / "local").symlink_to("nodes/pve1")
    dead = subprocess.Popen(["sleep", "60"])
    by = etc_pve_lock.me(dead.pid)
    assert etc_pve_lock.take({"node": "pve1", "by": by}, str(tmp_path))["taken"]
    assert etc_pve_lock.take({"node": "pve1"}, str(tmp_path))["taken"] is False
    dead.kill()
    dead.wait()
    assert etc_pve_lock.take({"node": "pve1"}, str(tmp_path))["taken"]
    other = {"node": "pve2", "by": by | {"host": "pve2"}}
    etc_pve_lock.drop(str(tmp_path))
    assert etc_pve_lock.take(other, str(tmp_path))["taken"]
    assert etc_pve_lock.take({"node": "pve1"}, str(tmp_path)) == {"taken": False, "holder": other}


# ---- the lock of this node ---------------------------------------------------------------------------------


def test_a_process_that_holds_pves_lock_is_respected_and_named(node):
    with open(node.root / "var/lock/pvecm.lock", "ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with pytest.raises(files.Failed, match="edited on this node; fuser"):
            node.salt.run(cluster_file.write, conf(6), timeout=4)
    assert node.cluster.read_text() == conf(5)


def test_a_lock_file_that_cannot_be_opened_is_no_lost_quorum(node):
    """EACCES means no quorum below /etc/pve, and there only."""
    (node.root / "var/lock/pvecm.lock").mkdir()
    with pytest.raises(files.Failed, match="pvecm.lock: EISDIR: Is a directory"):
        node.salt.run(cluster_file.write, conf(6), timeout=4)
    said = etc_pve.meaning(PermissionError(errno.EACCES, "Permission denied", "/var/lock/pvecm.lock"))
    assert said == "EACCES: Permission denied"
    assert "not quorate" in etc_pve.meaning(PermissionError(errno.EACCES, "no", "/etc/pve/corosync.conf"))


# ---- reading while a file is replaced ----------------------------------------------------------------------


@pytest.mark.parametrize("name", ["corosync.conf", "ha/resources.cfg"])
def test_a_file_that_is_missing_for_a_moment_is_not_missing(node, monkeypatch, name):
    """A reader on the writer's node finds nothing, once, while a file is renamed (pve-real.md)."""
    real, asked = etc_pve._bytes, []

    def renamed(path):
        asked.append(path)
        if asked.count(path) == 1:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", path)
        return real(path)

    node.file(f"etc/pve/{name}", "its text")
    monkeypatch.setattr(etc_pve, "_bytes", renamed)
    told = etc_pve.read_files([name, "none"], str(node.pve))
    assert told["files"] == {name: "its text", "none": None} and told["errors"] == {}


def test_what_is_not_in_its_folder_is_waited_for_by_nobody(node, monkeypatch):
    """Without HA, every look at the node would wait for its files."""
    slept = []
    monkeypatch.setattr(etc_pve.time, "sleep", slept.append)
    etc_pve.read_files(
        ["corosync.conf", "ha/resources.cfg", "none.conf", "corosync.conf.none"], str(node.pve)
    )
    assert slept == []
    (node.pve / "corosync.conf").unlink()
    etc_pve.read_files(["corosync.conf"], str(node.pve))
    assert slept == [0.03, 0.2], "the cluster file takes longer to be replaced"


def test_the_program_takes_nothing_but_the_standard_library(node):
    command = etc_pve.command()
    assert command[1:3] == ["-I", "-S"]
    result = subprocesses.run(
        command, data=b'{"do": "read", "names": ["corosync.conf"], "base": "%s"}' % bytes(node.pve)
    )
    assert etc_pve_client.answered(result, 5)["files"]["corosync.conf"] == conf(5)


def test_the_lock_of_the_cluster_is_waited_for_while_etc_pve_is_busy(pair, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(pair.one.root))
    flag = pair.one.refuse_writes(monkeypatch)
    timer = threading.Timer(0.5, flag.unlink)
    timer.start()
    with etc_pve_client.Lock({"node": "pve1", "run": "r", "what": "x"}, 30) as lock:
        assert not flag.exists() and not lock.lost()


def leave_samples(node):
    """Return the test files of a process that has ended, of one that runs, and of another node."""
    host = os.uname().nodename.split(".")[0]
    owners = (f"{host}.{2**22 + 1}", f"{host}.{os.getppid()}", f"other.{2**22 + 1}")  # above any pid_max
    return [node.file(f"etc/pve/priv/lock/pve-corosync-sample-{owner}.tmp", "") for owner in owners]


def test_test_writes_remove_their_file_and_those_of_ended_processes(node):
    _ended, *kept = leave_samples(node)
    etc_pve.write_samples(2, 100, str(node.pve))
    assert {*(node.pve / "priv/lock").iterdir()} == {*kept}


@pytest.mark.parametrize("is_own", [True, False])
def test_a_clean_up_removes_only_what_this_node_has_left(node, monkeypatch, is_own):
    def refuse(path, times):
        raise PermissionError(errno.EACCES, "Permission denied")

    _ended, *kept = leave_samples(node)
    left(the_lock(node))
    if not is_own:
        monkeypatch.setattr(os, "utime", refuse)
        kept.append(the_lock(node))
    etc_pve.clean_up(str(node.root / "var/lock/pvecm.lock"), str(node.pve))
    assert {*(node.pve / "priv/lock").iterdir()} == {*kept}


def test_a_clean_up_removes_a_lock_from_before_the_clock_was_set_back(node, monkeypatch):
    """pmxcfs refuses to give a lock an older time."""
    real = os.utime

    def renew(path, times):
        if times[1] < int(os.stat(path).st_mtime):
            raise PermissionError(errno.EACCES, "Permission denied")
        real(path, times)

    the_lock(node).mkdir(parents=True)
    os.utime(the_lock(node), (time.time() + 3600,) * 2)
    monkeypatch.setattr(os, "utime", renew)
    etc_pve.clean_up(str(node.root / "var/lock/pvecm.lock"), str(node.pve))
    assert not the_lock(node).exists()


def test_release_lock_removes_the_lock_only_after_pvecm_has_ended(node):
    node.tool("pvecm", "exit 0")
    left(the_lock(node))
    with node.file("var/lock/pvecm.lock", "").open() as pvecm:
        fcntl.flock(pvecm, fcntl.LOCK_EX)
        with pytest.raises(CommandExecutionError):
            node.salt["pvecm.release_lock"]()
    assert the_lock(node).exists()
    assert node.salt["pvecm.release_lock"]() is True
    assert not the_lock(node).exists()
