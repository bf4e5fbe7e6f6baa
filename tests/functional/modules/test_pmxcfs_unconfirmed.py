"""A change of ``/etc/pve`` that pmxcfs could not confirm: it may have been applied, or not.

pve-cluster 9.1.10 answers EIO then; older ones answer EBUSY or EPERM. Each test has one such answer to one
operation, with the operation carried out or not, and wants what is wanted without it.
"""

import errno
import json
import os
import time

import pytest
from pve_corosync.node import cluster_file, etc_pve_client, etc_pve_lock, files

from tests.support.fakes._corosync_world import conf
from tests.support.fakes._pve_world import until

pytestmark = pytest.mark.slow

TEMPORARY = "corosync.conf.pve-corosync."
CLUSTER_LOCK = os.path.basename(etc_pve_lock.LOCK)
#: for the program: one operation that is answered otherwise, and then, if asked for, all of them
WRAPPER = """
operation, part, applied, number, fault, lost = {faults!r}
def unconfirmed(real, name):
    def call(path, *more, **named):
        what = path if isinstance(path, str) else os.readlink(f"/proc/self/fd/{{path}}")
        if name == operation and part in what and os.path.exists(fault):
            if applied:
                real(path, *more, **named)
            unlink(fault)
            names = [path, None, more[0]] if name == "rename" else [path] if path is what else []
            raise OSError(number, os.strerror(number), *names)
        if "/etc/pve" in what and os.path.exists(lost) and not os.path.exists(fault):
            with open(lost) as file:
                then = int(file.read())
            raise OSError(then, os.strerror(then), what)
        return real(path, *more, **named)
    return call
unlink = os.unlink
for name in ("mkdir", "rmdir", "unlink", "rename", "utime", "open", "write"):
    setattr(os, name, unconfirmed(getattr(os, name), name))
"""


def answer(node, monkeypatch, operation, part, applied, number=errno.EIO):
    """Have one operation on a path with this part answered with an error; return the file that is there until
    it was. While a file ``lost`` is beside it, its number is the answer to all that follows."""
    fault, lost = (node.bin.parent / name for name in ("fault", "lost"))
    faults = operation, part, applied, int(number), str(fault), str(lost)
    node.before_the_program(monkeypatch, WRAPPER.format(faults=faults))
    fault.touch()
    return fault


def left_over(node):
    """Return what a write has left behind."""
    return [*(node.pve / "priv/lock").iterdir(), *node.pve.glob(f"{TEMPORARY}*")]


@pytest.mark.parametrize("number", [errno.EIO, errno.EBUSY])
@pytest.mark.parametrize("applied", [True, False], ids=["applied", "lost"])
@pytest.mark.parametrize(
    ("operation", "path"),
    [
        ("mkdir", "priv/lock"),
        ("mkdir", "file-corosync_conf"),
        ("open", TEMPORARY),
        ("write", TEMPORARY),
        ("rename", TEMPORARY),
        ("rmdir", "file-corosync_conf"),
    ],
)
def test_the_cluster_file_is_replaced_although_pmxcfs_did_not_confirm_it(
    node, monkeypatch, operation, path, applied, number
):
    fault = answer(node, monkeypatch, operation, path, applied, number)
    begun = time.monotonic()
    done = node.salt.run(cluster_file.write, conf(6), timeout=20)
    assert not fault.exists(), "the fault was met"
    assert done["changed"] and node.cluster.read_text() == conf(6)
    assert time.monotonic() - begun < 10, "a lock of our own is not waited for"
    assert not left_over(node)


@pytest.mark.parametrize("applied", [True, False], ids=["applied", "lost"])
def test_a_file_is_removed_although_pmxcfs_did_not_confirm_it(node, monkeypatch, applied):
    monkeypatch.setattr(files, "root", lambda: str(node.root))
    path = node.file("etc/pve/firewall/cluster.fw", "old")
    fault = answer(node, monkeypatch, "unlink", "cluster.fw", applied)
    done = etc_pve_client.replace(20, "firewall/cluster.fw", b"old", None, "firewall-cluster")
    assert done["changed"] and not path.exists() and not fault.exists()


def test_a_pmxcfs_that_takes_no_further_write_is_named_with_its_journal(node, monkeypatch):
    """Its database is broken: the second write tells."""
    fault = answer(node, monkeypatch, "rename", TEMPORARY, applied=False)
    fault.with_name("lost").write_text(str(int(errno.EBUSY)))
    with pytest.raises(files.Failed, match="EIO: .*not confirm.*journalctl -u pve-cluster"):
        node.salt.run(cluster_file.write, conf(6), timeout=4)
    assert node.cluster.read_text() == conf(5)


