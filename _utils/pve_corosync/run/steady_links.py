"""Waits before a run relies on a link that was flapping a moment ago, or that has not connected yet.

No test can distinguish a repaired link from the pause between two failures. The link must therefore go
without a failure for some time.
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
    """Wait for flapping or unconnected links to prove stable, and take the measurements that a plan needs.

    This updates ``run.observed``.

    :param findings: The findings that came with the run's current facts.
    :returns: The findings that came with the latest facts, plus an error if a link has not connected in time.
    """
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
    """Wait until the links that could not be tested have connected; return the latest findings.

    If filters drop all test packets, a link can prove itself only by answering enough of knet's pings
    (``knet_pong_count``) to connect. An outage ends the wait. If a link is still not connected at the time
    limit, the findings include the error ``link-unproven``.
    """
    cluster = run.request.view(run.observed)
    links = list_unproven_links(cluster)
    if not links:
        return findings

    def is_waiting(observed: Cluster) -> bool:
        view = view_networks(run.request.view(observed))
        connected = view.topology.connected
        return not view.is_outage and any(number not in connected.get(pair, ()) for pair, number in links)

    networks = sorted({cluster.links[number].network for _pair, number in links})
    longest_by_node = [max(node.slow_links.values(), default=0) for node in cluster.members.values()]
    seconds = math.ceil(max(longest_by_node))
    run.backend.warn(format_message("steady/counting", networks=networks, seconds=seconds))
    observed, findings = run.until(seconds + 1, run.backend.gather, lambda seen: not is_waiting(seen[0]))
    run.observed = complete_facts(run.request, run.backend, observed, Purpose.CHANGE, findings)
    if is_waiting(run.observed):
        return [found(UNPROVEN, networks=networks, seconds=seconds), *findings]
    return findings


def _list_flapping(run: LayoutRun, observed: Cluster) -> list[str]:
    """Return the networks for which the run would be refused only because their links have been flapping.

    The list is empty if any network that refuses the run has another fault, such as packet loss, because
    waiting would not help then.
    """
    findings = list(check_stability(run.request.view(observed)))
    rows = [item["data"] for item in errors(findings, run.request.force)]
    if any(row["loss_percent"] or row["largest_packet"] or not row["failures"] for row in rows):
        return []
    return [row["network"] for row in rows]
