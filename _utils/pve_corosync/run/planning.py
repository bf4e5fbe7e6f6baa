"""Planning for a request: the choice of its layout, and the steps to that layout. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from pve_corosync import commands
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import find_active_layouts, find_record, prefers_other_link
from pve_corosync.cluster.networks.write_guard import find_opposing_guard, make_failure_finding
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.pillar.layout import choose_reference_layout
from pve_corosync.plan import planner
from pve_corosync.plan.broken_pillar import grade_findings
from pve_corosync.plan.escape import Escape
from pve_corosync.plan.plan import Plan
from pve_corosync.plan.request import Request
from pve_corosync.rules.networks import check_skipped_members


def plan_request(
    request: Request, observed: Cluster, findings: Iterable[Finding] = (), escape: Escape | None = None
) -> Plan:
    """Return the plan that takes a cluster to the requested layout.

    Within a run, call ``LayoutRun.make_plan``: a run on a node overrides it.

    :param findings: findings about the nodes' responses; they are added to the plan's own.
    """
    cluster = observed.toward(request.layout, request.skip, request.strategy)
    cluster = replace(cluster, is_rollback=request.is_rollback)
    plan = planner.plan(
        cluster, request.force, request.config.fast_ping, request.restart_all, escape, request.backup
    )
    # not among the planner's rules, by which a console still chooses the layout for its local step
    stalling = check_skipped_members(cluster) if plan.steps and request.strategy == "live" else ()
    if plan.steps and (guard := find_opposing_guard(observed, plan.steps[-1].conf)):
        findings = [make_failure_finding(guard), *findings]
    plan.findings = ordered([*grade_findings(findings, request, observed), *stalling, *plan.findings])
    return plan


def select_active_layout(request: Request, observed: Cluster, active: list[str] | None = None) -> Request:
    """Return the request for the active layout, for a command that names none.

    Of layouts with the same links, it is the pillar's, unless the recorded one is pinned or alone has the
    running priorities.

    :param active: the names of the layouts that match what the nodes run, if the caller knows better.
    :raises RunError: no layout is active, and a restart would move the cluster to the pillar's by surprise.
    """
    request = request.with_base(observed)
    active = find_active_layouts(observed, request.config.layouts) if active is None else active
    name = request.layout.name
    if not active and request.strategy == "restart":
        details = {"restart": commands.command("restart", name), "apply": commands.command("apply", name)}
        raise RunError(found("layout-not-in-force", allowed=sorted(request.config.layouts), words=details))
    record = find_record(observed, request.config.layouts) if len(active) > 1 else None
    if record and record.layout in active:
        runs_recorded = not prefers_other_link(observed, request.config.get_layout(record.layout))
        if runs_recorded and (record.wanted == name or prefers_other_link(observed, request.layout)):
            name = record.layout
    return replace(request, layout=request.config.get_layout(choose_reference_layout(active, name)))
