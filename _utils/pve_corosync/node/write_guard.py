"""The guard of this node's writes during a change: a program in a transient unit, without Salt or a master.

It writes to ``/etc/pve`` and samples the links once a second (``cluster.write_guard`` has the rule). If the
guarded network fails, it blocks that network's links and notes the failure in its record, which ends a step.
It restores a backup link that has been removed. If no run rolls back then, it starts this node's rollback.
"""

from __future__ import annotations

import contextlib
import logging
import math
import os
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import replace

if __name__ == "__main__":
    # isolated (-I): nothing but the standard library is on the path, until this puts the package's root there
    sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))

from pve_corosync.addresses import canonical
from pve_corosync.cluster import write_guard
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.step_outcome import WRITES_STALLED
from pve_corosync.conf import ConfError
from pve_corosync.node import daemon, etc_pve_client, etc_pve_lock, files, link_block, runs, subprocesses
from pve_corosync.node.systemd_timer import GUARD, ROLLBACK
from pve_corosync.tools import corosync, link_log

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
    # a step may replace the local file before the program has started
    copy = files.back_up(files.LOCAL_COPIES, files.read(files.path(files.LOCAL_CONF)) or b"")
    record = record | {"address": canonical(record["sockets"][0][0]), "first_file": copy}
    GUARD.arm(record, [sys.executable, "-I", "-S", os.path.abspath(__file__), files.root()], after=0.1)


def release() -> None:
    """End the guard and its block, if there is one."""
    GUARD.delete_record()
    link_block.lift(link_block.OF_GUARD)


