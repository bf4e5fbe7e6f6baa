"""What the watch remembers between two checks: typed here, plain data on the master's disk.

Times are seconds of the epoch.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass, field
from typing import Any, TypeVar

T = TypeVar("T")

DAY_S = 86400


@dataclass(frozen=True)
class Suspicion:
    """Links that were down at a check, until another one confirms it."""

    kind: str  #: ``quorum`` or ``primary``: what the cluster loses with them
    first: float  #: when a check saw it first
    links: list[list]  #: of each: its nodes, its number, how often it went down, how many pings were answered
    seen: float  #: when a check saw it last
    since: float  #: since when they are down
    due: float  #: when the next check is


@dataclass(frozen=True)
class Goal:
    """A failover or failback that is not done yet."""

    layout: str
    kind: str  #: ``failover`` or ``home``
    next: float  #: when the next try is due
    skip: list[str] = field(default_factory=list)
    tries: int = 0
    links: bool | None = None  #: whether its links were reached


@dataclass(frozen=True)
class State:
    """All that is kept between two checks; a watch that has seen nothing yet has the defaults."""

    suspect: Suspicion | None = None
    goal: Goal | None = None
    away: dict[str, Any] | None = None  #: ``{"since", "layout"}`` of a failover that is to be undone
    healthy: dict[str, Any] | None = None  #: ``{"since", "marks"}`` of the networks to fail back to
    told: float | None = None  #: when the command to fail back was reported
    lost: float | None = None  #: since when a node is without quorum
    last: dict[str, Any] | None = None  #: ``{"do", "layout", "ok", "time"}`` of the last act
    failovers: list[float] = field(default_factory=list)  #: when, so that there are not too many
    paused_until: float = 0.0
    said: dict[str, Any] | None = None  #: ``{"code", "text", "remedy", "time"}`` of the last event
    times: dict[str, float] = field(default_factory=dict)  #: when what happened in the last act

    @classmethod
    def read(cls, row: dict) -> State:
        """Return what :meth:`to_dict` returned, also that of another release."""
        parts = {"suspect": Suspicion, "goal": Goal}
        return _known(cls, row | {key: _known(kind, row[key]) for key, kind in parts.items() if row.get(key)})

    def to_dict(self) -> dict[str, Any]:
        row = dataclasses.asdict(self)
        if self.goal:
            row["goal"] = {key: value for key, value in row["goal"].items() if value is not None}
        return row

    def of_a_day(self, now: float) -> list[float]:
        """Return when it failed over since yesterday."""
        # the clock may have gone back since
        return [at for at in self.failovers if abs(now - at) < DAY_S]


def _known(kind: type[T], row: dict) -> T:
    """Return plain data as a record, without the keys that it does not know."""
    names = [part.name for part in dataclasses.fields(kind)]  # type: ignore[arg-type]
    return kind(**{name: row[name] for name in names if name in row})
