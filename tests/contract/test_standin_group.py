"""The stand-in's own group: what is sent at a bad moment has an answer, and waits for none for ever."""

import errno
import sys
import threading

import pytest

from tests.contract.contract_nodes import STANDINS

pytestmark = pytest.mark.nightly


@pytest.fixture
def group(monkeypatch):
    """Its module, which loads corosync's libraries."""
    monkeypatch.setattr(sys, "path", [str(STANDINS), *sys.path])
    from pmxcfs_lib import group as module

    return module


def test_nothing_is_sent_by_a_connection_that_has_not_joined_yet(group, monkeypatch):
    """Corosync drops such a message without a word: whoever asked would wait for ever."""
    joining, go_on = threading.Event(), threading.Event()

    class Slow:
        nodeid = 1

        def __init__(self, *_args):
            self.joined = False

        def join(self):
            joining.set()
            assert go_on.wait(10)
            self.joined = True

        def send(self, _data, _told):
            assert self.joined, "it would be lost"

    monkeypatch.setattr(group, "Group", Slow)
    member = group.Member("pve_dcdb_v1", "dcdb", backend=None)
    opening = threading.Thread(target=member.open)
    opening.start()
    assert joining.wait(10)
    assert member.ask({"act": "mkdir"}) == -errno.EBUSY
    go_on.set()
    opening.join()
    member.send({"act": "mkdir"})


@pytest.mark.parametrize("version, answer", [((9, 1, 9), errno.EBUSY), ((9, 1, 10), errno.EIO)])
def test_whoever_leaves_does_not_wait_for_who_sends(group, monkeypatch, version, answer):
    """Corosync says TRY_AGAIN to the one for long; the other is the thread that dispatches, quorum too."""
    sending, go_on = threading.Event(), threading.Event()

    class Busy:
        nodeid = 1

        def __init__(self, *_args):
            pass

        def join(self):
            pass

        leave = close = join

        def send(self, _data, _told):
            sending.set()
            assert go_on.wait(20)

    monkeypatch.setattr(group, "Group", Busy)
    monkeypatch.setattr(group.release, "pve_cluster", lambda: version)
    member, told = group.Member("pve_dcdb_v1", "dcdb", backend=None), []
    member.open()
    asking = threading.Thread(target=lambda: told.append(member.ask({"act": "mkdir", "path": "x"})))
    asking.start()
    assert sending.wait(10)
    leaving = threading.Thread(target=member.leave)
    leaving.start()
    leaving.join(5)
    late = leaving.is_alive()
    go_on.set()
    asking.join(10)
    leaving.join(10)
    assert not late and told == [-answer]


def test_a_database_that_cannot_be_written_answers_once_and_takes_no_change_after_that(group, monkeypatch):
    """memdb.c sets its errors, dcdb.c the error mode, and dfsm.c does not join again."""
    from pmxcfs_lib import loop

    class Group:
        nodeid = 1

        def __init__(self, _name, deliver, _change):
            self.deliver, self.sent = deliver, threading.Event()

        def join(self):
            pass

        leave = close = join

        def send(self, data, _told):
            self.data = data
            self.sent.set()

        def dispatch(self):
            assert self.sent.wait(10)
            self.deliver(1, member.pid, self.data)

    class Full:
        def deliver(self, *_):
            raise group.Broken("disk full")

    monkeypatch.setattr(group, "Group", Group)
    member, told = group.Member("pve_dcdb_v1", "dcdb", Full()), []
    service = loop.Service("dcdb", lambda: member.open() or member)
    service.start()
    member.mode = "synced"
    asking = threading.Thread(target=lambda: told.append(member.ask({"act": "mkdir", "path": "x"})))
    asking.start()
    service.dispatch()
    asking.join(10)
    service.start()
    told.append(member.ask({"act": "mkdir", "path": "x"}))
    assert told == [-errno.EIO, -errno.EBUSY]
