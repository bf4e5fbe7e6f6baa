import errno
import json
import os
import stat

import pytest
from pve_corosync.node import etc_pve, etc_pve_lock, subprocesses
from pve_corosync.tools import pve


@pytest.fixture
def base(tmp_path):
    folder = tmp_path / "pve"
    folder.mkdir()
    (folder / "local").symlink_to("nodes/pve1")
    (folder / "corosync.conf").write_bytes(b"old")
    return folder


def replace(base, data=b"new", expected=b"old", wait=0.2):
    how = {"lock_file": str(base.parent / "pvecm.lock"), "lock_wait": wait}
    return etc_pve.replace(etc_pve.CONF, data, expected, etc_pve_lock.CONF_LOCK, str(base), **how)


def names(base):
    return {path.name for path in base.iterdir()}


@pytest.mark.parametrize(
    ("mode", "mounted", "writable"),
    [(0o120755, True, True), (0o120555, True, False), (0o120777, True, True), (0o040755, False, False)],
)
def test_the_link_tells_mounted_and_writable(monkeypatch, mode, mounted, writable):
    monkeypatch.setattr(os, "lstat", lambda path: os.stat_result([mode, *[0] * 9]))
    assert etc_pve.state() == {"mounted": mounted, "writable": writable, "said": ""}


def test_a_pmxcfs_that_died_is_not_called_unmounted(base, monkeypatch):
    """Its mount stays behind, and says ENOTCONN to everybody."""

    def dead(path):
        raise OSError(errno.ENOTCONN, os.strerror(errno.ENOTCONN), path)

    monkeypatch.setattr(os, "lstat", dead)
    told = etc_pve.read_files(["corosync.conf"], str(base))
    assert (told["mounted"], told["writable"]) == (False, False)
    assert told["said"] == "ENOTCONN: pmxcfs died or was stopped: see systemctl status pve-cluster"
    with pytest.raises(etc_pve.Refused, match="pmxcfs died"):
        replace(base)
    assert pve.why_not(told).startswith("/etc/pve gives no answer (ENOTCONN: pmxcfs died")


def test_where_there_is_no_link_it_is_not_mounted(base):
    (base / "local").unlink()
    assert etc_pve.state(str(base)) == {"mounted": False, "writable": False, "said": ""}
    assert "is not mounted" in pve.why_not(etc_pve.state(str(base)))


def test_a_file_in_the_bare_mount_point_is_not_taken_for_the_clusters(base):
    (base / "local").unlink()
    assert etc_pve.read_files(["corosync.conf"], str(base))["files"] == {"corosync.conf": None}


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("stat: cannot statx '/etc/pve/local': No such file or directory", ""),
        ("stat: cannot statx '/etc/pve/local': Transport endpoint is not connected", "endpoint"),
    ],
)
def test_what_stat_said_is_kept_where_it_is_more_than_that_there_is_no_such_file(text, said):
    told = pve.local_link(text)
    assert (told["mounted"], told["writable"]) == (False, False)
    assert said in told["said"] and bool(said) is bool(told["said"])


def test_replace(base):
    assert replace(base)["changed"] is True
    assert (base / "corosync.conf").read_bytes() == b"new"
    assert names(base) == {"local", "priv", "corosync.conf"}
    assert replace(base)["changed"] is False


def test_an_edit_since_it_was_read_is_not_overwritten(base):
    (base / "corosync.conf").write_bytes(b"theirs")
    with pytest.raises(etc_pve.Refused, match="changed by someone else"):
        replace(base)
    assert (base / "corosync.conf").read_bytes() == b"theirs"
    assert not os.listdir(base / "priv/lock")


def test_a_first_file_is_made_only_where_none_is(base):
    with pytest.raises(etc_pve.Refused, match="changed by someone else"):
        replace(base, expected=None)
    (base / "corosync.conf").unlink()
    assert replace(base, expected=None)["changed"]
    assert names(base) == {"local", "priv", "corosync.conf"}


@pytest.mark.parametrize("name", ["corosync.conf.new", "corosync.conf.bak"])
def test_the_draft_and_the_backup_that_proxmoxs_manual_names_survive_a_write(base, name):
    (base / name).write_bytes(b"a colleague's")
    assert replace(base)["changed"]
    assert (base / name).read_bytes() == b"a colleague's"


def test_a_write_removes_the_temporary_files_of_killed_writers(base):
    for pid in (1, os.getpid()):
        (base / f"corosync.conf.pve-corosync.{pid}").write_bytes(b"left over")
    assert replace(base)["changed"]
    assert names(base) == {"local", "priv", "corosync.conf"}


@pytest.mark.parametrize("step", ["rename", "write"])
def test_a_failure_leaves_the_old_file_and_no_lock(base, monkeypatch, step):
    def lost(*_):
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(os, step, lost)
    with pytest.raises(PermissionError):
        replace(base)
    assert (base / "corosync.conf").read_bytes() == b"old"
    assert names(base) == {"local", "priv", "corosync.conf"} and not os.listdir(base / "priv/lock")


def test_a_write_without_quorum_fails_at_once_and_is_not_made_when_quorum_returns(base, monkeypatch):
    real = os.rename

    def refuse_once(*_):
        monkeypatch.setattr(os, "rename", real)
        raise PermissionError(errno.EACCES, "Permission denied")

    monkeypatch.setattr(os, "rename", refuse_once)
    with pytest.raises(PermissionError):
        replace(base)
    assert (base / "corosync.conf").read_bytes() == b"old"


