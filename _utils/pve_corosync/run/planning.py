"""Planning for a request: the choice of its layout, and the steps to that layout. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from pve_corosync import commands
from pve_corosync.api.errors import RunError
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.pinned_layout import check_announced_work
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks.write_guard import find_opposing_guard, make_failure_finding
from pve_corosync.findings import Finding, found, ordered
from pve_corosync.plan import planner
from pve_corosync.plan.broken_pillar import check_skip, grade_findings, is_urgent
from pve_corosync.plan.escape import Escape
from pve_corosync.plan.plan import Plan
from pve_corosync.plan.request import Request
from pve_corosync.rules.networks import check_skipped_members


def plan_request(
    request: Request, observed: Cluster, findings: Iterable[Finding] = (), escape: Escape | None = None
) -> Plan:
    """Return the plan that takes a cluster to the requested layout.

    Within a run, call ``LayoutRun.make_plan`` instead, because a masterless run overrides that method.

    :param findings: Findings about the nodes' responses, to be added to the plan's findings.
    :param escape: The unstable networks to leave, in place of those that ``observed`` shows.
    """
    cluster = observed.toward(request.layout, request.skip, request.strategy)
    cluster = replace(cluster, is_rollback=request.is_rollback)
    plan = planner.plan(
        cluster, request.force, request.config.fast_ping, request.restart_all, escape, request.backup
    )
    # Report skipped nodes that would stall each step, because they remain members over an unstable link. The
    # check is not one of the planner's rules. A run without a master also uses those rules to choose the
    # layout for the change of its node's local corosync.conf, and this error must not rule out a layout
    # there.
    stalling = check_skipped_members(cluster) if plan.steps and request.strategy == "live" else ()
    if guard := find_opposing_guard(observed, [*map(vars, plan.steps)]):
        findings = [make_failure_finding(guard), *findings]
    if not request.is_rollback:
        plan.findings += check_announced_work(request.layout, observed)
        if plan.steps and (mistyped := check_skip(request)) and not is_urgent(request, observed):
            plan.findings += mistyped
    plan.findings = ordered([*grade_findings(findings, request, observed), *stalling, *plan.findings])
    return plan


def select_active_layout(request: Request, observed: Cluster, active: list[str] | None = None) -> Request:
    """Return the request with the cluster's current layout, for a command that names no layout.

    :param active: The names of the layouts that match the running links, if the caller knows them better than
        ``observed`` shows.
    :raises RunError: The request is for a restart, and no layout is active. The restart would unexpectedly
        move the cluster to the pillar's layout.
    """
    request = request.with_base(observed)
    position = locate(observed, request.config.layouts)
    if active is not None:
        confirmed = [name for name in position.active if name in active]
        position = replace(position, active=confirmed or active)
    if not position.active and request.strategy == "restart":
        name = request.layout.name
        details = {"restart": commands.command("restart", name), "apply": commands.command("apply", name)}
        raise RunError(found("layout-not-in-force", allowed=sorted(request.config.layouts), words=details))
    return replace(request, layout=position.layout)
