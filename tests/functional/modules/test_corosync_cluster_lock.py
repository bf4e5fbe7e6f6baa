"""The lock of the cluster, between nodes that each work on the links by themselves."""

import contextlib
import errno
import os
import time

import pytest
from pve_corosync.node import etc_pve_client, etc_pve_lock, files

from tests.support.fakes._pve_world import until

LOCK = etc_pve_lock.LOCK


def test_the_lock_is_one_for_all_and_named(tmp_path):
    (tmp_path / "priv/lock").mkdir(parents=True)
    first = etc_pve_lock.take({"node": "pve1"}, tmp_path)
    assert first["taken"]
    assert etc_pve_lock.take({"node": "pve2"}, tmp_path) == {"taken": False, "holder": {"node": "pve1"}}
    os.utime(tmp_path / LOCK, (first["mtime"], first["mtime"]))  # a plain directory has no rule for time 0
    now = first["mtime"] + 20
    assert etc_pve_lock.renew(first["mtime"], now, tmp_path)["held"]
    os.utime(tmp_path / LOCK, (now + 60, now + 60))
    assert etc_pve_lock.renew(now, now + 20, tmp_path)["held"] is False, "someone else has renewed it"
    etc_pve_lock.drop(tmp_path)
    assert etc_pve_lock.renew(now, now + 20, tmp_path)["held"] is False
    assert list((tmp_path / "priv/lock").iterdir()) == [] and not (tmp_path / etc_pve_lock.HOLDER).exists()
    assert etc_pve_lock.drop(tmp_path) == {"dropped": True}
    assert etc_pve_lock.drop(tmp_path, now) == {"dropped": True}, "its holder may find it gone"


@pytest.mark.slow
def test_a_second_process_of_the_holders_node_does_not_get_the_lock(node, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(node.root))
    with etc_pve_client.Lock({"node": "pve1", "run": "first"}, 0):
        with pytest.raises(etc_pve_client.Held), etc_pve_client.Lock({"node": "pve1", "run": "second"}, 0):
            pytest.fail("two runs work at once")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "is_waited_for"),
    [(errno.EBUSY, True), (errno.EACCES, False)],
    ids=["pmxcfs joins its group", "no quorum"],
)
def test_a_refused_lock_is_waited_for_only_while_pmxcfs_is_busy(node, monkeypatch, number, is_waited_for):
    """Without quorum, minutes of waiting would hold up the failover that restores it."""
    refusals = [etc_pve_client.NoAnswer("refused", errno=number)]
    ask = etc_pve_client.ask

    def refuse_once(request, timeout):
        if refusals:
            raise refusals.pop()
        return ask(request, timeout)

    monkeypatch.setattr(files, "root", lambda: str(node.root))
    monkeypatch.setattr(etc_pve_client, "ask", refuse_once)
    outcome = contextlib.nullcontext() if is_waited_for else pytest.raises(etc_pve_client.NoAnswer)
    with outcome, etc_pve_client.Lock({"node": "pve1"}, 300):
        assert (node.pve / LOCK).exists()


def test_a_lock_that_went_to_somebody_else_is_lost_and_left_alone(pair, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(pair.one.root))
    monkeypatch.setattr(etc_pve_lock, "RENEW_S", 0.1)
    with etc_pve_client.Lock({"node": "pve1", "run": "r"}, 1) as lock:
        assert not lock.lost()
        later = time.time() + 60
        os.utime(pair.one.pve / LOCK, (later, later))
        assert until(lock.lost)
    assert (pair.one.pve / LOCK).exists()


def test_a_lock_that_was_not_renewed_in_time_is_lost_and_left_alone(pair, monkeypatch):
    """Without quorum nothing tells the holder that the lock has expired, and has gone to another node."""
    monkeypatch.setattr(files, "root", lambda: str(pair.one.root))
    with etc_pve_client.Lock({"node": "pve1", "run": "r"}, 1) as lock:
        lock.renewed -= etc_pve_lock.EXPIRES_S
        assert lock.lost()
    assert (pair.one.pve / LOCK).exists()


def test_a_lock_that_comes_after_its_caller_has_gone_is_given_back(tmp_path):
    (tmp_path / "priv/lock").mkdir(parents=True)
    with pytest.raises(etc_pve_lock.Refused):
        etc_pve_lock.take({"node": "pve1"}, tmp_path, timeout=0)
    assert etc_pve_lock.take({"node": "pve2"}, tmp_path)["taken"]


def test_without_etc_pve_there_is_no_lock(pair, monkeypatch):
    monkeypatch.setattr(files, "root", lambda: str(pair.one.root))
    (pair.one.pve / "local").unlink()
    with pytest.raises(etc_pve_client.NoAnswer, match="not mounted"):
        with etc_pve_client.Lock({"node": "pve1"}, 1):
            pytest.fail("nothing may be done without the lock")
    with pytest.raises(etc_pve_client.NoAnswer, match="not mounted"):
        etc_pve_client.ask({"do": "drop"}, 10)
