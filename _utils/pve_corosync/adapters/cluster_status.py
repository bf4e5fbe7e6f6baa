"""The work of ``corosync.status`` on the master, for one cluster."""

from __future__ import annotations

from pve_corosync.adapters import managed_cluster, master_checks
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import ordered
from pve_corosync.node import stored_records
from pve_corosync.report import Report
from pve_corosync.rules.stored_files import report_damaged
from pve_corosync.run.status import examine_cluster


def query_status(
    managed: managed_cluster.ManagedCluster, watched_since: float | None
) -> tuple[Report, Cluster]:
    """Query the nodes; return the report of ``corosync.status``, and the cluster that it describes."""
    observed, findings = managed.gather_unlocked()
    history = {"past": managed.read_past_runs(), "watched_since": watched_since}
    findings += managed.master.served()
    findings += report_damaged(stored_records.find_damaged(managed.folder))
    findings += master_checks.check_disk(managed)
    report, observed = examine_cluster(
        managed.name, managed.parsed_pillar, managed, observed, findings, skip=managed.skip, **history
    )
    # Check whether the master runs inside the cluster only if the cluster is healthy. The check may call the
    # nodes, which would delay the report of a fault.
    if report["verdict"]["ok"]:
        report["findings"] = ordered([*report["findings"], *master_checks.check_place(managed, observed)])
    return report, observed
