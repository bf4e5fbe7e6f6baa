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
    """The report of a phase, and what the run has found out about the networks after that phase."""

    phase: FailoverPhase
    report: Report
    #: the outage that has made a phase after the link change fail; None if none was found, and always for the
    #: link change itself.
    outage: Outage | None = None
    #: whether the network to which the run is moving, and which the write guards protect, has failed.
    has_relapsed: bool = False
    #: the layout and pillar to roll back to; None unless ``has_relapsed`` is set and the write guards have
    #: stored them.
    origin: RollbackTarget | None = None
    #: a better layout to switch to, if the run's layout does not help and the run may switch.
    alternative: LayoutChoice | None = None

    @property
    def has_failed(self) -> bool:
        return bool(self.report["retcode"])

    @property
    def has_lost_network(self) -> bool:
        return self.has_relapsed or self.outage is not None


class Action(enum.Enum):
    """A decision after a phase to go on or to stop, as opposed to switching layouts or rolling back."""

    CONTINUE = enum.auto()
    STOP = enum.auto()


def decide_next(outcome: PhaseOutcome) -> Action | LayoutChoice | RollbackTarget:
    """Return the next move of the run: continue, stop, a layout to switch to, or a target to roll back to."""
    if outcome.has_relapsed:
        return outcome.origin or Action.STOP
    if outcome.alternative:
        return outcome.alternative
    if outcome.outage or (outcome.has_failed and outcome.phase.is_essential):
        return Action.STOP
    return Action.CONTINUE
