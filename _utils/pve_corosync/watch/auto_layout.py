"""The failover that status would name: the watch takes it with ``failover: auto``, or names it. Pure."""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.node import Presence
from pve_corosync.diagnosis.advice import advise_failover
from pve_corosync.diagnosis.diagnosis import diagnose_request
from pve_corosync.diagnosis.failover_search import Failover
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.pillar.keys import ANY_LAYOUT
from pve_corosync.plan.request import Request, build_request
from pve_corosync.run.planning import plan_request


def can_choose_layout(policy: WatchPolicy, layouts: Collection[str]) -> bool:
    """Return whether the watch may choose the layout. A layout of the pillar that is named ``auto`` wins."""
    return policy.failover == ANY_LAYOUT and ANY_LAYOUT not in layouts


def choose_failover(request: Request, observed: Cluster) -> Failover:
    """Return the failover that status would name; one without a layout if it needs a restart."""
    failover = advise_failover(diagnose_request(request, observed)).failover
    return failover if failover.strategy == "live" else Failover()


def format_advised_command(request: Request, observed: Cluster) -> str:
    """Return the command of that failover, or "" if there is none."""
    failover = choose_failover(request, observed)
    if not failover.layout:
        return ""
    return diagnose_request(request, observed).layout_command(failover.layout, failover.skip).line


def list_dispensable_nodes(failover: Failover, request: Request, observed: Cluster) -> list[str]:
    """Return the offline nodes that a failover skips, if it changes no link: they can then rejoin unaided."""
    skipped = [name for name in failover.skip if name not in request.skip]
    are_offline = all(observed.presence(name) is Presence.OFF for name in skipped)
    if not (failover.layout and skipped and are_offline):
        return []
    plan = plan_request(build_request(request.config, failover.layout, skip=failover.skip), observed)
    return [] if plan.steps else skipped
