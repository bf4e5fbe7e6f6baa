"""Migration or replication on the network of Corosync's last working link. Pure.

Such bulk traffic delays Corosync's token, and can cost quorum. For that reason the manual of Proxmox VE
(pvecm, network requirements) advises against sharing the network with storage. With HA armed, a node without
quorum resets itself.
"""

from __future__ import annotations

from dataclasses import dataclass

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.tools import datacenter


@dataclass(frozen=True)
class SharedLink:
    """The network of the last link that works, and what else uses it."""

    network: str
    users: list[str]  #: ``migration``, ``replication`` or both
    #: a failover starts no replication job, because replication uses ``network`` and HA is armed. Its traffic
    #: could cost quorum on Corosync's last working link, and the nodes would then reset themselves.
    holds_replication: bool


def find_shared_link(cluster: Cluster) -> SharedLink | None:
    """Return the layout's last working link, if migration or replication use its network; otherwise None.

    Traffic that the layout will move onto that network counts too. A layout that has links on only one
    network, and does not move away from any network, is ignored: it was designed that way, and is not the
    result of an outage.

    :param cluster: The cluster, with the layout to examine as its ``layout``.
    """
    layout = cluster.layout
    networks = {link.network for link in layout.links.values()}
    reporter = next((node for node in cluster.members.values() if node.reports_datacenter), None)
    if not reporter or (len(networks) == 1 and not layout.abandoned_addresses):
        return None
    working = networks.difference(reach.view_networks(cluster).down)
    if len(working) != 1:
        return None
    network = working.pop()

    def is_shared(subnet: str) -> bool:
        if not subnet or datacenter.leads_to(subnet, layout.abandoned_addresses):
            return network == layout.primary
        return datacenter.leads_to(subnet, layout.networks[network].values())

    users = sorted(
        user for user, row in datacenter.find_subnets(reporter.datacenter).items() if is_shared(row)
    )
    is_armed = any(node.armed for node in cluster.members.values())
    return SharedLink(network, users, is_armed and "replication" in users) if users else None


def is_replication_held(cluster: Cluster) -> bool:
    """Return whether a failover must not start the replication jobs, and leaves them to their schedule.

    That is so if HA is armed, and replication shares the network of Corosync's last working link. Its traffic
    could cost quorum, and the nodes would then reset themselves.
    """
    shared = find_shared_link(cluster)
    return bool(shared and shared.holds_replication)
