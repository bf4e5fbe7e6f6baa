"""What a run needs from outside, so that a test can be the cluster; the room ``ports`` has it."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import AbstractContextManager
from typing import Any, Protocol

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding

Seen = tuple[Cluster, list[Finding]]
Heard = Callable[[str, dict], None]


class RunBackend(Protocol):
    """Of any run: the nodes, a clock, journal and progress."""

    @property
    def jid(self) -> str:
        """The name of the run."""

    @property
    def settings(self) -> dict[str, Any]:
        """The times of ``api.SETTINGS``."""

    @property
    def over(self) -> frozenset[str]:
        """The names of runs for this cluster that are known to be dead."""

    def gather(self) -> Seen:
        """Return the cluster as its nodes report it, and findings on their answers."""

    def ask(
        self,
        names: Collection[str],
        function: str,
        kwarg: dict,
        wait: float,
        heard: Heard | None = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        """Call a function on nodes at once and return ``{minion id: return event}``.

        Gives up ``wait`` seconds after the call, or ``grace`` seconds after the last answer if some have
        come; ``heard(node, event)`` is called at once for each.
        """

    def lost(self) -> bool:
        """Tell whether someone else has taken the lock of the cluster from this run."""

    def came_from(self) -> list[str]:
        """Return the layouts that the last run began with, if it ended half-way."""

    def note(self, event: str, tag: str | int = "run", **data: Any) -> None:
        """Write one line of the journal."""

    def say(self, text: str) -> None:
        """Write one line of progress."""

    def passed(self) -> float:
        """Return the seconds since the start."""

    def sleep(self, seconds: float, /) -> None:
        """Wait."""


class MasterBackend(RunBackend, Protocol):
    """Of a run on a master."""

    #: writes progress that an operator has to see at once, such as nodes that are slow; a screen sets it.
    warn: Callable[[str], None]

    @property
    def boot(self) -> str:
        """The boot of the master's machine."""

    def see(self) -> Seen:
        """Return what :meth:`gather` does, without the locks of dead runs, for who holds no lock.

        Unlike :meth:`gather`, it waits until the nodes have read their network configuration.
        """

    def lock(self) -> AbstractContextManager:
        """Hold the cluster's lock on this master."""

    def elsewhere(self, minion: str, function: str, kwarg: dict, wait: float) -> dict | None:
        """Call a function on a minion that is no node; return the return event, None without one."""

    def at_work(self) -> list[str]:
        """Return the names of other runs at work on this cluster."""

    def left_open(self, does: str, node: str) -> list[dict]:
        """Return the lines of the journals of the same work since it was last done."""

    def gives_way(self) -> bool:
        """Tell whether an operator's command waits for the end of this work."""


class NodeBackend(RunBackend, Protocol):
    """Of a run from one node."""

    def locked(self, layout: str) -> AbstractContextManager:
        """Hold this node's lock, and the cluster's, for a change to a layout."""

    def idle(self) -> Seen:
        """Gather once nobody else is at work."""

    def start(self) -> str:
        """Start this node's daemon; return what went wrong, or ""."""
