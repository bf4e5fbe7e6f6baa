"""A pillar that does not compile changes nothing, unless there is an outage. Pure.

What is left of such a pillar, or a node's old copy, may lack the latest edit. A run would undo that edit.
"""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync.cluster import reach
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.findings import Finding

CODE = "pillar-render"


def is_pillar_broken(findings: Iterable[Finding]) -> bool:
    return any(item["code"] == CODE for item in findings)


def grade_findings(findings: Iterable[Finding], cluster: Cluster) -> list[Finding]:
    """Return the findings with a broken pillar as an error, unless the run is needed in an outage.

    :param cluster: seen from the layout of the run.
    """
    findings = list(findings)
    if not is_pillar_broken(findings) or _is_outage(cluster):
        return findings
    return [*list_pillar_errors(findings), *(item for item in findings if item["code"] != CODE)]


def list_pillar_errors(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings on a broken pillar, as errors."""
    return [item | {"severity": "error"} for item in findings if item["code"] == CODE]


def _is_outage(cluster: Cluster) -> bool:
    """Return whether a node lacks quorum, or names, migration or replication use a network that is down."""
    view = reach.view_networks(cluster)
    if not cluster.with_quorum or not view.topology.joined:
        return True
    return any(view.usage[name].has_movable_users for name in view.down)
