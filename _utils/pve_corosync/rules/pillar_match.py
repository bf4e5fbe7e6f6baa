"""Rules about values in the pillar that contradict what the nodes report.

In the layout, each wrong pillar address is already replaced by the node's actual address
(``cluster.layouts.corrected_layouts``). So a wrong address is an error only for a change that depends on the
address and is not urgent. Otherwise it is a warning.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.position import is_active
from pve_corosync.cluster.networks import load, reach
from pve_corosync.cluster.pillar_match import Kind, Mismatch, find_mismatches
from pve_corosync.findings import ERROR, WARNING, Finding
from pve_corosync.pillar.layout import WrongAddress
from pve_corosync.pillar.lossy_links import list_yielding
from pve_corosync.rules.links import report_missing_address


def check_addresses(cluster: Cluster) -> Iterator[Finding]:
    """Report the pillar's wrong addresses, so that no link and no node name is configured with one."""
    layout = cluster.layout
    for wrong in layout.wrong_addresses:
        item = _grade(cluster, wrong, layout.used_networks)
        links = [number for number, link in layout.links.items() if link.network == wrong.network]
        if item["severity"] == ERROR and links and cluster.node(wrong.node).lacks(wrong.value):
            item = report_missing_address(cluster, links[0], wrong.node, wrong.value)
        yield item


def check_name_addresses(cluster: Cluster) -> list[Finding]:
    """Report the pillar's addresses that the nodes contradict, for a change that moves only the node names.

    Only an address on the layout's primary network can be an error.
    """
    return [_grade(cluster, wrong, [cluster.layout.primary]) for wrong in cluster.layout.wrong_addresses]


def check_cluster(cluster: Cluster) -> list[Finding]:
    """Return an error for each node of the pillar that belongs to another cluster.

    This is for commands that do not apply all rules.
    """
    return [row.to_finding() for row in find_mismatches(cluster) if row.kind is Kind.CLUSTER]


def _grade(cluster: Cluster, wrong: WrongAddress, needed: Collection[str]) -> Finding:
    is_needed = wrong.node in cluster.members and wrong.network in needed
    is_error = is_needed and not (_is_rescue(cluster) or _would_block_timer_lift(cluster, wrong))
    return Mismatch.from_address(wrong).to_finding(ERROR if is_error else WARNING)


def _is_rescue(cluster: Cluster) -> bool:
    """Return whether the change is too urgent to be refused for a wrong pillar address.

    It is urgent if the cluster needs a failover. A change to another layout than the pillar's also counts if
    a network has failed, or if that layout is already active, so that the run only repeats or finishes a
    failover. A failback from a network that is only congested can wait.
    """
    view = reach.view_networks(cluster)
    if load.can_failback_wait(view):
        return False
    is_failover = cluster.layout.name != cluster.layout.home
    return view.needs_failover or (is_failover and (bool(view.failed) or is_active(cluster, cluster.layout)))


def _would_block_timer_lift(cluster: Cluster, wrong: WrongAddress) -> bool:
    """Return whether refusing the run would block the removal of strict ping settings.

    A link must lose these settings when its fallback link is down. So ``wrong``, a pillar address that the
    node contradicts, is then only a warning. But the result is False if the run would also move a node name
    because of that address.
    """
    layout = cluster.layout
    if wrong.network == layout.primary and cluster.node(wrong.node).published.get(wrong.node) != wrong.actual:
        return False
    return bool(list_links_without_fallback(cluster))


def list_links_without_fallback(cluster: Cluster) -> list[int]:
    """Return the links with strict ping settings in ``cluster.layout`` whose fallback link is down.

    The list is empty unless that layout, the run's target, is already active.
    """
    layout = cluster.layout
    down = reach.view_networks(cluster).down
    failed = [number for number, link in layout.links.items() if link.network in down]
    links = sorted({*list_yielding(layout)} - {*list_yielding(layout, failed)})
    return links if links and is_active(cluster, layout) else []
