"""The part of a run's backend that is on the master itself: the cluster's lock, the journal and events.

Lock and journals are in the cluster's folder (``adapters.cluster_store``), which need not exist yet.
``adapters.managed_cluster`` adds the calls to the nodes.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import math
import os
import time
from collections.abc import Callable, Collection, Iterator
from typing import Any

from pve_corosync.adapters import base, cluster_store, lookup
from pve_corosync.adapters.master import Master
from pve_corosync.api import exit_codes
from pve_corosync.api.errors import RunError
from pve_corosync.history.journal import DISPLACED, RESUME_WINDOW_S, read_result
from pve_corosync.history.leftovers import Leftovers, find_leftovers
from pve_corosync.node import files
from pve_corosync.report import PastRun
from pve_corosync.results import is_preview, is_success
from pve_corosync.run.apply import AGAIN, BACK, LAST, NEXT
from pve_corosync.run.run import LOOK_EVERY_S, Displaced, journal_command
from pve_corosync.tools.packets import WINDOW

#: how many of the latest runs a diagnosis reads from the journals, not counting rehearsals.
MAX_PAST_RUNS = 20
#: seconds after its call by which a port test has ended on every node that still answers.
PORT_TEST_S = WINDOW + 1


class MasterRunBackend(base.BaseBackend):
    """The lock and the journal of a run, and the journals of the cluster's earlier runs.

    :param name: the cluster's name.
    """

    def __init__(self, master: Master, name: str):
        super().__init__()
        self.master = master
        self.name = name
        self.jid = master.jid
        #: the cluster's folder, which contains the lock and the journals
        self.folder = os.path.join(master.state_dir(), lookup.folder_name(name))
        self.bus_gone = False
        self._give_way: Callable[[], bool] = lambda: False
        self._is_displaced = False
        self._background_journal = ""

    # -- one run at a time

    @contextlib.contextmanager
    def lock(
        self,
        progress: bool = False,
        gives_way: bool = False,
        has_outage: Callable[[], bool] | None = None,
    ) -> Iterator[MasterRunBackend]:
        """Hold the cluster's lock on this master for a run, which begins now.

        During an outage, a run that does not deal with outages loses the lock to a run that does.

        :param progress: Whether the run writes its progress to standard error.
        :param gives_way: Whether the run loses the lock to an operator's command even without an outage. Such
            a run displaces no other run. Every preview that takes the lock sets this.
        :param has_outage: Returns whether there is an outage; called if the answer decides who gets the lock.
            Pass it only for a run that ends an outage, or that stops by itself when one begins.
        :raises RunError: Another run holds the lock, or has taken it from this run.
        """

        def displaces(holder: dict) -> bool:
            if holder.get("gives_way"):
                return not gives_way
            return has_outage is not None and cluster_store.yields_to_outage(holder) and has_outage()

        owner = {"jid": self.jid, "gives_way": gives_way, "yields_to_outage": has_outage is None}
        with cluster_store.locked(self.folder, owner, displaces) as give_way, base.ignore_hangup():
            self._give_way = give_way
            self.begun = time.monotonic()
            self.progress = progress
            try:
                yield self
            except Displaced as exc:
                raise RunError(exc.finding, exit_codes.FAILED) from None
            finally:
                self._give_way = lambda: False

    @contextlib.contextmanager
    def lock_in_background(self, journal: str, must_stop: Callable[[], bool]) -> Iterator[None]:
        """Hold the cluster's lock for work that displaces no run, yields to all, and fires no events.

        :param journal: The file to write in place of a run's journal.
        :param must_stop: Returns whether the work must end although nobody wants the lock yet.
        :raises RunError: A run holds the lock.
        """
        owner = {"jid": self.jid, "gives_way": True, "is_background": True}
        with cluster_store.locked(self.folder, owner, lambda holder: False) as give_way:
            self._background_journal = journal
            self._give_way = lambda: give_way() or must_stop()
            try:
                yield
            finally:
                self._background_journal = ""
                self._give_way = lambda: False

    def stop_if_displaced(self) -> None:
        """Release the cluster's lock and raise :class:`Displaced` if a command with precedence waits for it.

        A failover in an outage takes precedence over a planned change, and an operator's command over a
        preview. Every later call raises too.
        """
        if not self._is_displaced and self._give_way():
            self._is_displaced = True
            if os.path.exists(self.journal):
                self.write_journal(DISPLACED)
        if self._is_displaced:
            raise Displaced

    @contextlib.contextmanager
    def displaceable(self, function: str) -> Iterator[None]:
        """Wrap a call to minions, so that it raises :class:`Displaced` once this run has lost its lock.

        There are two exceptions. A displaced run may still gather facts for its report. And a port test that
        has begun is awaited, because it occupies the ports that a failover needs until it ends.
        """
        if self._is_displaced and function == "corosync.facts":
            yield
            return
        self.stop_if_displaced()
        previous = self.master.on_wait
        ports_free_at = time.monotonic() + (PORT_TEST_S if function == "pve_probe.links" else 0)

        def check(awaited: Collection[str]) -> None:
            if time.monotonic() >= ports_free_at:
                self.stop_if_displaced()
            previous(awaited)

        with self.while_waiting(check):
            yield

    def sleep(self, seconds: float, /) -> None:  # type: ignore[override]
        parts = math.ceil(seconds / LOOK_EVERY_S)
        for _ in range(parts):
            self.stop_if_displaced()
            self.master.on_wait(())
            super().sleep(seconds / parts)

    @contextlib.contextmanager
    def while_waiting(self, check: Callable[[Collection[str]], None]) -> Iterator[None]:
        previous, self.master.on_wait = self.master.on_wait, check
        try:
            yield
        finally:
            self.master.on_wait = previous

    def dead_runs(self) -> frozenset[str]:
        """Return the IDs of this master's earlier runs, for a caller without the cluster's lock.

        The result is empty while another run holds that lock, because one of the IDs may be that run's.
        """
        return self.finished_runs if cluster_store.is_idle(self.folder) else frozenset()

    @property
    def finished_runs(self) -> frozenset[str]:
        """The run IDs by which the nodes may know the earlier runs that have a journal on this master.

        A run has several IDs, because it appends a suffix to its job id for a second attempt, a rollback, a
        further layout, and the removal of its backup link. These runs are certain to be finished only if the
        caller holds the cluster's lock on this master, or that lock is free.
        """
        suffixes = ["".join(row) for row in itertools.product(("", *NEXT), ("", LAST), ("", AGAIN, BACK))]
        jids = [os.path.basename(path).removesuffix(".jsonl") for path in self._earlier_journals()]
        return frozenset(f"{jid}{suffix}" for jid in jids for suffix in suffixes)

    # -- the run's journal and progress

    @property
    def journal(self) -> str:
        return self._background_journal or os.path.join(self.folder, f"{self.jid}.jsonl")

    def _earlier_journals(self) -> list[str]:
        return [path for path in cluster_store.list_journals(self.folder) if path != self.journal]

    def read_origin_layouts(self) -> list[str]:
        """Return the layouts that were active before an earlier run that failed or was interrupted.

        Only the newest run whose journal records such layouts counts. The list is empty if that run
        succeeded, or if there is no such run.
        """
        for rows in map(cluster_store.read_journal, self._earlier_journals()):
            planned = [row["origin"] for row in rows if row["event"] == "planned" and "origin" in row]
            if planned:
                return [] if is_success(read_result(rows)) else planned[0]
        return []

    def read_past_runs(self) -> list[PastRun]:
        return cluster_store.read_past_runs(self.folder, MAX_PAST_RUNS)

    def read_leftovers(self) -> Leftovers:
        journals = map(cluster_store.read_journal, cluster_store.list_journals(self.folder))
        return find_leftovers(journals, self.jid, time.time())

    def find_minions_at(self, address: str) -> set[str]:
        """Return the minions that have an IP address, by their cached grains."""
        return self.master.accepted(address, "ipcidr")

    def list_active_runs(self) -> list[str]:
        """Return a list with the job ID of the other run that holds this cluster's lock; empty if none."""
        jid = cluster_store.read_lock_holder(self.folder).get("jid")
        return [] if jid in (None, self.jid) else [str(jid)]

    def read_unfinished_attempts(self, operation: str, node: str) -> list[dict]:
        """Return the journal lines of recent attempts at an operation on a node since its last success."""
        since = time.time() - RESUME_WINDOW_S
        lines: list[dict] = []
        for rows in map(cluster_store.read_journal, self._earlier_journals()):
            if rows and rows[-1]["time"] < since:
                break
            if rows and rows[0].get(operation) == node:
                result = read_result(rows)
                if is_success(result) and not is_preview(result):
                    break
                lines = rows + lines
        return lines

    def write_journal(self, event: str, tag: str | int = "run", **data: Any) -> None:
        """Append a line to the run's journal, and fire it as a Salt event.

        The line is on the disk before this method returns.
        """
        header = {"jid": self.jid, "cluster": self.name}
        if event == "begun":
            header |= {"by": self.master.user, "command": self.master.command}
        row = {"event": event, "time": round(time.time(), 2), "at": self.elapsed()} | header | data
        files.append_line(self.journal, json.dumps(row, default=str))
        if self._background_journal:
            return
        try:
            self.master.fire(row, f"corosync/{self.name}/run/{self.jid}/{tag}")
        except Exception as exc:
            # The event could not be fired, but the line is in the journal. Warn once and go on: a killed
            # salt-master must not end the run halfway.
            if not self.bus_gone:
                self.warn(f"the master's bus cannot be reached ({exc!r}); the run goes on")
            self.bus_gone = True
        if event == "ended":
            cluster_store.prune_journals(self.folder)
            if self.bus_gone:
                self.warn(f"the report may be lost; it is in the journal: {journal_command(self.jid)}")
