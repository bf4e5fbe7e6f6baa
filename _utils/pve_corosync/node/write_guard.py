"""The guard of this node's writes during a change: a program in a transient unit, without Salt or a master.

It writes to ``/etc/pve`` and samples the links once a second (``cluster.write_guard`` has the rule). If the
guarded network fails, it blocks that network's links and notes the failure in its record, which ends a step.
If no run rolls back then, it starts this node's rollback.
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
from pve_corosync.cluster import write_guard
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.step_outcome import WRITES_STALLED
from pve_corosync.node import daemon, etc_pve_client, etc_pve_lock, files, link_block, runs
from pve_corosync.node.systemd_timer import GUARD, ROLLBACK
from pve_corosync.tools import corosync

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
    GUARD.arm(record, [sys.executable, "-I", "-S", os.path.abspath(__file__), files.root()], after=0.1)


def release() -> None:
    """End the guard and its block, if there is one."""
    GUARD.delete_record()
    link_block.lift(link_block.OF_GUARD)


def check_run() -> None:
    """Raise :class:`NetworkFailed` if the run that holds this node must not go on."""
    record, lock = GUARD.read_record(), runs.holder()
    if record and lock and write_guard.is_interrupted(record, lock):
        raise NetworkFailed(record)


def check_address(address: str) -> None:
    """Raise :class:`NetworkFailed` if this node's name must not move to an address."""
    record = GUARD.read_record()
    if record and record.get("failed") and _get_address(record) == address:
        raise NetworkFailed(record)


class Guard:
    """The running guard."""

    def __init__(self, record: dict):
        self.record = record
        self.rule = write_guard.GuardRule()
        self.sample: write_guard.GuardSample | None = None
        self.write_began: float | None = None
        self.has_ended = threading.Event()
        self.is_rolling_back = False

    def run(self) -> None:
        """Guard until the network is left, the record is deleted, or the guard's lifetime is over."""
        writer = threading.Thread(target=self._keep_writing, daemon=True)
        writer.start()
        end = time.monotonic() + write_guard.LIFETIME_S
        try:
            while self.rule.state != "left" and time.monotonic() < end and GUARD.read_record():
                self.check()
                time.sleep(PAUSE_S)
        finally:
            release()
        self.has_ended.set()
        writer.join(CLEANUP_S)

    def check(self) -> None:
        """Take one sample, and act on it."""
        self.sample = self._sample_links() or self.sample  # a daemon that forms a membership does not answer
        if not self.sample:
            return
        now = time.monotonic()
        self.rule.update(now, self.sample, now - (self.write_began or now))
        if self.rule.has_failed:
            self.record.setdefault("failed", time.time())
            for act in (self._renew_block, self._save_record, self._roll_back_if_due):
                _attempt(act)

    def _sample_links(self) -> write_guard.GuardSample | None:
        results = daemon.query("cmap", "stats", timeout=PAUSE_S)
        runtime = daemon.parse_runtime(results)
        if not (links := daemon.parse_links(results, runtime)):
            return None
        retransmits = daemon.parse_output(corosync.cmap, results["stats"]).get("stats.srp.mcast_retx", 0)
        node = Node("", {"runtime": runtime, "links": links})
        return write_guard.sample_links(node, _get_address(self.record), retransmits)

    def _save_record(self) -> None:
        if GUARD.read_record() not in (None, self.record):
            log.warning("%s has failed; the guard is %s", self.record["network"], self.rule.state)
            files.write_json(files.path(GUARD.record), self.record)

    def _renew_block(self) -> None:
        self.record.pop("blocked", None)
        if self.rule.state == "blocking":
            link_block.block(self.record["sockets"], BLOCK_S, link_block.OF_GUARD)
            self.record["blocked"] = _get_address(self.record)
        else:
            link_block.lift(link_block.OF_GUARD)

    def _roll_back_if_due(self) -> None:
        lock, now = runs.holder(), time.time()
        if not self.is_rolling_back and write_guard.is_rollback_due(self.record, self.rule.state, lock, now):
            txn = (lock or self.record)["txn"]
            pending = self.record["back"] | {"txn": txn, "due": now}
            ROLLBACK.arm(pending, [*self.record["command"], txn], after=0.1)
            self.is_rolling_back = True

    def _keep_writing(self) -> None:
        """Write until the network fails. Then free the lock of the cluster file, as only this node can."""
        while not self.record.get("failed") and not self.has_ended.wait(PAUSE_S):
            if self.rule.state == "watching":
                self.write_began = time.monotonic()
                etc_pve_client.is_write_hanging(write_guard.LIFETIME_S)
                self.write_began = None
        cleanup = {"do": "clean_up", "lock_file": files.path(etc_pve_lock.PVECM_LOCK)}
        while self.record.get("failed") and not _ask(cleanup):
            time.sleep(PAUSE_S)


def _get_address(record: dict) -> str:
    """Return this node's address on the guarded network."""
    return canonical(record["sockets"][0][0])


def _ask(request: dict) -> bool:
    """Wait for ``/etc/pve`` as long as it takes, and return whether it has carried out a request."""
    with contextlib.suppress(etc_pve_client.NoAnswer):
        return bool(etc_pve_client.ask(request, write_guard.LIFETIME_S))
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
