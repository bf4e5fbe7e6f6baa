"""Whether the watch could act on a cluster that is calm now. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.diagnosis import next_outage, verdict
from pve_corosync.diagnosis.diagnosis import summarize_findings
from pve_corosync.findings import Finding, errors, found
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.plan.request import Request
from pve_corosync.run.planning import plan_request
from pve_corosync.watch.auto_layout import can_choose_layout
from pve_corosync.watch.watched_cluster import WatchedCluster

BLOCKED = "watch-blocked"
#: the answers of a check that has seen all nodes, and has nothing to do.
CALM = ("watch-healthy", "watch-by-hand", "watch-healing", "watch-unseen", "watch-home-ready")


def check_readiness(request: Request, seen: WatchedCluster, findings: Collection[Finding]) -> Finding | None:
    """Return the warning if a run would be refused now, or no failover would end the next outage.

    :param findings: those on the nodes' answers.
    """
    config, cluster = request.config, seen.diagnosis.observed
    if not (config.watch and config.watch.failover and seen.layout):
        return None
    staying = request.with_layout(seen.layout).with_skipped(seen.skipped).with_effective_layout(cluster)
    on_nodes = [
        item for item in findings if not item["code"].startswith("pillar-")
    ]  # these yield to an outage
    if refusals := errors(plan_request(staying, cluster, on_nodes).findings):
        return found(BLOCKED, remedy=refusals[0]["remedy"], words={"why": summarize_findings(refusals)})
    if seen.layout != config.default_layout:  # after a failover, no further network is expected
        return None
    outage = next_outage.build_report(seen.diagnosis)
    forecast = describe_block(outage, config, cluster, [seen.layout])
    if not forecast:
        return None
    return found(BLOCKED, "forecast", remedy=commands.command("status"), words={"forecast": forecast})


def check_names(seen: WatchedCluster) -> Finding | None:
    """Return the warning if only some nodes' names are on a network that the pillar lacks."""
    usages = [row for name, row in seen.view.usage.items() if name not in seen.diagnosis.layout.networks]
    networks = [row.network for row in usages if row.names and seen.daemons.keys() - row.addresses.keys()]
    return (
        found("watch-between", "names", words={"layout": seen.layout, "networks": networks})
        if networks
        else None
    )


def describe_block(
    outage: Mapping[str, Any] | None, config: ClusterConfig, cluster: Cluster, active: Collection[str]
) -> str:
    """Return the forecast of the next outage if no layout that the watch may use would help; else "".

    :param outage: of ``next_outage.build_report``. :param active: the active layouts.
    """
    policy = config.watch
    if not policy or not policy.failover:
        return ""
    allowed = {policy.failover, config.default_layout, *active}
    is_limited = not can_choose_layout(policy, config.layouts)
    if is_limited and outage and outage["layout"] and outage["layout"] not in allowed:
        layouts = {name: rebase_config(config, cluster).get_layout(name) for name in sorted(allowed)}
        options = {"skip": config.skip, "fast": config.fast_ping, "may_derive": False}
        outage = verdict.verdict(cluster, layouts, config.default_layout, **options).get("next")
    return outage["text"] if outage and not outage["ok"] and not outage["skip"] else ""
