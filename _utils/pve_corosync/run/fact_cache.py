"""A cache of the nodes' facts, which lets a phase of a run reuse those of the previous phase."""

from __future__ import annotations

import contextlib
import enum
from collections.abc import Iterator
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.run.backend import MasterBackend, Observation


class Freshness(enum.Enum):
    """How fresh the cached facts are, or how fresh a phase needs them to be."""

    #: no node has been called since the facts were gathered.
    CURRENT = enum.auto()
    #: only this run has called nodes since the facts were gathered. They still show which nodes can write.
    RECENT = enum.auto()
    #: ``CURRENT`` while HA or a write guard is active on any node, otherwise ``RECENT``.
    CURRENT_IF_ARMED = enum.auto()


class FactCache:
    """A backend wrapper that caches the nodes' latest facts.

    A call to the nodes may change them, so it lowers the cache's freshness from ``CURRENT`` to ``RECENT``.
    """

    def __init__(self, backend: MasterBackend):
        self._backend = backend
        self.latest: Observation = (Cluster(), [])
        #: how fresh the cached facts are; None if they must be gathered again before any use.
        self._freshness: Freshness | None = None
        #: the level of :class:`Freshness` at which the cache may answer the running phase's first request for
        #: facts. None after that request, so that later ones gather new facts.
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
        """Mark the cached facts as stale, because something outside this run may have changed the nodes."""
        self._freshness = None

    def read(self, needed: Freshness | None) -> Observation:
        """Return the cached facts if they are fresh enough, and otherwise gather new facts.

        :param needed: The required freshness. With None, new facts are always gathered.
        """
        if not self._is_fresh(needed):
            self.record(self._backend.gather())
        observed, findings = self.latest
        return observed, list(findings)

    @contextlib.contextmanager
    def serving(self, needed: Freshness) -> Iterator[None]:
        """Answer the first request for facts in this block from the cache, if the cache is fresh enough.

        Later requests always go to the nodes, because a phase that asks again is waiting for a change.
        """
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
        """Return facts that include the nodes' network configuration, which ``ifquery`` reads.

        The cached facts are used if they are fresh enough, have that configuration, and show no locked node.
        """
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
