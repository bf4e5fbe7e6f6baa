"""Splits one step of a plan into *rounds*, each of which is one call to a group of nodes. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pve_corosync.cluster.step_outcome import StepOutcome, StepResult, select_outcomes
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.plan.plan import Step


@dataclass(frozen=True)
class Round:
    """One call that has made a group of nodes carry out a step, or a part of it, with their results."""

    step: Step
    phase: str  #: ``files`` or ``restart`` in a step that restarts Corosync; otherwise ""
    begun: float  #: when the round began, in seconds since the start of the run
    results: Mapping[str, StepResult]  #: ``{node: its outcome of the step, or its error}``
    failed: list[Finding] = field(default_factory=list)

    @property
    def outcomes(self) -> dict[str, StepOutcome]:
        """The results of the nodes that have returned an outcome of the step, and not an error."""
        return select_outcomes(self.results)


def list_rounds(step: Step, nodes: list[str]) -> list[tuple[str, list[str]]]:
    """Return the rounds in which a step is carried out, as ``[(phase, nodes)]``.

    Only a restart has several rounds. Every node must have its file before any daemon restarts, and a rolling
    restart then goes node by node.

    :param step: The step of the plan. If it has ``nodes``, only those execute it.
    """
    taking = [name for name in nodes if name in (step.nodes or nodes)]
    if step.act != "restart":
        return [("", taking)]
    groups = [[name] for name in taking] if step.mode == "rolling" else [taking]
    return [("files", taking), *(("restart", group) for group in groups)]


def describe_round(step: Step, phase: str) -> str:
    """Return what one round of a step does, in words."""
    return format_message(f"round-{phase}", version=step.version) if phase else step.text


def compute_step_timeout(step: Step, times: dict) -> float:
    """Return the seconds to wait for the nodes' answers to a step.

    :param times: The run's settings, of which ``step_margin`` is used.
    """
    return float(step.deadline_s) + times["step_margin"]
