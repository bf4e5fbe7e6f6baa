"""The write guard: a service that takes Corosync off the new network if that network fails during a change.

A planned change, such as a failback, can move Corosync's traffic to another network, here called the *guarded
network*. If that network then loses packets, knet keeps returning to it, and writes to ``/etc/pve`` hang. So
does the reload that would undo the change, and HA may reset the node. Each node therefore runs this file as a
program in a transient systemd unit, which needs no minion and no master to detect the fault.

The files work together like this:

- ``run/write_guards.py`` starts and ends the guards of all nodes, through ``corosync.guard_writes``.
- This file writes to ``/etc/pve`` and samples the links (``node/sampler.py``) once a second.
- ``cluster/networks/write_guard.py`` decides from the samples whether the guarded network has failed.
- If so, ``node/link_block.py`` blocks the links on that network, provided that other links can take over.
  Corosync then sends on one of those, such as the backup link.
- The guard also sets ``failed`` in its record, the JSON file of ``systemd_timer.GUARD``. It has then *fired*.
  A running step sees that through :func:`check_run` and stops, and the run rolls back.
- If no run rolls back in time, the guard starts this node's rollback (``masterless/rollback_timer.py``).

The guard ends when its record is deleted, when Corosync's configuration stops preferring the guarded network,
or when no other network has a link. A guard that has never blocked a link also ends after ``LIFETIME_S``.
"""

from __future__ import annotations

import contextlib
import logging
import os
import sys
import threading
import time
from collections.abc import Callable

if __name__ == "__main__":
    # Python runs isolated (-I), with only the standard library on its path. Add the package's parent folder.
    sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))

from pve_corosync.addresses import canonical
from pve_corosync.cluster.networks import write_guard
from pve_corosync.cluster.networks.samples import FAILED_AFTER_S
from pve_corosync.cluster.step_outcome import WRITES_STALLED
from pve_corosync.conf import ConfError
from pve_corosync.node import etc_pve_client, files, link_block, runs, sampler
from pve_corosync.node.systemd_timer import GUARD, ROLLBACK

log = logging.getLogger(__name__)

#: seconds between two samples, and between two writes.
PAUSE_S = 1.0
#: seconds after which a block of the links expires. Each sample renews the block, so it expires only if the
#: guard is killed.
BLOCK_S = 30.0
#: the most seconds that the program waits at its end, so that its writer thread can clean up after
#: interrupted writes to ``/etc/pve``.
CLEANUP_S = 60.0


class NetworkFailed(files.Failed):
    """The write guard has found that the network to which the change moves Corosync has failed."""

    code = WRITES_STALLED

    def __init__(self, record: dict):
        super().__init__(f"{record['network']} has failed since Corosync began to send on it")


def arm(record: dict) -> None:
    """Start the write guard with this record, and replace any guard that has not stopped the current run."""
    check_run()
    # Stop the unit even if there is no record: the process of an earlier guard may still be running after its
    # record was deleted.
    GUARD.stop()
    release()
    record = record | {"address": canonical(record["sockets"][0][0])}
    GUARD.arm(record, [sys.executable, "-I", "-S", os.path.abspath(__file__), files.root()], after=0.1)


def release() -> None:
    """Delete the guard's record, which makes a running guard exit, and lift its block of the links."""
    GUARD.delete_record()
    link_block.lift(link_block.OF_GUARD)


def release_unless_fired() -> bool:
    """End the guard, unless its network has failed. Return True if the guard keeps running.

    A guard whose network has failed ends by itself, once Corosync no longer prefers that network.
    """
    has_fired = bool((GUARD.read_record() or {}).get("failed"))
    if not has_fired:
        release()
    return has_fired


def check_run() -> None:
    """Raise :class:`NetworkFailed` if the guarded network has failed, and the current run moves to it."""
    record, lock = GUARD.read_record(), runs.holder()
    if record and lock and write_guard.is_interrupted(record, lock):
        raise NetworkFailed(record)


def check_address(address: str) -> None:
    """Raise :class:`NetworkFailed` if the guarded network has failed, and the address is this node's on it.

    The node's name must not move to such an address.
    """
    record = GUARD.read_record()
    if record and record.get("failed") and record["address"] == address:
        raise NetworkFailed(record)


