"""Rules about values of the pillar that cannot be true of the nodes.

The layout has the nodes' addresses in place of wrong ones (``cluster.layouts.corrected_layouts``), so a wrong
address is an error only for a change that depends on it and can wait.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.position import is_active
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.pillar_match import Kind, Mismatch, find_mismatches
from pve_corosync.findings import ERROR, WARNING, Finding
from pve_corosync.pillar.layout import WrongAddress
from pve_corosync.pillar.lossy_links import list_yielding
from pve_corosync.rules.links import report_missing_address


def check_addresses(cluster: Cluster) -> Iterator[Finding]:
    """No link and no name is written from a wrong address."""
    layout = cluster.layout
    for wrong in layout.wrong_addresses:
        item = _grade(cluster, wrong, layout.used_networks)
        links = [number for number, link in layout.links.items() if link.network == wrong.network]
        if item["severity"] == ERROR and links and cluster.node(wrong.node).lacks(wrong.value):
            item = report_missing_address(cluster, links[0], wrong.node, wrong.value)
        yield item


def check_name_addresses(cluster: Cluster) -> list[Finding]:
    """Return the findings on wrong addresses for a change of the names alone."""
    return [_grade(cluster, wrong, [cluster.layout.primary]) for wrong in cluster.layout.wrong_addresses]


def check_cluster(cluster: Cluster) -> list[Finding]:
    """Return the errors on nodes of another cluster, for commands that do not apply all rules."""
    return [row.to_finding() for row in find_mismatches(cluster) if row.kind is Kind.CLUSTER]


def _grade(cluster: Cluster, wrong: WrongAddress, needed: Collection[str]) -> Finding:
    is_needed = wrong.node in cluster.members and wrong.network in needed
    is_error = is_needed and not (_is_rescue(cluster) or _would_block_timer_lift(cluster, wrong))
    return Mismatch.from_address(wrong).to_finding(ERROR if is_error else WARNING)


def _is_rescue(cluster: Cluster) -> bool:
    """Return whether there is an outage, or the layout is a failover that is active or has a cause."""
    view = reach.view_networks(cluster)
    is_failover = cluster.layout.name != cluster.layout.home
    return view.needs_failover or (is_failover and (bool(view.failed) or is_active(cluster, cluster.layout)))


def _would_block_timer_lift(cluster: Cluster, wrong: WrongAddress) -> bool:
    """Return whether a link of ``leave_lossy_links`` has lost its fallback, and no address would move."""
    layout = cluster.layout
    if wrong.network == layout.primary and cluster.node(wrong.node).published.get(wrong.node) != wrong.actual:
        return False
    return bool(list_links_without_fallback(cluster))


def list_links_without_fallback(cluster: Cluster) -> list[int]:
    """Return the links of ``leave_lossy_links`` whose fallback is down, if the layout is active."""
    layout = cluster.layout
    down = reach.view_networks(cluster).down
    failed = [number for number, link in layout.links.items() if link.network in down]
    links = sorted({*list_yielding(layout)} - {*list_yielding(layout, failed)})
    return links if links and is_active(cluster, layout) else []
