"""Suggests an edit when a failover rehearsal fails on a spare network that may be closed on purpose."""

from __future__ import annotations

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import substitutes
from pve_corosync.cluster.networks.network_usage import find_usage
from pve_corosync.findings import Finding, errors, found
from pve_corosync.plan.request import Request
from pve_corosync.run.logins import list_logins
from pve_corosync.run.run import Run

CODE = "substitute-closed"


def suggest_edit(run: Run, observed: Cluster) -> list[Finding]:
    """Return a finding that suggests a change of the pillar after a failed rehearsal.

    The list is empty unless the rehearsal failed on a spare network that refuses SSH or filters a link's
    port. The advice is to remove that network from the pillar, or to move the node names to another network.
    """
    request = run.request
    layout, home = request.layout, request.config.get_layout()
    codes = {item["code"] for item in errors(run.report["findings"], request.force)}
    cluster = observed.toward(home, request.skip)
    has_closed_port = codes & {"ssh-refused", "port-filtered"}
    if layout.via and has_closed_port and _is_dispensable(request, cluster):
        return [found(CODE, network=layout.via)]
    if "ssh-refused" not in codes or layout.primary == home.primary:
        return []
    for network in substitutes.list_substitutes(cluster, home.primary):
        if network != layout.primary and _passes_ssh(run, home.networks[network]):
            is_defined = layout.name in request.config.layouts
            name = layout.name if is_defined else f"names-on-{network}"
            words = {"home": home.name}
            variant = "primary" if is_defined else "layout"
            return [found(CODE, variant, network=layout.primary, layout=name, primary=network, words=words)]
    return []


def _is_dispensable(request: Request, cluster: Cluster) -> bool:
    """Return whether the spare network that a derived layout would use could be removed from the pillar.

    It could if no layout of the pillar uses it, and the nodes do not need it to reach each other now.
    """
    network = request.layout.via
    if network not in cluster.layout.networks or find_usage(cluster)[network].connects_nodes:
        return False
    return not any(network in layout.used_networks for layout in request.config.layouts.values())


def _passes_ssh(run: Run, addresses: dict[str, str]) -> bool:
    """Return whether every node can reach every other node by SSH at these addresses."""
    nodes = run.request.nodes
    staged, problems = run.stage([], nodes, rehearsal={name: addresses[name] for name in nodes})
    return not problems and not any(list_logins(staged).values())
