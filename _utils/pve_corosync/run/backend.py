"""The I/O interfaces of a run, implemented in ``adapters`` and ``masterless``, and simulated by tests."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import AbstractContextManager
from typing import Any, Protocol

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding
from pve_corosync.history.leftovers import Leftovers

Observation = tuple[Cluster, list[Finding]]
ResponseCallback = Callable[[str, dict], None]


class NodeCaller(Protocol):
    """The part of :class:`RunBackend` that a measurement needs."""

    @property
    def jid(self) -> str: ...

    def call_nodes(self, names: Collection[str], function: str, kwarg: dict, wait: float, /) -> dict: ...


class RunBackend(Protocol):
    """The backend of any run: node calls, a clock, the journal and progress output."""

    #: writes urgent progress, such as a notice about slow nodes; ``ProgressBackend`` sets it.
    warn: Callable[[str], None]

    @property
    def jid(self) -> str:
        """The ID of the run."""

    @property
    def settings(self) -> dict[str, Any]:
        """The timeouts of ``api.settings.SETTINGS``."""

    @property
    def finished_runs(self) -> frozenset[str]:
        """The IDs of this cluster's runs that are known to have ended."""

    def gather(self) -> Observation:
        """Return the cluster as its nodes report it, and findings about their responses."""

    def call_nodes(
        self,
        names: Collection[str],
        function: str,
        kwarg: dict,
        wait: float,
        on_response: ResponseCallback | None = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        """Call a function on nodes in parallel and return ``{node: return event}``.

        Times out ``wait`` seconds after the call, or ``grace`` seconds after the latest response if there was
        one. ``heard(node, event)`` is called as each response arrives.
        """

    def has_lost_lock(self) -> bool:
        """Return whether this run has lost the cluster lock to another."""

    def read_origin_layouts(self) -> list[str]:
        """Return the layouts that were active before the last run, if that run stopped halfway."""

    def write_journal(self, event: str, tag: str | int = "run", **data: Any) -> None:
        """Write one line of the journal."""

    def report_progress(self, text: str) -> None:
        """Write one line of progress."""

    def elapsed(self) -> float:
        """Return the seconds since the start."""

    def sleep(self, seconds: float, /) -> None:
        """Wait."""


class MasterBackend(RunBackend, Protocol):
    """The backend of a run on a master."""

    @property
    def findings(self) -> list[Finding]:
        """The findings on the master's pillars; :meth:`gather` returns them too."""

    @property
    def boot(self) -> str:
        """The boot ID of the master's machine."""

    @property
    def machine_ids(self) -> Collection[str]:
        """The SMBIOS UUID and the MAC addresses of the master's machine."""

    def observe(self, answers: dict[str, dict]) -> Observation:
        """Return what :meth:`gather` does, from ``{node: return event}`` of ``corosync.facts``."""

    def gather_unlocked(self) -> Observation:
        """Like :meth:`gather`, for callers that hold no lock; the locks of dead runs are ignored.

        Unlike :meth:`gather`, it waits until the nodes have read their network configuration.
        """

    def lock(
        self, *, gives_way: bool = False, has_outage: Callable[[], bool] | None = None
    ) -> AbstractContextManager:
        """Hold the cluster's lock on this master; see ``adapters.master_backend``."""

    def has_outage(self) -> bool:
        """Return whether a network keeps nodes from writing now."""

    def compile_pillar(self, node: str) -> object:
        """Return the pillar ``corosync`` that a refresh would give a node; None if it does not compile."""

    def call_outside_minion(self, minion: str, function: str, kwarg: dict, wait: float) -> dict | None:
        """Call a function on a minion outside the cluster; return its return event, or None."""

    def find_minions_at(self, address: str) -> set[str]:
        """Return the minions that have an IP address, by their cached grains."""

    def list_active_runs(self) -> list[str]:
        """Return the IDs of other active runs on this cluster."""

    def read_unfinished_attempts(self, operation: str, node: str) -> list[dict]:
        """Return the recent journal lines of this operation on a node since it last succeeded."""

    def while_waiting(self, check: Callable[[Collection[str]], None]) -> AbstractContextManager:
        """Call ``check(awaited minions)`` about once a second while this block waits for nodes, or sleeps.

        It may call nodes itself, and end the wait with an exception.
        """

    def read_leftovers(self) -> Leftovers:
        """Return what recent runs, this one included, may have left at work on the nodes."""


class NodeBackend(RunBackend, Protocol):
    """The backend of a masterless run on one node."""

    def locked(self, layout: str) -> AbstractContextManager:
        """Hold this node's lock and the cluster lock for a change to a layout."""

    def announce(self, text: str) -> None:
        """Write a line that the operator of a failover must see at once, even without progress output."""

    def gather_when_idle(self) -> Observation:
        """Gather the facts once no other run is active, or the wait has timed out."""

    def mount_etc_pve(self) -> str:
        """Start this node's pve-cluster, but not its Corosync; return the error, or "" on success."""

    def start(self) -> str:
        """Start this node's daemon; return the error, or "" on success."""
