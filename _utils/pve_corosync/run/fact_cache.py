"""The facts that the phases of a run share, and the knowledge of whether they still hold."""

from __future__ import annotations

import contextlib
import enum
from collections.abc import Iterator
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.run.backend import MasterBackend, Observation


class Freshness(enum.Enum):
    """The oldest facts that a phase can start from."""

    #: no node has been called since they were gathered.
    CURRENT = enum.auto()
    #: only this run has called nodes since. They still show which nodes can write.
    RECENT = enum.auto()
    #: current while HA or a guard is armed, otherwise recent.
    CURRENT_IF_ARMED = enum.auto()


class FactCache:
    """A backend wrapper that keeps the latest facts. Each call to the nodes passes it, and ages them."""

    def __init__(self, backend: MasterBackend):
        self._backend = backend
        self.latest: Observation = (Cluster(), [])
        #: how fresh the latest facts are; None if no phase can start from them.
        self._freshness: Freshness | None = None
        #: what the running phase accepts, until it has asked once.
        self._accepted: Freshness | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._backend, name)

    @property
    def observed(self) -> Cluster:
        """The cluster as last observed, however long ago."""
        return self.latest[0]

    def record(self, observation: Observation) -> None:
        """Keep facts that have just been gathered, or completed by measurements."""
        self.latest = observation
        self._freshness = Freshness.CURRENT

    def note_outside_work(self) -> None:
        """Take into account that something other than this run may have changed the nodes."""
        self._freshness = None

    def read(self, needed: Freshness | None) -> Observation:
        """Return facts that are as fresh as needed; None asks the nodes in any case."""
        if not self._is_fresh(needed):
            self.record(self._backend.gather())
        observed, findings = self.latest
        return observed, list(findings)

    @contextlib.contextmanager
    def serving(self, needed: Freshness) -> Iterator[None]:
        """Serve a phase its first facts. If it asks again, it waits for a change, so the nodes answer."""
        self._accepted = needed
        try:
            yield
        finally:
            self._accepted = None

    def gather(self) -> Observation:
        needed = self._accepted
        self._accepted = None
        return self.read(needed)

    def gather_unlocked(self) -> Observation:
        """Gather the facts with ``ifquery``, unless the latest are fresh and have its cached answer."""
        nodes = self.observed.answered.values()
        is_complete = not any(node.next_boot.get("unread") or node.busy for node in nodes)
        if not (is_complete and self._is_fresh(self._accepted)):
            self.record(self._backend.gather_unlocked())
        self._accepted = None
        return self.read(Freshness.RECENT)

    def call_nodes(self, *args: Any, **kwargs: Any) -> dict[str, dict]:
        if self._freshness is Freshness.CURRENT:
            self._freshness = Freshness.RECENT
        return self._backend.call_nodes(*args, **kwargs)

    def _is_fresh(self, needed: Freshness | None) -> bool:
        if needed is Freshness.CURRENT_IF_ARMED:
            is_armed = any(node.armed or node.guard for node in self.observed.answered.values())
            needed = Freshness.CURRENT if is_armed else Freshness.RECENT
        return needed is not None and self._freshness in (needed, Freshness.CURRENT)
