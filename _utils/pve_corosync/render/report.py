"""The report keys that rendering reads, each with its default for reports that lack it. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from pve_corosync.findings import Finding

Same = TypeVar("Same", bound="Part")
#: rows for one of the tables in ``render/tables.py``.
Rows = Sequence[dict[str, Any]]


@dataclass(frozen=True)
class Part:
    @classmethod
    def read(cls: type[Same], row: Mapping[str, Any]) -> Same:
        """Build the record from the known keys; a value of None counts as missing."""
        known = {key: row[key] for key in cls.__dataclass_fields__ if row.get(key) is not None}
        parts: dict[str, type[Part]] = {"verdict": Verdict, "watch": WatchRow}
        return cls(**known | {key: part.read(known[key]) for key, part in parts.items() if known.get(key)})


@dataclass(frozen=True)
class Verdict(Part):
    """The diagnosis of a cluster, and the command to run."""

    text: str
    command: str = ""
    also: Sequence[str] = ()
    kind: str = ""
    on: Sequence[str] = ()  #: the nodes on whose consoles to run the command
    next: dict[str, Any] = field(
        default_factory=dict
    )  #: the next outage, from ``diagnosis.next_outage.build_report``


@dataclass(frozen=True)
class WatchRow(Part):
    """The watch status of a cluster, from ``watch.summary``."""

    state: str = ""
    text: str = ""
    policy: dict[str, Any] | None = None  #: None if the pillar has no watch
    paused_s: float = 0
    last: dict[str, Any] | None = None  #: the last failover or failback
    said: dict[str, Any] | None = None  #: the last reported decision
    last_check: str = ""  #: that decision as text, with its age


@dataclass(frozen=True)
class Report(Part):
    """A report from the runner or from a node."""

    do: str = ""  #: the name of the Salt function
    keys: frozenset[str] = frozenset()  #: all keys of the original report
    cluster: str = ""
    layout: str = ""
    phase: str = ""
    result: str = ""
    summary: str = ""
    retcode: int = 0
    text: str = ""
    command: str = ""  #: finishes an orchestration; for a fleet, fails over all clusters that need it
    again: str = ""  #: the command that resumes the run
    failed: str = ""  #: the phase that failed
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
    networks: dict[str, dict[str, str]] = field(
        default_factory=dict
    )  #: see ``cluster.state_rows.list_network_states``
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
    # keys of corosync.about
    version: str = ""
    salt: str = ""
    code: str = ""
    states: str = ""
    manual: str = ""
    alerts: str = ""
    example: str = ""

    @classmethod
    def read(cls, row: Mapping[str, Any]) -> Report:
        """Build a report from the dict that Salt returned."""
        return super().read({**row, "keys": frozenset(row)})
