"""The state of the watch between checks: typed here, plain data on the master's disk.

Times are epoch seconds.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass, field
from typing import Any, TypeVar

from pve_corosync.cluster.networks.stability import StablePeriod

T = TypeVar("T")

HOUR_S = 3600
DAY_S = 86400
#: a check is due after this in any case. It waits for the next event, and so comes within the hour.
ROUTINE_S = 3300


@dataclass(frozen=True)
class Suspicion:
    """A suspected outage: links that were down at one check, pending confirmation by another."""

    kind: str  #: ``quorum`` or ``primary``: what the outage costs the cluster
    first: float  #: when it was first detected
    links: list[list]  #: per link: its nodes, its number, its down count and its pong count
    seen: float  #: when it was last detected
    since: float  #: when the links went down
    due: float  #: when the next check is due
    networks: list[str | None] = field(default_factory=list)  #: those of the links
    is_unstable: bool = False  #: one of them was unstable at the last check


@dataclass(frozen=True)
class Goal:
    """A pending failover or failback."""

    layout: str
    kind: str  #: ``failover``, ``home``, or ``repeat`` for a run to the active layout
    next: float  #: when the next try is due
    skip: list[str] = field(default_factory=list)
    tries: int = 0
    links: bool | None = None  #: whether the link change succeeded
    unstable: bool | None = None  #: whether it leaves an unstable network
    #: the faults that its last try was to end, as far as they last: only they wait for the next one.
    faults: list[str] | None = None
    version: int | None = None  #: the highest ``config_version`` of its last try; None before 0.11.0
    origin: str | None = None  #: the layout that it leaves, if that is known


@dataclass(frozen=True)
class TimerState:
    """What the watch knows of the timers of ``leave_lossy_links``; see ``watch.timers``."""

    #: ``{network: its link's timers without the key}`` of the links on which it has seen those of the key.
    own: dict[str, dict[str, str]] = field(default_factory=dict)
    suspect: Suspicion | None = None  #: of a fallback that has failed
    stable: StablePeriod | None = None  #: of a fallback that is back
    restored: list[float] = field(default_factory=list)  #: when it has restored them, within a day
    due: float | None = None  #: when they need another check
    #: of a change that has not succeeded yet: its code, whether writes had stopped, its tries, the next one.
    tried: str = ""
    in_outage: bool = False
    tries: int = 0
    next: float = 0.0


@dataclass(frozen=True)
class SeenOutage:
    """An outage that the last check has found; see ``watch.boot_grace``."""

    networks: list[str]  #: those that kept nodes from writing
    first: float  #: when it was first detected
    seen: float  #: when it was last detected


@dataclass(frozen=True)
class RejoinState:
    """The nodes that the watch has skipped, and its tries to bring them back; see ``watch.rejoin``."""

    skipped: list[str] = field(default_factory=list)
    tries: int = 0
    next: float = 0.0  #: when the next try is due


@dataclass(frozen=True)
class Blocker:
    """What keeps the watch from acting; see ``watch.readiness``."""

    kind: str
    subject: str  #: the nodes, codes or network that it is about
    text: str
    remedy: str

    @property
    def reason(self) -> str:
        """What stays the same while the blocker does. Its text may have times and counts."""
        return f"{self.kind}:{self.subject}"


@dataclass(frozen=True)
class BlockedPeriod:
    """A time in which every check has found a blocker."""

    blocker: Blocker  #: the last one
    since: float  #: from when the wait for the next mail counts
    mailed: list[str] = field(default_factory=list)  #: the reasons that have had their mail


@dataclass(frozen=True)
class MailState:
    """What is worth a mail, and what root knows of that; see ``watch.mail_topics``."""

    since: dict[str, float] = field(default_factory=dict)  #: ``{topic: when it was first seen}``
    told: list[str] = field(default_factory=list)  #: the topics that a mail has named
    mailed: dict[str, float] = field(default_factory=dict)  #: when, for those with one mail a day
    awaits_repair: bool = False  #: a network that the present failover has left was seen down
    move: str = ""  #: the key of the mail on a move that has ended; the next check adds its verdict
    notes: list[str] = field(default_factory=list)  #: the paragraphs on that move; the first opens the mail


@dataclass(frozen=True)
class State:
    """The state saved between checks; the defaults are those of a new watch."""

    suspect: Suspicion | None = None
    goal: Goal | None = None
    away: dict[str, Any] | None = None  #: ``{"since", "layout"}`` of a failover that awaits failback
    healthy: StablePeriod | None = None  #: of the networks to fail back to
    told: float | None = None  #: when the failback command was reported
    lost: float | None = None  #: when the fault began that keeps a node from writing
    last: dict[str, Any] | None = None  #: ``{"do", "layout", "ok", "time"}`` of the last action
    failovers: list[float] = field(default_factory=list)  #: their times, for the rate limit
    unstable: list[float] = field(default_factory=list)  #: the times of those that left an unstable network
    paused_until: float = 0.0
    said: dict[str, Any] | None = None  #: ``{"code", "text", "remedy", "time"}`` of the last event
    checked: dict[str, Any] | None = None  #: the same of the last check, which may have sent no event
    times: dict[str, float] = field(default_factory=dict)  #: the timeline of the last action
    blamed: list[str] = field(default_factory=list)  #: the networks that were left only for hanging writes
    timers: TimerState = field(default_factory=TimerState)
    outage: SeenOutage | None = None
    rejoin: RejoinState = field(default_factory=RejoinState)
    blocked: BlockedPeriod | None = None
    senders: list[str] = field(default_factory=list)  #: the minions for its mails; see ``watch.mails``
    move_notes: list[str] = field(default_factory=list)  #: what the goal's tries have for the mail on it
    mail: MailState = field(default_factory=MailState)

    @classmethod
    def from_dict(cls, row: dict) -> State:
        """Build the state from the output of :meth:`to_dict`, also from that of another release."""
        return _build_record(cls, row)

    def to_dict(self) -> dict[str, Any]:
        row = dataclasses.asdict(self)
        if self.goal:
            row["goal"] = {key: value for key, value in row["goal"].items() if value is not None}
        return row

    def list_recent_failovers(self, now: float) -> list[float]:
        """Return the times of the failovers in the last 24 hours."""
        # the clock may have been set back
        return [at for at in self.failovers if abs(now - at) < DAY_S]

    def count_relapses(self, leaves_unstable: bool = False) -> int:
        """Return how often the watch has left an unstable network again, with a failover that is to come."""
        return max(0, len(self.unstable) + leaves_unstable - 1)

    def find_stable_since(self) -> float | None:
        """Return from when the wait for the failback counts at the earliest; None if the watch has none."""
        if not self.away:
            return None
        return self.healthy["since"] if self.healthy else (self.checked or {}).get("time")


def _build_record(kind: type[T], row: dict) -> T:
    """Build a dataclass and its parts from a dict, ignoring unknown keys."""
    parts: dict[str, type] = {"suspect": Suspicion, "goal": Goal, "timers": TimerState, "outage": SeenOutage}
    parts |= {"rejoin": RejoinState, "blocked": BlockedPeriod, "blocker": Blocker, "mail": MailState}
    row = row | {key: _build_record(part, row[key]) for key, part in parts.items() if row.get(key)}
    names = [part.name for part in dataclasses.fields(kind)]  # type: ignore[arg-type]
    return kind(**{name: row[name] for name in names if name in row})