def is_needed() -> bool:
    """Return whether the guard must outlast its run. One that has fired ends once its network is left."""
    return etc_pve_client.is_write_hanging() or bool((GUARD.read_record() or {}).get("failed"))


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
        self.rule = write_guard.GuardRule()
        self.sample: write_guard.GuardSample | None = None
        #: when the oldest write began that is not followed by a success, and the one under way.
        self.unwritten_since: float | None = None
        self.write_began: float | None = None
        self.has_ended = threading.Event()
        self.is_rolling_back = False
        #: the last local file with a link on another network, and when it was restored.
        self.with_spare = files.read_text(record["first_file"])
        self.restored_at = -math.inf
        self.is_spare_removed = self.needs_reload = False
        #: whether even the only link may be blocked. It stays set, as the block hides what the link does.
        self.is_stuck = False

    def run(self) -> None:
        """Guard until the rule ends the guard, or the record is deleted."""
        writer = threading.Thread(target=self._keep_writing, daemon=True)
        writer.start()
        began = time.monotonic()
        try:
            while not self.rule.is_over(time.monotonic() - began) and GUARD.read_record():
                self.check()
                time.sleep(PAUSE_S)
        finally:
            release()
        with runs.locked("run", 10.0):  # the lock of a dead run would keep the names from following
            if (lock := runs.holder()) and write_guard.is_interrupted(self.record, lock):
                runs.give_back(lock["txn"])
        self.has_ended.set()
        writer.join(CLEANUP_S)

    def check(self) -> None:
        """Take one sample, and act on it."""
        _attempt(self._read_local_file)
        self.sample = self._sample_links() or (self.sample and replace(self.sample, is_stale=True))
        if not self.sample:
            return
        now = time.monotonic()
        # the peers may have loaded the file, even if this daemon has not
        sample = replace(self.sample, spare=None) if self.is_spare_removed else self.sample
        unwritten_s = now - (self.unwritten_since or now)
        if unwritten_s >= write_guard.FAILED_AFTER_S and self._is_undecided():
            latest = subprocesses.run(link_log.LATEST_COMMAND, timeout=2 * PAUSE_S).out
            sample = replace(sample, is_resending=link_log.is_resending(latest))
        # a refused write may be due to our restart of pve-cluster, unless that is over or Totem is stuck
        counts_refusals = self.is_spare_removed or sample.is_resending
        self.rule.update(now, sample, unwritten_s if counts_refusals else now - (self.write_began or now))
        if self.rule.has_failed:
            self.record.setdefault("failed", time.time())
            self.is_stuck = self.is_stuck or self.rule.is_stuck(sample, unwritten_s)
            for act in (
                self._restore_spare_link,
                self._renew_block,
                self._save_record,
                self._reload,
                self._roll_back_if_due,
            ):
                _attempt(act)

    def _is_undecided(self) -> bool:
        """Return whether writes have yet to show if the network has failed, or if its only link is stuck."""
        if not (failed := self.record.get("failed")):
            return True
        is_recent = time.time() - failed < write_guard.RESTORE_S
        return is_recent and self.rule.state == "stranded" and not self.is_stuck

    def _read_local_file(self) -> None:
        text = files.read_text(files.path(files.LOCAL_CONF))
        if write_guard.has_spare_link(text, self.record["address"]):
            self.with_spare = text
        self.is_spare_removed = self.with_spare != text

    def _sample_links(self) -> write_guard.GuardSample | None:
        results = daemon.query("cmap", "stats", timeout=PAUSE_S)
        runtime = daemon.parse_runtime(results)
        if not (links := daemon.parse_links(results, runtime)):
            return None
        retransmits = daemon.parse_output(corosync.cmap, results["stats"]).get("stats.srp.mcast_retx", 0)
        node = Node("", {"runtime": runtime, "links": links})
        return write_guard.sample_links(node, self.record["address"], retransmits)

    def _restore_spare_link(self) -> None:
        path, lock = files.path(files.LOCAL_CONF), runs.holder()
        if not self.is_spare_removed or not self.rule.may_restore(self.record):
            return
        if lock and not write_guard.is_interrupted(self.record, lock):
            return
        text = files.read_text(path)
        if restored := write_guard.restore_links(self.with_spare, text):
            files.back_up(files.LOCAL_COPIES, text.encode("latin-1"))
            files.replace(path, restored.encode("latin-1"), None)
            self.restored_at, self.needs_reload = time.monotonic(), True

    def _reload(self) -> None:
        if self.needs_reload and self.record["restoring"]:
            self.needs_reload = not daemon.reload(timeout=2 * PAUSE_S)["accepted"]

    def _save_record(self) -> None:
        if GUARD.read_record() not in (None, self.record):
            log.warning("%s has failed; the guard is %s", self.record["network"], self.rule.state)
            files.write_json(files.path(GUARD.record), self.record)

    def _renew_block(self) -> None:
        self.record.pop("blocked", None)
        self.record["restoring"] = time.monotonic() - self.restored_at < write_guard.RESTORE_S
        if self.rule.state == "blocking" or (self.record["restoring"] and self.is_stuck):
            link_block.block(self.record["sockets"], BLOCK_S, link_block.OF_GUARD)
            if self.rule.state == "blocking":
                self.record["blocked"] = self.record["address"]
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
        """Write until the verdict. Then free the lock of the cluster file, as only this node can."""
        while self._is_undecided() and not self.has_ended.wait(PAUSE_S):
            if self.rule.state in ("watching", "stranded"):
                self.write_began = time.monotonic()
                self.unwritten_since = self.unwritten_since or self.write_began
                if _succeeds(etc_pve_client.write_samples, 1):
                    self.unwritten_since = None
                self.write_began = None
        cleanup = {"do": "clean_up", "lock_file": files.path(etc_pve_lock.PVECM_LOCK)}
        while self.record.get("failed") and not _succeeds(etc_pve_client.ask, cleanup):
            time.sleep(PAUSE_S)


def _succeeds(send: Callable[..., object], request: object) -> bool:
    """Wait for ``/etc/pve`` as long as it takes, and return whether it has carried out a request."""
    with contextlib.suppress(etc_pve_client.NoAnswer):
        send(request, write_guard.LIFETIME_S)
        return True
    return False


def _attempt(act: Callable[[], None]) -> None:
    """Log an error and go on: a node without nft can still roll back."""
    try:
        act()
    except (OSError, files.Failed, ConfError) as exc:
        log.error("%s", files.why(exc))


if __name__ == "__main__":
    files.root = lambda: sys.argv[1]
    if stored := GUARD.read_record():
        Guard(stored).run()
