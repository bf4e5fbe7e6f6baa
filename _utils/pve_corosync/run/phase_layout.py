"""The layout of a phase whose command names none: the pillar's if that can work, else the active one."""

from __future__ import annotations

from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.planning import select_active_layout
from pve_corosync.verification.acceptance import check_layout


def select_phase_layout(request: Request, backend: MasterBackend, moves_names: bool) -> Request:
    """Return a request for the pillar's layout as it is, or for the active layout."""
    observed = backend.gather()[0]
    active = select_active_layout(request, observed)
    if active.layout.name == request.layout.name:
        return request
    cluster = request.with_effective_layout(observed).view(observed)
    if moves_names:  # the phase itself refuses a network that is down
        links_run = all(item["ok"] for item in check_layout(cluster)[0])
        return request if links_run or "links-not-ready" in request.force else active
    has_left = any(cluster.node(name).mounted for name in phases.movers(cluster))
    return active if has_left else request
