"""Finds the failover that status would recommend. Pure.

With ``failover: auto``, the watch runs this failover. If the watch does not act, it reports the command.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import load
from pve_corosync.diagnosis import failover_choice
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import Diagnosis, diagnose_request
from pve_corosync.diagnosis.failover_search import Failover
from pve_corosync.findings import errors
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.pillar.keys import ANY_LAYOUT
from pve_corosync.plan.request import Request, build_request
from pve_corosync.report import PastRun
from pve_corosync.run.planning import plan_request


def can_choose_layout(policy: WatchPolicy, layouts: Collection[str]) -> bool:
    """Return whether the pillar lets the watch choose the failover layout (``failover: auto``).

    If the pillar has a layout that is named ``auto``, the setting means that layout instead.
    """
    return policy.failover == ANY_LAYOUT and ANY_LAYOUT not in layouts


def choose_failover(request: Request, observed: Cluster, past: Collection[PastRun] = ()) -> Failover:
    """Return the failover that status would recommend.

    The result has no layout if Corosync would have to be restarted. Nor has it one if heavy traffic, such as
    a migration, explains every fault that would call for a failover (``load.is_only_full``).

    :param past: The latest runs, whose failed port tests order the networks.
    """
    diagnosis = diagnose_request(request, observed, past=past)
    if load.is_only_full(diagnosis.networks):
        return Failover()
    failover = advise_failover(diagnosis).failover
    return failover if failover.strategy == "live" else Failover()


def format_advised_command(request: Request, observed: Cluster, past: Collection[PastRun] = ()) -> str:
    """Return the command line for the result of :func:`choose_failover`; "" if there is no such failover."""
    failover = choose_failover(request, observed, past)
    if not failover.layout:
        return ""
    return diagnose_request(request, observed).layout_command(failover.layout, failover.skip).line


def choose_move_without_offline(
    request: Request, observed: Cluster, policy: WatchPolicy, advised: Failover
) -> Failover:
    """Return a failover that skips the offline nodes, and moves only node names, migration and replication.

    Such a failover leaves corosync.conf unchanged, so the offline nodes' copies stay valid, and they can join
    the cluster when they boot. The links are changed once those nodes are back. The result has no layout if
    no such failover is needed or possible.

    :param advised: The result of :func:`choose_failover`, which is returned if it meets these conditions. It
        is empty unless the watch may choose the layout.
    """
    is_node_missing = bool({*observed.silent} - {*request.skip})
    if not policy.failover or not is_node_missing:
        return Failover()
    diagnosis = diagnose_request(request, observed)
    view = diagnosis.networks
    if not diagnosis.offline or view.is_outage or not failover_choice.has_traffic_on(diagnosis, view.failed):
        return Failover()
    if not can_choose_layout(policy, request.config.layouts):
        has_names = any(view.usage[name].names and view.usage[name].links for name in view.failed)
        failovers = [failover_choice.try_layout(diagnosis, policy.failover)] if has_names else []
    elif _spares_offline_nodes(advised, request, diagnosis):
        return advised
    else:
        # Try only derived layouts. They keep the running links, which a layout of the pillar may not, and the
        # offline nodes would miss a change of the links in corosync.conf.
        layouts = failover_choice.list_candidates(diagnosis, advised.layout)
        failovers = [failover_choice.try_layout(diagnosis, row.name) for row in layouts if row.avoids]
    return next((row for row in failovers if _spares_offline_nodes(row, request, diagnosis)), Failover())


def _spares_offline_nodes(failover: Failover, request: Request, diagnosis: Diagnosis) -> bool:
    """Return whether a failover skips just the nodes that are off, and can do without a change of links."""
    if not failover.layout or {*failover.skip} - {*request.skip} != {*diagnosis.offline}:
        return False
    move = build_request(request.config, failover.layout, skip=failover.skip)
    return can_keep_links(move, diagnosis.observed)


def can_keep_links(request: Request, observed: Cluster) -> bool:
    """Return whether the requested layout can be reached without changing corosync.conf.

    The running links must be those of the layout. Priorities, ping settings and totem settings may differ.
    """
    plan = plan_request(replace(request, keeps_links=True).with_effective_layout(observed), observed)
    return not plan.steps and not errors(plan.findings)
