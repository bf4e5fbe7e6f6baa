"""Chooses the layout for a single phase, such as ``corosync.move_primary``, whose command names none."""

from __future__ import annotations

from pve_corosync.plan import phases
from pve_corosync.plan.request import Request
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.planning import select_active_layout
from pve_corosync.verification.acceptance import check_layout


def select_phase_layout(request: Request, backend: MasterBackend, moves_names: bool) -> Request:
    """Return ``request`` if the cluster is ready for the pillar's layout, else a request for the active one.

    The node names can move to the pillar's layout once its links are running, or if ``force`` has
    ``links-not-ready``. Any other phase can use the pillar's layout once the names are on its primary
    network; nodes without a mounted ``/etc/pve`` do not count.

    :param request: The request for the pillar's layout.
    :param moves_names: Whether the phase is the one that moves the node names.
    """
    observed = backend.gather()[0]
    active = select_active_layout(request, observed)
    if active.layout.name == request.layout.name:
        return request
    cluster = request.with_effective_layout(observed).view(observed)
    if moves_names:
        # Use the pillar's layout if its links run. Whether its primary network is up is not checked here,
        # because the phase itself refuses to move the names to a network that is down.
        links_run = all(item["ok"] for item in check_layout(cluster)[0])
        return request if links_run or "links-not-ready" in request.force else active
    has_left = any(cluster.node(name).mounted for name in phases.movers(cluster))
    return active if has_left else request
