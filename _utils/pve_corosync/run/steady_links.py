"""The wait before a run relies on a link that kept failing until a moment ago.

No test tells a repair from the pause between two failures, so time decides.
"""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.flapping import RECENT_S
from pve_corosync.findings import Finding, errors
from pve_corosync.messages import format_message
from pve_corosync.rules.networks import check_stability
from pve_corosync.run.layout_run import LayoutRun


def await_steady_links(run: LayoutRun, findings: list[Finding]) -> list[Finding]:
    """Wait while only past failures speak against the layout; return the findings of the latest facts."""
    if networks := _list_flapping(run, run.observed):
        run.backend.warn(format_message("steady/waiting", networks=networks, seconds=RECENT_S))
        run.observed, findings = run.until(
            RECENT_S + 1, run.backend.gather, lambda seen: not _list_flapping(run, seen[0])
        )
    return findings


def _list_flapping(run: LayoutRun, observed: Cluster) -> list[str]:
    """Return the networks that refuse the run, if none of them loses packets now."""
    rows = [
        item["data"] for item in errors([*check_stability(run.request.view(observed))], run.request.force)
    ]
    if any(row["loss_percent"] or row["largest_packet"] or not row["failures"] for row in rows):
        return []
    return [row["network"] for row in rows]