class Guard:
    """The running guard."""

    def __init__(self, record: dict):
        self.record = record
        self.rule = write_guard.GuardRule(record["address"])
        self.began = time.monotonic()
        #: when the first test write since the last success began; None if the latest write succeeded.
        self.unwritten_since: float | None = None
        self.has_ended = threading.Event()
        self.is_rolling_back = False

    @property
    def is_writing(self) -> bool:
        """Whether test writes are needed: Corosync prefers the guarded network, which has not failed."""
        return self.rule.state == "watching"

    def run(self) -> None:
        """Make test writes and sample the links, until the guard is cancelled or no longer needed.

        Deleting the JSON file of ``systemd_timer.GUARD`` cancels it. It also ends when Corosync stops
        preferring the guarded network or has a link on no other, and after ``LIFETIME_S`` if it has never
        blocked a link.
        """
        writer = threading.Thread(target=self._keep_writing, daemon=True)
        writer.start()
        try:
            while self.check():
                time.sleep(PAUSE_S)
        finally:
            self.end()
        writer.join(CLEANUP_S)

    def check(self) -> bool:
        """Sample the links once, and react if the network has failed. Return False if the guard must end."""
        if not GUARD.read_record():
            return False
        hangs = time.monotonic() - (self.unwritten_since or time.monotonic()) >= FAILED_AFTER_S
        sample = sampler.take_sample()
        if not sample.node.links and self._has_one_network():
            return False
        if hangs and self.is_writing and (addresses := self.rule.find_addresses(sample.node)):
            name = next(name for name in addresses if addresses[name] == self.record["address"])
            sample = sampler.add_bursts(sample, name, addresses)
        self.rule.update(sample, hangs)
        if self.rule.has_failed:
            self.record.setdefault("failed", time.time())
            for act in (self._renew_block, self._save_record, self._roll_back_if_due):
                try:
                    act()
                except (OSError, files.Failed) as exc:  # a node that lacks nft must still roll back
                    log.error("%s", files.why(exc))
        return not self.rule.is_over(time.monotonic() - self.began)

    def end(self) -> None:
        """Release the guard and its block, and drop the run lock of a run that the guard has stopped."""
        release()
        # Release this node's run lock if the run that the guard has stopped still holds it. A peer that rolls
        # back asks this node to move its name too (``corosync.follow_phase``). The lock of a dead run would
        # make that call fail.
        with runs.locked("run", 10.0):
            if (lock := runs.holder()) and write_guard.is_interrupted(self.record, lock):
                runs.give_back(lock["txn"])
        self.has_ended.set()

    def _has_one_network(self) -> bool:
        """Return whether the local corosync.conf has links only on the network that the guard tests.

        That is the file of the change's last step. A daemon that does not answer may have loaded it already.
        The guard then ends, because a block would leave Corosync without any link.
        """
        with contextlib.suppress(OSError, ConfError):
            text = files.read_text(files.path(files.LOCAL_CONF))
            return not write_guard.has_spare_link(text, self.record["address"])
        return False

    def _save_record(self) -> None:
        if GUARD.read_record() not in (None, self.record):
            log.warning("%s has failed; the guard is %s", self.record["network"], self.rule.state)
            files.write_json(files.path(GUARD.record), self.record)

    def _renew_block(self) -> None:
        self.record.pop("blocked", None)
        if self.rule.state == "blocking":
            link_block.block(self.record["sockets"], BLOCK_S, link_block.OF_GUARD)
            self.record["blocked"] = self.record["address"]
        else:
            link_block.lift(link_block.OF_GUARD)

    def _roll_back_if_due(self) -> None:
        # A node without connected peers does not roll back: that would only raise its config_version above
        # that of the other nodes.
        if self.is_rolling_back or not self.rule.peers:
            return
        lock, now = runs.holder(), time.time()
        if write_guard.is_rollback_due(self.record, self.rule.state, lock, now):
            txn = (lock or self.record)["txn"]
            pending = self.record["back"] | {"txn": txn, "due": now}
            ROLLBACK.arm(pending, [*self.record["command"], txn], after=0.1)
            self.is_rolling_back = True

    def _keep_writing(self) -> None:
        """Make a test write each second, until the network fails or the guard ends.

        If the network has failed, free the lock on ``/etc/pve/corosync.conf`` that an interrupted write of
        this node may have left. No other node can free that lock.
        """
        while not self.record.get("failed") and not self.has_ended.wait(PAUSE_S):
            if self.is_writing:
                self.unwritten_since = self.unwritten_since or time.monotonic()
                if _succeeds(etc_pve_client.write_samples, 1):
                    self.unwritten_since = None
        while self.record.get("failed") and not _succeeds(etc_pve_client.clean_up):
            time.sleep(PAUSE_S)


def _succeeds(send: Callable[..., object], *args: object) -> bool:
    """Call ``send`` with the guard's lifetime as its timeout, and return whether it worked.

    :param send: An operation of ``etc_pve_client``: a test write, or the cleanup of a leftover lock.
    """
    with contextlib.suppress(etc_pve_client.NoAnswer):
        send(*args, write_guard.LIFETIME_S)
        return True
    return False


if __name__ == "__main__":
    files.root = lambda: sys.argv[1]
    if stored := GUARD.read_record():
        Guard(stored).run()
