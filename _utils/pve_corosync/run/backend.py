"""The I/O interfaces of a run, implemented in ``adapters`` and ``masterless``, and simulated by tests."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable
from contextlib import AbstractContextManager
from typing import Any, Protocol

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.response_schemas import plain
from pve_corosync.findings import Finding
from pve_corosync.history.leftovers import Leftovers
from pve_corosync.plan import phases
from pve_corosync.report import PastRun

Observation = tuple[Cluster, list[Finding]]
ResponseCallback = Callable[[str, dict], None]


class NodeCaller(Protocol):
    """The subset of :class:`RunBackend` that is needed to measure the networks."""

    @property
    def jid(self) -> str:
        """The ID of the run."""

    def call_nodes(self, names: Collection[str], function: str, kwarg: dict, wait: float, /) -> dict: ...


def ask_nodes(
    backend: NodeCaller, nodes: Iterable[str], function: str, kwarg: dict, wait: float, form: Any = plain
) -> tuple[dict[str, Any], dict[str, str]]:
    """Call a function on nodes at once; return ``({node: value}, {node: error})``.

    Without nodes, no job is published.

    :param form: What a value must be, see ``response_schemas.shaped``. Any other value is an error.
    """
    names = [*nodes]
    return phases.values(names, backend.call_nodes(names, function, kwarg, wait) if names else {}, form)


def encode_request(**request: object) -> dict[str, str]:
    """Return the arguments of a call as its one ``request``: in hexadecimal, as they may travel over SSH."""
    return {"request": json.dumps(request).encode().hex()}


class RunBackend(NodeCaller, Protocol):
    """The backend of any run: node calls, a clock, the journal and progress output."""

    #: shows an urgent line of progress, such as a notice about slow nodes. ``ProgressBackend`` replaces this
    #: function with that of its screen.
    warn: Callable[[str], None]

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
        """Call a Salt function on nodes in parallel, and return ``{node: return event}``.

        :param wait: The seconds to wait for the responses. A master may wait longer for a slow node.
        :param on_response: Called with the node's name and its return event as each response arrives.
        :param grace: If set, each response limits the remaining wait to this many seconds.
        """

    def has_lost_lock(self) -> bool:
        """Return whether another process has taken the cluster's lock from this run."""

    def read_origin_layouts(self) -> list[str]:
        """Return the layouts that were active before the last run, if that run stopped halfway."""

    def write_journal(self, event: str, tag: str | int = "run", **data: Any) -> None:
        """Write one line of the journal."""

    def report_progress(self, text: str) -> None:
        """Write one line of progress."""

    def elapsed(self) -> float:
        """Return the seconds since the start."""

    def sleep(self, seconds: float, /) -> None:
        """Wait for some seconds, on the clock that :meth:`elapsed` reads."""


class MasterBackend(RunBackend, Protocol):
    """The backend of a run on a master."""

    #: whether :meth:`gather` reports code that differs from the master's only as a warning.
    is_admitted: bool

    @property
    def findings(self) -> list[Finding]:
        """The findings on the pillars that the master has compiled; :meth:`gather` returns them too."""

    @property
    def boot(self) -> str:
        """The boot ID of the master's machine."""

    @property
    def machine_ids(self) -> Collection[str]:
        """The SMBIOS UUID and the MAC addresses of the master's machine."""

    def observe(self, answers: dict[str, dict]) -> Observation:
        """Build the result of :meth:`gather` from ``{node: return event}`` of a ``corosync.facts`` call."""

    def gather_unlocked(self) -> Observation:
        """Return the cluster and the findings on its responses, for a caller without the cluster's lock.

        The locks that dead runs have left on the nodes are omitted from the facts, and reported as findings.
        Unlike :meth:`gather`, this method waits until the nodes have read their network configuration.
        """

    def lock(
        self, *, gives_way: bool = False, has_outage: Callable[[], bool] | None = None
    ) -> AbstractContextManager:
        """Return a context that holds the cluster's lock on this master for a run.

        :param gives_way: Whether the run loses the lock to an operator's command even without an outage, as a
            preview does. Such a run displaces no other run.
        :param has_outage: Returns whether there is an outage. If so, the run takes the lock from a run that
            has not passed this argument. Pass it only for a run that ends an outage, or that stops by itself
            when one begins.
        :raises RunError: Another run holds the lock, or has taken it from this run.
        """

    def has_outage(self) -> bool:
        """Return whether a network failure currently keeps nodes from writing to /etc/pve."""

    def compile_pillar(self, node: str) -> object:
        """Return the pillar ``corosync`` that a refresh would give a node; None if it does not compile."""

    def list_served(self, names: Collection[str]) -> list[str]:
        """Return the nodes to which a sync would give the release that the master runs."""

    def call_outside_minion(self, minion: str, function: str, kwarg: dict, wait: float) -> dict | None:
        """Call a function on a minion outside the cluster; return its return event, or None."""

    def find_minions_at(self, address: str) -> set[str]:
        """Return the minions that have this IP address, according to their cached grains."""

    def list_active_runs(self) -> list[str]:
        """Return the IDs of other active runs on this cluster."""

    def read_unfinished_attempts(self, operation: str, node: str) -> list[dict]:
        """Return the journal lines of recent attempts at an operation on a node, since its last success."""

    def while_waiting(self, check: Callable[[Collection[str]], None]) -> AbstractContextManager:
        """Return a context in which each wait for nodes, and each sleep, calls ``check`` about once a second.

        :param check: Gets the minions that have not answered yet. It may call nodes itself, and may end the
            wait by raising an exception.
        """

    def read_past_runs(self) -> list[PastRun]:
        """Return the summaries of the latest runs, this one included, the newest first."""

    def read_leftovers(self) -> Leftovers:
        """Return the jobs and reboots that recent runs, this one included, may have left in progress."""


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
        """Start this node's Corosync; return the error, or "" on success."""
