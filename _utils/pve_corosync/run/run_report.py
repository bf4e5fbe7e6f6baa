"""The report of a run, with all the keys that it can have."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pve_corosync.findings import Finding
from pve_corosync.results import Result
from pve_corosync.verification.checklist import Item

Rows = list[dict[str, Any]]


@dataclass
class RunReport:
    """The report of a run, one field per key; fields that are None are omitted.

    A run only writes to it. Decisions use return values or fields of the run.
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
    next: list[str] | None = None  #: the operator's next steps
    state: Rows | None = None  #: the final state of the nodes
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
    first: dict[str, Any] | None = None  #: the outcome of the first plan
    before: list[Finding] | None = None  #: findings on the state before the run
    left: int | None = None  #: the number of unfinished steps, if quorum is back anyway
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

    # membership operations
    guests: int | None = None
    nodes: dict[str, Any] | None = None

    def update(self, keys: Mapping[str, Any]) -> None:
        vars(self).update(keys)

    def to_dict(self) -> dict[str, Any]:
        """Return the report as the dict that Salt transmits."""
        return {key: value for key, value in vars(self).items() if value is not None}