@pytest.mark.parametrize("number", [errno.EIO, errno.EPERM])
def test_a_write_sent_before_quorum_was_lost_is_not_reported_as_unchanged(node, monkeypatch, number):
    """Others may have the new file, and this node cannot tell."""
    fault = answer(node, monkeypatch, "rename", TEMPORARY, applied=False, number=number)
    fault.with_name("lost").write_text(str(int(errno.EACCES)))
    with pytest.raises(files.Failed, match="quor.*may have been replaced all the same"):
        node.salt.run(cluster_file.write, conf(6), timeout=5)


# ---- the lock of the cluster -------------------------------------------------------------------------------


@pytest.fixture
def here(node, monkeypatch):
    """The node whose files the client asks for."""
    monkeypatch.setattr(files, "root", lambda: str(node.root))
    return node


def lock(run="r"):
    return etc_pve_client.Lock({"node": "pve1", "run": run, "what": "x"}, 0)


@pytest.mark.parametrize("applied", [True, False], ids=["applied", "lost"])
@pytest.mark.parametrize(
    ("operation", "path"),
    [
        ("mkdir", CLUSTER_LOCK),
        ("open", "pve-corosync.json.new"),
        ("write", "pve-corosync.json.new"),
        ("rename", "pve-corosync.json.new"),
    ],
)
def test_an_unconfirmed_cluster_lock_is_held_and_names_its_holder(
    here, monkeypatch, operation, path, applied
):
    fault = answer(here, monkeypatch, operation, path, applied)
    begun = time.monotonic()
    with lock() as held:
        assert not fault.exists() and not held.lost() and time.monotonic() - begun < 10
        holder = json.loads((here.pve / etc_pve_lock.HOLDER).read_text())
        assert holder["run"] == "r" and (here.pve / etc_pve_lock.LOCK).is_dir()
    assert not left_over(here) and not (here.pve / etc_pve_lock.HOLDER).exists()


@pytest.mark.parametrize("operation", ["unlink", "rmdir"])
@pytest.mark.parametrize("applied", [True, False], ids=["applied", "lost"])
def test_the_cluster_lock_is_released_although_pmxcfs_did_not_confirm_it(
    here, monkeypatch, operation, applied
):
    with lock():
        path = {"unlink": "pve-corosync.json", "rmdir": CLUSTER_LOCK}[operation]
        answer(here, monkeypatch, operation, path, applied)
    assert not left_over(here) and not (here.pve / etc_pve_lock.HOLDER).exists()


@pytest.mark.parametrize("applied", [True, False], ids=["applied", "lost"])
def test_a_lock_whose_renewal_was_not_confirmed_is_not_lost(here, monkeypatch, applied):
    """The lock has a newer time then than the one that was last confirmed, and it is our own."""
    monkeypatch.setattr(etc_pve_lock, "RENEW_S", 1.1)
    with lock() as held:
        fault = answer(here, monkeypatch, "utime", CLUSTER_LOCK, applied)
        assert until(lambda: not fault.exists())
        begun = held.renewed
        until(lambda: held.renewed > begun or held.gone)
        assert not held.gone and held.renewed > begun
    assert not left_over(here)


def test_a_lock_that_was_made_after_all_is_taken_over_once_there_is_quorum(here, monkeypatch):
    """Who asked for it has ended without an answer."""
    lost = answer(here, monkeypatch, "mkdir", CLUSTER_LOCK, applied=True).with_name("lost")
    lost.write_text(str(int(errno.EACCES)))
    with pytest.raises(etc_pve_client.NoAnswer, match="not quorate"):
        with lock():
            pytest.fail("it has no holder")
    assert (here.pve / etc_pve_lock.LOCK).exists()
    lost.unlink()
    old = time.time() - etc_pve_lock.SETTLED_S - 1
    os.utime(here.pve / etc_pve_lock.LOCK, (old, old))
    with lock():
        pass
    assert not left_over(here)


def test_a_lock_of_another_node_is_never_taken_for_ours(here, monkeypatch):
    """It was made in the same second; pmxcfs lets only its maker renew it."""
    answer(here, monkeypatch, "mkdir", CLUSTER_LOCK, applied=True)
    here.before_the_program(monkeypatch, "def no(*_):\n    raise PermissionError(13, 'no')\nos.utime = no")
    with pytest.raises(etc_pve_client.Held, match="nobody says who"):
        with lock():
            pytest.fail("it is another node's")
