"""The report of a run, with all the keys that it can have."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pve_corosync.diagnosis.checklist import Item
from pve_corosync.findings import Finding
from pve_corosync.results import Result

Rows = list[dict[str, Any]]


@dataclass
class RunReport:
    """What a run tells, key by key; None is left out.

    A run only fills it: what decides anything is a return value, or a field of the run.
    """

    cluster: str
    layout: str
    jid: str
    skip: list[str] | None = None
    force: list[str] | None = None
    do: str | None = None
    phase: str | None = None
    node: str | None = None
    result: Result | None = None
    retcode: int | None = None
    summary: str | None = None
    findings: list[Finding] = field(default_factory=list)
    done: Rows = field(default_factory=list)
    seconds: dict[str, float] = field(default_factory=dict)
    next: list[str] | None = None  #: how to go on
    state: Rows | None = None  #: of the nodes at the end
    matrix: dict[str, Any] | None = None
    checklist: list[Item] | None = None
    ha: dict[str, str] | None = None

    # a plan
    path: str | None = None
    complete: bool | None = None
    expected_loss_s: float | None = None
    from_version: int | None = None
    to_version: int | None = None
    partitions: list[list[str]] | None = None
    steps: Rows | None = None
    diffs: dict[str, str] | None = None

    # a run to a layout
    first: dict[str, Any] | None = None  #: what became of its first plan
    before: list[Finding] | None = None  #: on the state before the run
    left: int | None = None  #: steps that were not done, though quorum is back
    back: dict[str, Any] | None = None  #: its rollback
    confirm: dict[str, Any] | None = None
    rings: list[str] | None = None
    without_quorum: dict[str, float] | None = None
    away: dict[str, Any] | None = None
    joined: list[str] | None = None

    # a phase after the links, and the rehearsal
    primary: dict[str, Any] | None = None
    changes: dict[str, Any] | None = None
    services: dict[str, Any] | None = None
    certificates: dict[str, Any] | None = None
    jobs: Rows | None = None
    links: dict[Any, Any] | None = None
    ways: Rows | None = None
    untested: list[str] | None = None

    # work on members
    guests: int | None = None
    nodes: dict[str, Any] | None = None

    def update(self, keys: Mapping[str, Any]) -> None:
        vars(self).update(keys)

    def to_dict(self) -> dict[str, Any]:
        """Return the report as it crosses Salt."""
        return {key: value for key, value in vars(self).items() if value is not None}
