"""The layout of a phase whose command names none: the pillar's if that can work, else the active one."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import errors
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.rules.entered_networks import check_entered_networks
from pve_corosync.rules.networks import check_stability
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.planning import select_active_layout
from pve_corosync.run.survey import complete_facts
from pve_corosync.verification.acceptance import check_layout


def select_phase_layout(request: Request, backend: MasterBackend, moves_names: bool) -> Request:
    """Return a request for the pillar's layout as it is, or for the active layout."""
    observed = backend.gather()[0]
    active = select_active_layout(request, observed)
    if active.layout.name == request.layout.name:
        return request
    wanted = request.with_effective_layout(observed)
    if moves_names:
        return request if _can_move_names(wanted, backend, observed) else active
    cluster = wanted.view(observed)
    has_left = any(cluster.node(name).mounted for name in phases.movers(cluster))
    return active if has_left else request


def _can_move_names(request: Request, backend: MasterBackend, observed: Cluster) -> bool:
    """Return whether a layout's links run, and the networks that it would use again are sound."""
    items = check_layout(request.view(observed))[0]
    if "links-not-ready" not in request.force and not all(item["ok"] for item in items):
        return False
    cluster = request.view(complete_facts(request, backend, observed))
    return not errors([*check_entered_networks(cluster), *check_stability(cluster)], request.force)
