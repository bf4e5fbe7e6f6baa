"""Chooses the layout for ``corosync.apply`` or a single phase, if the command names none."""

from __future__ import annotations

from dataclasses import replace

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.layout_record import digest_links
from pve_corosync.cluster.layouts.pinned_layout import find_pin
from pve_corosync.diagnosis.pillar_edit import find_failover_edit
from pve_corosync.findings import Finding, found
from pve_corosync.plan import phases
from pve_corosync.plan.request import Request, RequestT
from pve_corosync.run.backend import MasterBackend
from pve_corosync.run.planning import select_active_layout
from pve_corosync.verification.acceptance import check_layout


def select_link_layout(request: RequestT, observed: Cluster) -> tuple[RequestT, Finding | None]:
    """Return the request for the layout that highstate enforces, so that the run undoes no failover.

    :param request: The request for the pillar's layout.
    :returns: That request, and an error if an edit of the pillar must wait for the failback.
    """
    request = request.with_base(observed)
    config = request.config
    if not (pin := find_pin(config, observed)):
        return request, None
    edit = find_failover_edit(config, observed)
    if edit and edit.layout:
        request = replace(request, config=edit.config, layout=edit.config.get_layout(edit.layout))
    else:
        request = replace(request, layout=config.get_layout(pin.layout), applies_edits=not edit)
    # A layout that is derived from the pillar's can take its edits over. Any other never does.
    is_from_home = pin.base and pin.base["layout"] == config.default_layout
    is_home_edited = pin.home not in (None, digest_links(config.get_layout()))
    if (edit and not edit.layout) or (is_home_edited and not is_from_home):
        home = config.default_layout
        console = request.console
        failback = (
            console.command(commands.call_move(home, home)) if console else commands.to_layout(home, home)
        )
        return request, found("edit-waits", layout=pin.layout, words={"failback": failback})
    return request, None


def select_phase_layout(request: Request, backend: MasterBackend, moves_names: bool) -> Request:
    """Return ``request`` if the cluster is ready for the pillar's layout, else a request for the active one.

    While a failover lasts, the node names stay with its layout. Otherwise they can move to the pillar's once
    its links are running, or if ``force`` has ``links-not-ready``. Any other phase can use the pillar's
    layout once the names are on its primary network; nodes without a mounted ``/etc/pve`` do not count.

    :param request: The request for the pillar's layout.
    :param moves_names: Whether the phase is the one that moves the node names.
    """
    observed = backend.gather()[0]
    active = select_active_layout(request, observed)
    if active.layout.name == request.layout.name:
        return request
    cluster = request.with_effective_layout(observed).view(observed)
    if moves_names:
        if find_pin(request.config, observed):
            return active
        # Use the pillar's layout if its links run. Whether its primary network is up is not checked here,
        # because the phase itself refuses to move the names to a network that is down.
        links_run = all(item["ok"] for item in check_layout(cluster)[0])
        return request if links_run or "links-not-ready" in request.force else active
    has_left = any(cluster.node(name).mounted for name in phases.movers(cluster))
    return active if has_left else request
