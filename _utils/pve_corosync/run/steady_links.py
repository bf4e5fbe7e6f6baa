"""The wait before a run relies on a link that kept failing until a moment ago, or has yet to connect.

No test tells a repair from the pause between two failures, so time decides.
"""

from __future__ import annotations

import math

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks.flapping import RECENT_S
from pve_corosync.cluster.networks.reach import view_networks
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.rules.networks import check_stability, list_unproven_links
from pve_corosync.run.layout_run import LayoutRun
from pve_corosync.run.survey import Purpose, complete_facts

UNPROVEN = "link-unproven"


def await_steady_links(run: LayoutRun, findings: list[Finding]) -> list[Finding]:
    """Complete the facts for a plan, and wait where only time can prove a link; return their findings."""
    if networks := _list_flapping(run, run.observed):
        run.backend.warn(format_message("steady/waiting", networks=networks, seconds=RECENT_S))
        run.observed, findings = run.until(
            RECENT_S + 1, run.backend.gather, lambda seen: not _list_flapping(run, seen[0])
        )
    run.observed = complete_facts(run.request, run.backend, run.observed, Purpose.CHANGE, findings)
    if UNPROVEN in run.request.force or errors(findings, run.request.force):
        return findings
    return _await_pong_counts(run, findings)


def _await_pong_counts(run: LayoutRun, findings: list[Finding]) -> list[Finding]:
    """Where filters stop all tests, a link proves itself by reaching its count. An outage ends the wait."""
    cluster = run.request.view(run.observed)
    links = list_unproven_links(cluster)
    if not links:
        return findings

    def is_waiting(observed: Cluster) -> bool:
        view = view_networks(run.request.view(observed))
        connected = view.topology.connected
        return not view.is_outage and any(number not in connected.get(pair, ()) for pair, number in links)

    networks = sorted({cluster.links[number].network for _pair, number in links})
    seconds = math.ceil(max(max(node.slow_links.values(), default=0) for node in cluster.members.values()))
    run.backend.warn(format_message("steady/counting", networks=networks, seconds=seconds))
    observed, findings = run.until(seconds + 1, run.backend.gather, lambda seen: not is_waiting(seen[0]))
    run.observed = complete_facts(run.request, run.backend, observed, Purpose.CHANGE, findings)
    if is_waiting(run.observed):
        return [found(UNPROVEN, networks=networks, seconds=seconds), *findings]
    return findings


def _list_flapping(run: LayoutRun, observed: Cluster) -> list[str]:
    """Return the networks that refuse the run, if none of them loses packets now."""
    rows = [
        item["data"] for item in errors([*check_stability(run.request.view(observed))], run.request.force)
    ]
    if any(row["loss_percent"] or row["largest_packet"] or not row["failures"] for row in rows):
        return []
    return [row["network"] for row in rows]
