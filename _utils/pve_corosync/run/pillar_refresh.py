"""Bringing the nodes' pillar up to date from the master.

A node goes by its own copy in the beacon, without a master, and when the master's pillar does not compile.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.run.run import Run

CODE = "pillar-differs"
#: seconds for the master to compile the pillars of all nodes.
TIMEOUT_S = 20.0


def refresh_pillars(run: Run, findings: list[Finding]) -> Cluster | None:
    """Refresh the nodes that have another pillar than the master; return the cluster after that, if any do.

    It takes seconds, so call it only while the cluster has quorum. A node that fails keeps its finding.

    :param findings: of ``backend.gather``.
    """
    nodes = [name for item in findings if item["code"] == CODE for name in item["data"]["nodes"]]
    if not nodes:
        return None
    run.backend.report_progress(format_message("refreshing-pillar", nodes=nodes))
    run.ask(nodes, "saltutil.refresh_pillar", {"wait": True}, TIMEOUT_S)
    observed, latest = run.backend.gather()  # a node saves its pillar to disk when it reports its facts
    run.report["findings"] = [item for item in run.report["findings"] if item["code"] != CODE]
    run.add_findings(*(item for item in latest if item["code"] == CODE))
    return observed
