"""The phases of a failover or failback, in order. :mod:`.failover` runs them."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from pve_corosync.plan import phases
from pve_corosync.plan.backup_choice import BackupPolicy
from pve_corosync.plan.request import Request
from pve_corosync.report import Report
from pve_corosync.run import certificate_phase, checks, name_phase, replication_phase, service_phase
from pve_corosync.run.apply import LAST, apply
from pve_corosync.run.fact_cache import FactCache, Freshness


@dataclass(frozen=True, kw_only=True)
class PhaseInput:
    """The arguments of a phase."""

    request: Request
    #: the run's backend, behind its shared facts.
    backend: FactCache
    #: the name of the latest link change on the nodes.
    txn: str
    #: further arguments of a link change, see :func:`.apply.apply`.
    link_options: dict[str, Any]
    replication_timeout: float | None
    #: the report of the phase before; empty if anything else may have run since.
    previous: Report


@dataclass(frozen=True)
class FailoverPhase:
    """A phase, and how a run treats it."""

    #: its key in ``plan.phases.PHASES``. Phases with the same key share a row of the report, and a state of
    #: the orchestrations.
    key: str
    run: Callable[[PhaseInput], Report]
    #: the facts that it can start from.
    facts: Freshness
    #: its line of progress, if that is not the name of its row.
    title: str = ""
    #: the run stops if it fails. The others are best effort.
    is_essential: bool = False
    #: an outage ends its waits. The steps of a link change have deadlines instead.
    ends_on_outage: bool = True
    #: a rollback runs it again, for the layout that the run came from.
    is_rolled_back: bool = False
    #: it runs only if the run has left a backup link.
    needs_backup_link: bool = False

    @property
    def row(self) -> str:
        """The name of its row in the report."""
        return phases.PHASES[self.key]


def _change_links(given: PhaseInput) -> Report:
    options: dict[str, Any] = given.link_options | {"has_later_phases": True}
    report = apply(given.request, given.backend, given.txn, keep_facts=given.backend.record, **options)
    if report["result"] == "already":
        # the later phases change what its findings describe; a link change with steps does this itself
        return report | {"before": report["findings"], "findings": []}
    return report


def _move_names(given: PhaseInput) -> Report:
    return name_phase.move_primary(given.request, given.backend, services=False)


def _update_certificates(given: PhaseInput) -> Report:
    return certificate_phase.update_certs(given.request, given.backend)


def _reload_services(given: PhaseInput) -> Report:
    reloaded = given.previous.get("services", {})
    return service_phase.reload_services(given.request, given.backend, reloaded=reloaded)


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