def test_a_short_write_is_refused(base, monkeypatch):
    real = os.write
    monkeypatch.setattr(os, "write", lambda handle, data: real(handle, data[:1]))
    with pytest.raises(etc_pve.Refused, match="only a part"):
        replace(base)
    assert (base / "corosync.conf").read_bytes() == b"old"


def test_a_file_that_reads_back_damaged_does_not_replace_the_old_one(base, monkeypatch):
    real = os.write
    monkeypatch.setattr(os, "write", lambda handle, data: real(handle, bytes(len(data))))
    with pytest.raises(etc_pve.Refused):
        replace(base)
    assert (base / "corosync.conf").read_bytes() == b"old"
    assert names(base) == {"local", "priv", "corosync.conf"}


def test_a_write_that_another_writer_overwrites_at_once_is_no_success(base, monkeypatch):
    real = os.rename

    def rename(source, target):
        real(source, target)
        (base / "corosync.conf").write_bytes(b"theirs")

    monkeypatch.setattr(os, "rename", rename)
    with pytest.raises(etc_pve.Refused):
        replace(base)
    assert (base / "corosync.conf").read_bytes() == b"theirs"


def test_a_lock_that_is_given_back_is_taken(base):
    held = base / "priv/lock/file-corosync_conf"
    held.mkdir(parents=True)
    real = os.utime

    def give_back(path, times):
        real(path, times)
        os.rmdir(path)

    os.utime, undo = give_back, real
    try:
        assert replace(base, wait=3)["changed"]
    finally:
        os.utime = undo


def test_a_lock_that_is_given_back_just_after_the_first_try_is_taken(base, monkeypatch):
    held = base / "priv/lock/file-corosync_conf"
    held.mkdir(parents=True)
    real = os.mkdir

    def give_back(path):
        monkeypatch.setattr(os, "mkdir", real)
        held.rmdir()
        raise FileExistsError(errno.EEXIST, "File exists", path)

    monkeypatch.setattr(os, "mkdir", give_back)
    monkeypatch.setattr(etc_pve_lock, "PAUSE_S", 0)
    assert replace(base, wait=30)["changed"]


def replace_rules(base, data, expected, **how):
    lock = "firewall-cluster"
    return etc_pve.replace("firewall/cluster.fw", data, expected, lock, str(base), **how)["changed"]


def test_create_replace_and_remove(base):
    path = base / "firewall/cluster.fw"
    assert replace_rules(base, b"one", None) is True and path.read_bytes() == b"one"
    assert replace_rules(base, b"one", b"other") is False  # it holds what is wanted, whoever wrote it
    assert replace_rules(base, b"two", b"one") is True and path.read_bytes() == b"two"
    assert replace_rules(base, None, b"two") is True and not path.exists()
    assert list((base / "firewall").iterdir()) == [] and list((base / "priv/lock").iterdir()) == []


def test_a_lock_of_another_node_is_waited_for_where_pmxcfs_refuses_the_request_to_expire(base, monkeypatch):
    """pmxcfs answers utime on a lock that has not expired with EACCES, and names no file (contract suite)."""
    held = base / "priv/lock/firewall-cluster"
    held.mkdir(parents=True)
    asked = []

    def refused(path, times):
        asked.append((path, times))
        if len(asked) == 2:
            held.rmdir()
        raise PermissionError(errno.EACCES, "Permission denied")

    monkeypatch.setattr(os, "utime", refused)
    assert replace_rules(base, b"x", None, lock_wait=5.0) is True
    assert asked == [(str(held), (0, 0))] * 2


def ask(base, **request):
    told = subprocesses.run(etc_pve.command(), data=json.dumps({"base": str(base), **request}).encode())
    assert told.rc == 0, told
    return json.loads(told.out)


def test_as_a_program_it_reads(base):
    (base / "ha").mkdir()
    (base / "ha/resources.cfg").write_bytes(b"vm: 1\xff")
    (base / "datacenter.cfg").mkdir()
    told = ask(base, do="read", names=["ha/resources.cfg", "none", "datacenter.cfg"])
    assert told["ok"] and told["mounted"]
    assert told["files"] == {"ha/resources.cfg": "vm: 1\xff", "none": None, "datacenter.cfg": None}
    assert told["errors"] == {"datacenter.cfg": "Is a directory"}


def ask_to_write(base):
    where = {"lock_file": str(base.parent / "lock")}
    what = {"name": "corosync.conf", "lock": "file-corosync_conf"}
    return ask(base, do="replace", data="bmV3", expected="b2xk", **what, **where)


def test_as_a_program_it_tells_what_an_errno_means(base):
    (base / "corosync.conf.pve-corosync.1").mkdir()
    told = ask_to_write(base)
    assert told["ok"] is False and "corosync.conf.pve-corosync.1" in told["error"]
    (base / "local").unlink()
    told = ask_to_write(base)
    assert told == {
        "ok": False,
        "error": f"{base} is not mounted: start pve-cluster, and only then write to it",
    }
    assert stat.S_ISDIR((base / "corosync.conf.pve-corosync.1").stat().st_mode)
