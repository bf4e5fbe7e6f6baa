"""pve-cluster stops while a change is under way. Any entry in the bare mount point would block its start."""

import glob
import os
import time

import pytest
from pve_corosync.node import etc_pve, etc_pve_change, etc_pve_lock

LOCK = "firewall-cluster"


@pytest.fixture
def base(tmp_path):
    folder = tmp_path / "pve"
    (folder / "priv/lock").mkdir(parents=True)
    (folder / "local").symlink_to("nodes/pve1")
    return folder


def unmount(base):
    base.rename(base.with_name("unmounted"))
    base.mkdir()


def unmount_after(monkeypatch, base, module, name):
    """Leave an empty mount point once a function has returned for the first time."""
    function = getattr(module, name)

    def call_and_unmount(*arguments, **options):
        result = function(*arguments, **options)
        monkeypatch.setattr(module, name, function)
        unmount(base)
        return result

    monkeypatch.setattr(module, name, call_and_unmount)


def replace(base, data=b"new", expected=None):
    lock_file = str(base.with_name("pvecm.lock"))
    return etc_pve.replace("firewall/cluster.fw", data, expected, LOCK, str(base), lock_file)


def assert_refused_without_a_trace(base, change):
    with pytest.raises(OSError, match="not mounted"):
        change()
    assert os.listdir(base) == []


def test_a_stop_during_the_wait_for_another_nodes_lock(base, monkeypatch):
    (base / "priv/lock" / LOCK).mkdir()
    monkeypatch.setattr(etc_pve_lock, "PAUSE_S", 0)
    monkeypatch.setattr(os, "utime", lambda _path, _times: None)
    unmount_after(monkeypatch, base, time, "sleep")
    assert_refused_without_a_trace(base, lambda: replace(base))


def test_a_stop_during_the_wait_for_the_lock_of_pvecm(base, monkeypatch):
    unmount_after(monkeypatch, base, etc_pve_lock, "flock")
    assert_refused_without_a_trace(base, lambda: replace(base))


@pytest.mark.parametrize(("data", "expected"), [(b"new", None), (None, b"old")], ids=["create", "remove"])
def test_a_stop_under_the_lock_is_not_taken_for_a_missing_file(base, monkeypatch, data, expected):
    read = etc_pve._read

    def unmount_and_read(path):
        unmount(base)
        return read(path)

    monkeypatch.setattr(etc_pve, "_read", unmount_and_read)
    assert_refused_without_a_trace(base, lambda: replace(base, data, expected))


def test_a_stop_before_the_folder_of_a_new_file_is_made(base, monkeypatch):
    unmount_after(monkeypatch, base, etc_pve, "require_mounted")
    assert_refused_without_a_trace(base, lambda: replace(base))


def test_a_stop_before_the_temporary_file_is_written(base, monkeypatch):
    unmount_after(monkeypatch, base, glob, "glob")
    assert_refused_without_a_trace(base, lambda: etc_pve.replace("user.cfg", b"new", None, LOCK, str(base)))


def test_a_stop_after_the_rename_blames_no_other_writer(base, monkeypatch):
    unmount_after(monkeypatch, base, os, "rename")
    assert replace(base)["changed"]
    assert (base.with_name("unmounted") / "firewall/cluster.fw").read_bytes() == b"new"
    assert os.listdir(base) == []


def test_a_stop_at_the_start_of_a_test_write(base, monkeypatch):
    unmount_after(monkeypatch, base, etc_pve, "state")
    assert_refused_without_a_trace(base, lambda: etc_pve.prove(str(base)))


def test_a_stop_does_not_make_the_folder_of_an_earlier_test_write_a_proof(base, monkeypatch):
    with monkeypatch.context() as killed:
        killed.setattr(os, "rmdir", lambda _path: None)
        etc_pve.prove(str(base))
    unmount_after(monkeypatch, base, etc_pve, "mkdir")
    with pytest.raises(etc_pve.Refused):
        etc_pve.prove(str(base))


def test_a_stop_before_the_lock_of_the_cluster_is_taken(base, monkeypatch):
    unmount_after(monkeypatch, base, etc_pve_lock, "_age")
    assert_refused_without_a_trace(base, lambda: etc_pve_lock.take({}, str(base)))


def test_a_stop_before_the_folder_of_the_locks_is_made(base, monkeypatch):
    (base / "priv/lock").rmdir()
    unmount_after(monkeypatch, base, etc_pve_change, "require_mounted")
    assert_refused_without_a_trace(base, lambda: etc_pve.prove(str(base)))
