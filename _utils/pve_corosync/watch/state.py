"""The state that the watch saves on the master's disk between two checks, as dataclasses.

Times are epoch seconds. The names of the fields are keys of the stored file, and must not change.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass, field
from typing import Any, TypeVar

from pve_corosync.cluster.networks.stability import StablePeriod

T = TypeVar("T")

HOUR_S = 3600
DAY_S = 86400
#: seconds after which a routine check is due. A due check starts only with the next beacon event, so this is
#: five minutes short of an hour, to get a check every hour despite that delay.
ROUTINE_S = 3300


@dataclass(frozen=True)
class Suspicion:
    """A suspected outage: links that were down at one check, pending confirmation by another."""

    #: what the fault costs the cluster, as in ``Fault.kind``: ``quorum`` (writes), ``primary`` (node names,
    #: migration or replication), or ``backup`` (anything less, such as a standby link)
    kind: str
    first: float  #: when a check first detected the fault
    #: for each link that is down: ``[node, node, link number, times it went down, answered pings]``, the
    #: counts as both ends report them. If they differ at the next check, the link has worked in between.
    links: list[list]
    seen: float  #: when a check last detected the fault
    #: when the fault began, as far as the beacons know; at most ``hold`` seconds before a check found it
    since: float
    due: float  #: the earliest time at which a second check can confirm the fault
    networks: list[str | None] = field(default_factory=list)  #: the networks that have the fault
    is_unstable: bool = False  #: whether one of ``networks`` was unstable at the last check


@dataclass(frozen=True)
class Goal:
    """A failover or failback that the watch has begun, and retries until it is complete or given up."""

    layout: str
    #: ``failover``, ``home`` for a failback, or ``repeat`` for another run to the layout that is already
    #: active, because the cluster still has a fault
    kind: str
    next: float  #: when the next try of the failover or failback is due
    skip: list[str] = field(default_factory=list)
    tries: int = 0
    #: whether the links were changed to ``layout``; None if that is not known yet
    links: bool | None = None
    #: whether this is a failover away from an unstable network; None, for not recorded, counts as False
    unstable: bool | None = None
    #: the networks whose faults the last try of this move should have ended and that still have them, and
    #: ``*`` for a fault that costs quorum or stalls writes. The wait for the next try applies only to these
    #: faults; a new one is handled at once.
    faults: list[str] | None = None
    #: the cluster's highest ``config_version`` at the last try of the move; None in a state that a release
    #: before 0.11.0 has saved
    version: int | None = None
    origin: str | None = None  #: the layout that was active before the move, if that is known


@dataclass(frozen=True)
class TimerState:
    """What the watch remembers of the strict ping settings of ``leave_lossy_links``; see ``watch.timers``."""

    #: ``{network: the ping settings that its link has without the strict ones}``, for each link on which the
    #: watch has seen the strict settings.
    own: dict[str, dict[str, str]] = field(default_factory=dict)
    suspect: Suspicion | None = None  #: the suspected failure of a fallback link
    #: the fault-free period of the repaired fallback links; None unless the strict settings wait to be
    #: restored
    stable: StablePeriod | None = None
    #: the times at which the watch has restored the strict settings in the last 24 hours
    restored: list[float] = field(default_factory=list)
    #: when the ping settings need another check; None if the watch's other checks suffice
    due: float | None = None
    #: the decision code of the last try to remove or restore the strict settings; "" once it has succeeded
    tried: str = ""
    #: whether some nodes had no link to each other at the last try to change the ping settings
    in_outage: bool = False
    tries: int = 0  #: the tries of a change of the ping settings that has not succeeded yet
    next: float = 0.0  #: the earliest time at which a failed change of the ping settings is tried again


@dataclass(frozen=True)
class SeenOutage:
    """An outage that the last check has found; see ``watch.boot_grace``."""

    networks: list[str]  #: the networks that kept nodes from writing
    first: float  #: when a check first detected the outage
    seen: float  #: when a check last detected the outage


@dataclass(frozen=True)
class RejoinState:
    """The nodes that the watch has skipped, and its tries to bring them back; see ``watch.rejoin``."""

    skipped: list[str] = field(default_factory=list)
    tries: int = 0
    next: float = 0.0  #: when the next try of a rejoin is due


@dataclass(frozen=True)
class Blocker:
    """What keeps the watch from acting; see ``watch.readiness``."""

    kind: str
    subject: str  #: the nodes, finding codes or network that the blocker is about
    text: str
    remedy: str

    @property
    def reason(self) -> str:
        """A key that identifies the blocker across checks, unlike its text with times and counts."""
        return f"{self.kind}:{self.subject}"


@dataclass(frozen=True)
class BlockedPeriod:
    """A period in which every check has found the watch unable to act."""

    blocker: Blocker  #: the blocker that the latest check has found
    since: float  #: when the watch became unable to act; an hour later, root gets a mail with the reason
    mailed: list[str] = field(default_factory=list)  #: each ``Blocker.reason`` that a mail has reported


@dataclass(frozen=True)
class MailState:
    """The conditions (*topics*) that are worth a mail, and which were mailed; see ``watch.mail_topics``."""

    since: dict[str, float] = field(default_factory=dict)  #: ``{topic: when it was first seen}``
    told: list[str] = field(default_factory=list)  #: the topics that a mail has named
    #: ``{topic: time of its mail}``, for the topics that are mailed at most once a day
    mailed: dict[str, float] = field(default_factory=dict)
    #: whether a network that the present failover has left was seen down, so that its repair is worth a mail
    awaits_repair: bool = False
    #: ``"OUTCOME LAYOUT CONFIG_VERSION"`` of the watch's failover or failback on which a mail is pending,
    #: else "". The next check queues that mail.
    move: str = ""
    #: the paragraphs of the pending mail on a failover or failback (``move``). The first stands before the
    #: text of status, and the others after it.
    notes: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class State:
    """The state saved between checks; the defaults are those of a new watch."""

    suspect: Suspicion | None = None
    goal: Goal | None = None
    #: the failover that the watch may fail back from: its own, or a planned one whose time is over. None
    #: otherwise, as after a failover that an operator has typed. The keys are ``since``, ``layout`` and, once
    #: a check has seen the nodes' record of the failover, the id ``run``. ``given_up`` is set if a failed
    #: login has refused the failback, which is then left to the operator.
    away: dict[str, Any] | None = None
    #: the fault-free period of the networks that the watch's failback needs; None while one of them has a
    #: fault, or if the watch has no failover to fail back from
    healthy: StablePeriod | None = None
    #: when the watch, with ``home: ask``, first found that the operator can fail back; None until then, and
    #: after a new fault or the failback
    told: float | None = None
    #: when the fault began that keeps a node from writing; None if there is none, or load explains it
    lost: float | None = None
    #: ``{"do", "layout", "ok", "time"}`` of the watch's last try of a failover or failback; None before the
    #: first, or after the watch has waited for the run of another master
    last: dict[str, Any] | None = None
    #: the times of the watch's own failovers in the last 24 hours, for the limit ``at_most``
    failovers: list[float] = field(default_factory=list)
    #: the times in ``failovers`` at which the watch left an unstable network
    unstable: list[float] = field(default_factory=list)
    paused_until: float = 0.0
    #: ``{"code", "text", "remedy", "time"}`` of the last Salt event in which the watch reported a check's
    #: result
    said: dict[str, Any] | None = None
    #: ``{"code", "text", "remedy", "time"}`` of the last check, which may have sent no event
    checked: dict[str, Any] | None = None
    #: ``{milestone: time}`` of the watch's last failover or failback, such as ``decided`` and ``links``
    times: dict[str, float] = field(default_factory=dict)
    #: the networks that a failover has left with no other evidence against them than hanging writes
    blamed: list[str] = field(default_factory=list)
    timers: TimerState = field(default_factory=TimerState)
    outage: SeenOutage | None = None
    rejoin: RejoinState = field(default_factory=RejoinState)
    blocked: BlockedPeriod | None = None
    #: the minions to ask to send a mail, the best first; empty if the pillar turns mails or failovers off
    senders: list[str] = field(default_factory=list)
    #: paragraphs for the mail on the pending move (``goal``), collected over its tries
    move_notes: list[str] = field(default_factory=list)
    mail: MailState = field(default_factory=MailState)
    #: when the watch last tried to sync nodes that still differ from the master's code
    synced: float = 0.0
    #: the earliest time for the next try of the daily probe; 0 until the cluster was first seen calm
    probe_after: float = 0.0
    spared: list[str] = field(default_factory=list)  #: the nodes whose stop has not helped
    #: the earliest time at which the watch stops Corosync on one of those again
    stop_after: float = 0.0
    has_probe_failed: bool = False  #: whether a check has seen that the last daily probe has failed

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
        # Times in the future count too, because the clock may have been set back.
        return [at for at in self.failovers if abs(now - at) < DAY_S]

    def count_relapses(self, leaves_unstable: bool = False) -> int:
        """Return the number of recent failovers from an unstable network, not counting the first.

        :param leaves_unstable: Whether to count one more such failover, which is about to begin.
        """
        return max(0, len(self.unstable) + leaves_unstable - 1)

    def find_stable_since(self) -> float | None:
        """Return when the fault-free period began that counts towards the watch's failback.

        If no such period is recorded yet, this is the time of the last check. The result is None unless the
        watch has made a failover that awaits its failback (``away``).
        """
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
