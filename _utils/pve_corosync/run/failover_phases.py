"""The phases of a failover or failback, in order, and their outcomes. :mod:`.failover` runs them."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from pve_corosync.plan import phases
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.request import Request
from pve_corosync.plan.rollback_target import RollbackTarget
from pve_corosync.report import Report
from pve_corosync.run import certificate_phase, checks, name_phase, replication_phase, service_phase
from pve_corosync.run.apply import LAST, apply
from pve_corosync.run.fact_cache import FactCache, Freshness
from pve_corosync.run.layout_choice import LayoutChoice
from pve_corosync.run.run import Outage


@dataclass(frozen=True, kw_only=True)
class PhaseInput:
    """The arguments of a phase."""

    request: Request
    #: the run's backend, wrapped in the cache of facts that the phases share.
    backend: FactCache
    #: the ID under which the nodes know the latest link change.
    txn: str
    #: keyword arguments of :func:`.apply.apply` for the link change, such as ``command`` and journal fields.
    link_options: dict[str, Any]
    replication_timeout: float | None


@dataclass(frozen=True)
class FailoverPhase:
    """One phase of a failover: the function that runs it, and the settings for the failover's loop."""

    #: the phase's key in ``plan.phases.PHASES``. Phases with the same key share a row of the report, and a
    #: state of the orchestrations.
    key: str
    run: Callable[[PhaseInput], Report]
    #: how fresh the cached facts must be for the phase to start without gathering new ones.
    facts: Freshness
    #: the title on the progress screen; by default the name of the phase's row in the report.
    title: str = ""
    #: whether the run stops if this phase fails. Other phases are best effort, and the run continues.
    is_essential: bool = False
    #: whether an outage interrupts the phase. False for link changes, whose steps have deadlines instead.
    ends_on_outage: bool = True
    #: whether a rollback runs this phase again, for the previous layout.
    is_rolled_back: bool = False
    #: whether the phase runs only if the link change has kept a backup link.
    needs_backup_link: bool = False

    @property
    def row(self) -> str:
        """The name of the phase's row in the report."""
        return phases.PHASES[self.key]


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
    #: a better layout to switch to, if the run's layout does not help and the run may switch. Never set
    #: together with ``has_relapsed``.
    alternative: LayoutChoice | None = None

    @property
    def has_failed(self) -> bool:
        return bool(self.report["retcode"])

    @property
    def has_lost_network(self) -> bool:
        return self.has_relapsed or self.outage is not None

    @property
    def stops_run(self) -> bool:
        """Whether the run cannot go on to the next phase with its layout."""
        return self.has_lost_network or (self.has_failed and self.phase.is_essential)


def _change_links(given: PhaseInput) -> Report:
    options: dict[str, Any] = given.link_options | {"has_later_phases": True}
    report = apply(given.request, given.backend, given.txn, keep_facts=given.backend.record, **options)
    if report["result"] == "already":
        # The links needed no change. Move the findings to the report's ``before``, because the later phases
        # change the state that they describe. A link change that has steps moves its findings there itself.
        lasting = [item for item in report["findings"] if item["code"] == "firewall-missing"]
        return report | {"before": report["findings"], "findings": lasting}
    return report


def _move_names(given: PhaseInput) -> Report:
    return name_phase.move_primary(given.request, given.backend, services=False, tests_logins=False)


def _update_certificates(given: PhaseInput) -> Report:
    return certificate_phase.update_certs(given.request, given.backend)


def _reload_services(given: PhaseInput) -> Report:
    return service_phase.reload_services(given.request, given.backend)


def _replicate(given: PhaseInput) -> Report:
    timeout = given.replication_timeout
    return replication_phase.replicate(given.request, given.backend, timeout=timeout, is_asked=False)


def _remove_backup_link(given: PhaseInput) -> Report:
    request = replace(given.request, backup=BackupPolicy.REMOVE_LAST)
    return apply(request, given.backend, f"{given.txn}{LAST}", phase=phases.BACKUP_LINK)


def _verify(given: PhaseInput) -> Report:
    return checks.run_verify_phase(given.request, given.backend)


LINKS = FailoverPhase(
    "apply", _change_links, Freshness.CURRENT, is_essential=True, ends_on_outage=False, is_rolled_back=True
)
CHECKLIST = FailoverPhase("verify", _verify, Freshness.CURRENT)
PHASES = (
    LINKS,
    FailoverPhase("move_primary", _move_names, Freshness.RECENT, is_essential=True, is_rolled_back=True),
    FailoverPhase("update_certs", _update_certificates, Freshness.RECENT, is_rolled_back=True),
    FailoverPhase("reload_services", _reload_services, Freshness.RECENT, is_rolled_back=True),
    FailoverPhase("replicate", _replicate, Freshness.CURRENT_IF_ARMED),
    FailoverPhase(
        "verify",
        _remove_backup_link,
        Freshness.CURRENT,
        title=phases.BACKUP_LINK,
        is_essential=True,
        ends_on_outage=False,
        needs_backup_link=True,
    ),
    CHECKLIST,
)
