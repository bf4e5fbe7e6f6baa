"""The rule about addresses of the pillar in whose place a node has another one."""

from __future__ import annotations

from collections.abc import Iterator

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import is_active
from pve_corosync.cluster.networks import reach
from pve_corosync.cluster.pillar_match import Mismatch
from pve_corosync.findings import ERROR, WARNING, Finding
from pve_corosync.rules.links import report_missing_address


def check_addresses(cluster: Cluster) -> Iterator[Finding]:
    """No link and no name is written from a wrong address, and no wrong address stops a rescue.

    The layout has the nodes' addresses in their place (``cluster.layouts.corrected_layouts``).
    """
    layout = cluster.layout
    for wrong in layout.wrong_addresses:
        node = cluster.node(wrong.node)
        links = [number for number, link in layout.links.items() if link.network == wrong.network]
        is_needed = wrong.node in cluster.members and (bool(links) or wrong.network == layout.primary)
        if not is_needed or _is_rescue(cluster):
            yield Mismatch.from_address(wrong).to_finding(WARNING)
        elif links and node.lacks(wrong.value):
            yield report_missing_address(cluster, links[0], wrong.node, wrong.value)
        else:
            yield Mismatch.from_address(wrong).to_finding(ERROR)


def _is_rescue(cluster: Cluster) -> bool:
    """Return whether there is an outage, or the layout is a failover that is active or has a cause."""
    view = reach.view_networks(cluster)
    is_failover = cluster.layout.name != cluster.layout.home
    return view.needs_failover or (is_failover and (bool(view.failed) or is_active(cluster, cluster.layout)))
