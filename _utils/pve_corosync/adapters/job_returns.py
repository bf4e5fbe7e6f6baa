"""Reading the minions' answers to published jobs from the master's event bus.

Any accepted minion can fire an event with the tag and the ``id`` of another minion's return. So an event only
announces an answer, and the answer itself is read from the job cache. This module does not import Salt.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

log = logging.getLogger(__name__)

#: the shortest wait for an event, in seconds. Salt takes a wait of 0 as unlimited.
LEAST_S = 0.01
#: the longest wait for a single event, in seconds.
MOST_S = 1.0
BACKOFF = 1.2
#: Salt functions whose answers give a machine access to the cluster or its QDevice. Any minion can forge an
#: answer on the event bus. So such an answer does not count if the enabled job cache lacks it, even if a full
#: disk may have kept Salt from storing it.
GRANTING = ("corosync.device_request", "corosync.rebuild_wanted", "pvecm.identity")


class JobCache(Protocol):
    """Where Salt stores returns; ``salt_stored_returns.LocalJobCache`` explains the methods."""

    def is_enabled(self, jid: str) -> bool: ...

    def read_return(self, jid: str, minion: str) -> dict | None: ...

    def may_lose_returns(self, minions: Collection[str]) -> bool: ...


@dataclass
class PublishedJob:
    """A published job."""

    function: str
    minions: set[str] = field(default_factory=set)


class Answer(NamedTuple):
    """A minion's answer to a job."""

    jid: str
    minion: str
    event: dict  #: ``{"id", "return", "retcode", "success"}``


class AnswerReader:
    """Reads the answers to all published jobs from one subscription to the event bus.

    One reader serves all jobs, because the bus drops the events that a reader does not ask for.

    :param jobs: ``{jid: job}``; the publisher adds later jobs to this mapping.
    :param cache: The job cache. With None, an event is trusted as the answer.
    """

    def __init__(self, bus: Any, jobs: Mapping[str, PublishedJob], cache: JobCache | None):
        self.bus = bus
        self.jobs = jobs
        self.cache = cache
        #: ``{(jid, minion): the latest event}`` for answers that were seen on the bus, but are not in the job
        #: cache yet
        self.announced: dict[tuple[str, str], dict] = {}
        #: seconds until the job cache is read again. It grows, because a forged answer never appears in the
        #: cache, and would otherwise keep the polling at its fastest rate.
        self.poll_s = LEAST_S

    def read_next(self, wait: float) -> Answer | None:
        """Return the next answer, or None if there is none yet.

        The method waits for one event, for at most ``wait`` seconds and at most :data:`MOST_S`.
        """
        if answer := self._take_proven():
            return answer
        wait = max(LEAST_S, min(wait, self.poll_s if self.announced else MOST_S))
        self.poll_s = min(self.poll_s * BACKOFF, MOST_S)
        if event := self.bus.get_event(wait=wait, tag="salt/job/", match_type="startswith", full=True):
            jid, _, minion = event["tag"].removeprefix("salt/job/").partition("/ret/")
            if jid in self.jobs and minion in self.jobs[jid].minions and event["data"].get("id") == minion:
                self.announced[jid, minion] = event["data"]
                self.poll_s = LEAST_S
        return self._take_proven()

    def _take_proven(self) -> Answer | None:
        for (jid, minion), event in self.announced.items():
            if (proven := self._prove(jid, minion, event)) is not None:
                del self.announced[jid, minion]
                return Answer(jid, minion, proven)
        return None

    def _prove(self, jid: str, minion: str, event: dict) -> dict | None:
        """Return the answer that an event announces, or None while the job cache does not confirm it.

        If the cache is disabled or unreadable, the event itself is trusted, because a broken cache must not
        stop a failover. It is also trusted if the cache may have lost the answer, as on a full disk, except
        for the functions of :data:`GRANTING`: a forged answer to these would give access to the cluster.
        """
        if not self.cache or not self.cache.is_enabled(jid):
            return event
        try:
            stored = self.cache.read_return(jid, minion)
        except OSError as exc:
            log.warning("the answer of %s to job %s cannot be proven: %s", minion, jid, exc)
            return event
        if stored is not None:
            return stored | {"id": minion}
        if self.jobs[jid].function in GRANTING:
            return None
        called = {name for job in self.jobs.values() for name in job.minions}
        return event if self.cache.may_lose_returns(called) else None
