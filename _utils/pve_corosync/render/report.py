"""What the screens read of a report: each key once, with what it means where a report lacks it. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from pve_corosync.findings import Finding

Same = TypeVar("Same", bound="Part")
#: rows of a table of ``render/tables.py``, which reads them.
Rows = Sequence[dict[str, Any]]


@dataclass(frozen=True)
class Part:
    @classmethod
    def read(cls: type[Same], row: Mapping[str, Any]) -> Same:
        """Take what the screens know; None is the same as nothing."""
        known = {key: row[key] for key in cls.__dataclass_fields__ if row.get(key) is not None}
        parts: dict[str, type[Part]] = {"verdict": Verdict, "watch": WatchRow}
        return cls(**known | {key: part.read(known[key]) for key, part in parts.items() if known.get(key)})


@dataclass(frozen=True)
class Verdict(Part):
    """What is true of a cluster, and what to type."""

    text: str
    command: str = ""
    also: Sequence[str] = ()
    kind: str = ""
    on: Sequence[str] = ()  #: the nodes on whose consoles the command is typed
    next: dict[str, Any] = field(
        default_factory=dict
    )  #: the next outage, of ``diagnosis.next_outage.report``


@dataclass(frozen=True)
class WatchRow(Part):
    """The watch of a cluster, as ``watch.summary`` returns it."""

    state: str = ""
    text: str = ""
    policy: dict[str, Any] | None = None  #: None where the pillar has none
    paused_s: float = 0
    last: dict[str, Any] | None = None  #: its last move
    said: dict[str, Any] | None = None  #: its last answer
    last_check: str = ""  #: that answer as text, with its age


@dataclass(frozen=True)
class Report(Part):
    """A report of the runner, or of a node."""

    do: str = ""  #: the function
    keys: frozenset[str] = frozenset()  #: all that the report has
    cluster: str = ""
    layout: str = ""
    phase: str = ""
    result: str = ""
    summary: str = ""
    retcode: int = 0
    text: str = ""
    command: str = ""  #: does the rest of an orchestration; of a fleet, fails over all that need it
    again: str = ""  #: goes on
    failed: str = ""  #: the phase
    skip: Sequence[str] = ()
    force: Sequence[str] = ()
    findings: Sequence[Finding] = ()
    verdict: Verdict | None = None
    next: Sequence[str] = ()
    open: Sequence[str] = ()
    checklist: Rows = ()
    full: bool = False
    steps: Rows = ()
    done: Rows = ()
    ways: Rows = ()
    state: Rows = ()
    matrix: dict[str, Any] = field(default_factory=dict)
    networks: dict[str, dict[str, str]] = field(default_factory=dict)  #: of ``diagnosis.situation.networks``
    traffic: Rows = ()  #: the links that Corosync sends on
    in_force: Sequence[str] = ()
    watch: WatchRow | None = None
    expected_loss_s: float = 0
    ha: dict[str, Any] = field(default_factory=dict)
    confirm: dict[str, Any] | None = None
    diffs: dict[str, str] = field(default_factory=dict)
    changes: dict[str, Any] = field(default_factory=dict)
    nodes: dict[str, Any] = field(default_factory=dict)
    clusters: Rows = ()
    advised: Sequence[str] = ()
    runs: Rows = ()
    away: dict[str, Any] | None = None
    # of corosync.about
    version: str = ""
    salt: str = ""
    code: str = ""
    states: str = ""
    manual: str = ""
    alerts: str = ""
    example: str = ""

    @classmethod
    def read(cls, row: Mapping[str, Any]) -> Report:
        """Take a report as it crossed Salt."""
        return super().read({**row, "keys": frozenset(row)})
