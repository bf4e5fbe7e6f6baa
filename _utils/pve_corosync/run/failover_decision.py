"""What a failover or failback does after each phase. Pure."""

from __future__ import annotations

import enum
from dataclasses import dataclass

from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.report import Report
from pve_corosync.run.failover_phases import FailoverPhase
from pve_corosync.run.layout_choice import LayoutChoice
from pve_corosync.run.run import Outage


@dataclass(frozen=True)
class PhaseOutcome:
    """The report of a phase, and what the run has found out about the networks after it."""

    phase: FailoverPhase
    report: Report
    #: the outage that has made the phase fail.
    outage: Outage | None = None
    #: the guarded network that the run moves to has failed.
    has_relapsed: bool = False
    #: after a relapse: what ran before, if the guards know it.
    origin: RollbackTarget | None = None
    #: a layout that serves where the run's own does not, if the run may choose.
    alternative: LayoutChoice | None = None

    @property
    def has_failed(self) -> bool:
        return bool(self.report["retcode"])

    @property
    def has_lost_network(self) -> bool:
        return self.has_relapsed or self.outage is not None


class Action(enum.Enum):
    """A decision that keeps the run's layout."""

    CONTINUE = enum.auto()
    STOP = enum.auto()


def decide_next(outcome: PhaseOutcome) -> Action | LayoutChoice | RollbackTarget:
    """Return whether to continue or to stop, or else the layout to switch to, or to roll back to."""
    if outcome.has_relapsed:
        return outcome.origin or Action.STOP
    if outcome.alternative:
        return outcome.alternative
    if outcome.outage or (outcome.has_failed and outcome.phase.is_essential):
        return Action.STOP
    return Action.CONTINUE
