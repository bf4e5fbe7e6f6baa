"""The guard of this node's writes during a change: a program in a transient unit, without Salt or a master.

It writes to ``/etc/pve`` and samples the links once a second (``networks.write_guard`` has the rule). If the
guarded network fails, it blocks that network's links and notes the failure in its record, which ends a step.
If no run rolls back then, it starts this node's rollback. It ends when no other network has a link.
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
    # isolated (-I): nothing but the standard library is on the path, until this puts the package's root there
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
#: a block is renewed with each sample. It outlives a guard that is killed by so many seconds.
BLOCK_S = 30.0
#: seconds in which a guard that has ended still tries to remove what hanging writes have left.
CLEANUP_S = 60.0


class NetworkFailed(files.Failed):
    """The guarded network has failed."""

    code = WRITES_STALLED

    def __init__(self, record: dict):
        super().__init__(f"{record['network']} has failed since Corosync began to send on it")


def arm(record: dict) -> None:
    """Start the guard, in place of any other."""
    GUARD.stop()  # one that was released may still be ending
    release()
    record = record | {"address": canonical(record["sockets"][0][0])}
    GUARD.arm(record, [sys.executable, "-I", "-S", os.path.abspath(__file__), files.root()], after=0.1)


def release() -> None:
    """End the guard and its block, if there is one."""
    GUARD.delete_record()
    link_block.lift(link_block.OF_GUARD)


def release_unless_fired() -> bool:
    """End the guard, and return whether it stays. One that has fired ends once its network is left."""
    has_fired = bool((GUARD.read_record() or {}).get("failed"))
    if not has_fired:
        release()
    return has_fired


def check_run() -> None:
    """Raise :class:`NetworkFailed` if the run that holds this node must not go on."""
    record, lock = GUARD.read_record(), runs.holder()
    if record and lock and write_guard.is_interrupted(record, lock):
        raise NetworkFailed(record)


def check_address(address: str) -> None:
    """Raise :class:`NetworkFailed` if this node's name must not move to an address."""
    record = GUARD.read_record()
    if record and record.get("failed") and record["address"] == address:
        raise NetworkFailed(record)


class Guard:
    """The running guard."""

    def __init__(self, record: dict):
        self.record = record
        self.rule = write_guard.GuardRule(record["address"])
        self.began = time.monotonic()
        #: when the oldest write began that is not followed by a success.
        self.unwritten_since: float | None = None
        self.has_ended = threading.Event()
        self.is_rolling_back = False

    @property
    def is_writing(self) -> bool:
        """Whether the verdict still depends on writes."""
        return self.rule.state == "watching"

    def run(self) -> None:
        """Guard until the rule ends the guard, or the record is deleted."""
        writer = threading.Thread(target=self._keep_writing, daemon=True)
        writer.start()
        try:
            while self.check():
                time.sleep(PAUSE_S)
        finally:
            self.end()
        writer.join(CLEANUP_S)

    def check(self) -> bool:
        """Take one sample, and act on it; return whether the guard goes on."""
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
                _attempt(act)
        return not self.rule.is_over(time.monotonic() - self.began)

    def end(self) -> None:
        """Lift the block, and free the node of a run that the guard has stopped."""
        release()
        with runs.locked("run", 10.0):  # the lock of a dead run would keep the names from following
            if (lock := runs.holder()) and write_guard.is_interrupted(self.record, lock):
                runs.give_back(lock["txn"])
        self.has_ended.set()

    def _has_one_network(self) -> bool:
        """Return whether the last step's file has arrived, which a daemon that does not answer may run."""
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
        if self.is_rolling_back or not self.rule.peers:  # alone, it would only outgrow the others' version
            return
        lock, now = runs.holder(), time.time()
        if write_guard.is_rollback_due(self.record, self.rule.state, lock, now):
            txn = (lock or self.record)["txn"]
            pending = self.record["back"] | {"txn": txn, "due": now}
            ROLLBACK.arm(pending, [*self.record["command"], txn], after=0.1)
            self.is_rolling_back = True

    def _keep_writing(self) -> None:
        """Write until the verdict. Then free the lock of the cluster file, as only this node can."""
        while not self.record.get("failed") and not self.has_ended.wait(PAUSE_S):
            if self.is_writing:
                self.unwritten_since = self.unwritten_since or time.monotonic()
                if _succeeds(etc_pve_client.write_samples, 1):
                    self.unwritten_since = None
        while self.record.get("failed") and not _succeeds(etc_pve_client.clean_up):
            time.sleep(PAUSE_S)


def _succeeds(send: Callable[..., object], *args: object) -> bool:
    """Wait for ``/etc/pve`` as long as it takes, and return whether it has carried out a request."""
    with contextlib.suppress(etc_pve_client.NoAnswer):
        send(*args, write_guard.LIFETIME_S)
        return True
    return False


def _attempt(act: Callable[[], None]) -> None:
    """Log an error and go on: a node without nft can still roll back."""
    try:
        act()
    except (OSError, files.Failed) as exc:
        log.error("%s", files.why(exc))


if __name__ == "__main__":
    files.root = lambda: sys.argv[1]
    if stored := GUARD.read_record():
        Guard(stored).run()
