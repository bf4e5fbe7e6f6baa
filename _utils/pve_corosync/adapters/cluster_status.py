"""The status of one cluster, as its master asks for it."""

from __future__ import annotations

from typing import Any

from pve_corosync.adapters import cluster_store, managed_cluster
from pve_corosync.cluster import reach
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.diagnosis.status import build_status
from pve_corosync.node import stored_records
from pve_corosync.plan.request import build_request
from pve_corosync.report import Report
from pve_corosync.rules.stored_files import report_damaged
from pve_corosync.run import checks, ping

#: how many past runs are read.
MAX_PAST_RUNS = 20


def query_status(managed: managed_cluster.ManagedCluster) -> tuple[Report, Cluster]:
    """Query the nodes; return the report of ``corosync.status``, and the cluster that it describes."""
    observed, findings = managed.gather_unlocked()
    context: dict[str, Any] = {
        "skip": managed.skip,
        "past": cluster_store.read_past_runs(managed.folder, MAX_PAST_RUNS),
    }
    findings += managed.master.served()
    findings += report_damaged(stored_records.find_damaged(managed.folder))
    report = build_status(managed.name, managed.parsed_pillar, observed, findings, **context)
    if report["in_force"]:
        request = build_request(managed.config, report["in_force"][0], skip=managed.skip)
        request = request.with_effective_layout(observed)
        detailed = ping.add_pings(request, managed, observed)
        # over a network that is down, the ssh of the exit facts would only time out
        if not report["retcode"] and not reach.is_any_used_down(
            detailed.toward(request.layout, request.skip)
        ):
            detailed = checks.add_exit_facts(request, managed, detailed)
        if detailed is not observed:
            observed = detailed
            report = build_status(managed.name, managed.parsed_pillar, observed, findings, **context)
    return report, observed
