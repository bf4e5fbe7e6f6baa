"""Whether the networks that a move of the node names leaves and enters have failed. Pure."""

from __future__ import annotations

import time

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import list_regained_networks
from pve_corosync.cluster.layouts.layout_record import ASKED
from pve_corosync.cluster.networks.load import can_failback_wait
from pve_corosync.cluster.networks.reach import view_networks

#: seconds after a failover for which the fault in its layout record still makes the network count as failed,
#: even if no test shows a fault now. Packet loss comes and goes.
FAULT_S = 600


def leaves_failed_network(cluster: Cluster) -> bool:
    """Return whether a move of the node names leaves a network that is down or unstable.

    The result is also True if the layout record shows that a fault has caused a failover to this layout
    within :data:`FAULT_S`. That applies only to a derived layout, because no other record stores the cause.

    Without such a record, the result is False for a failback from a network that only loses single pings.

    :param cluster: The cluster, with the target of the move as its ``layout``.
    """
    record = cluster.find_newest_note(cluster.layout.cluster_name)
    is_recent = record and record.layout == cluster.layout.name and time.time() - record.since < FAULT_S
    if record and is_recent and {*(record.causes or {}).values()} - {ASKED}:
        return True
    view = view_networks(cluster)
    if can_failback_wait(view):
        return False
    left = {*view.left}.difference(list_regained_networks(cluster))
    faulty = view.cut.keys() | (view.unstable.keys() - view.tolerated)
    return any(name in left or view.usage[name].has_movable_users for name in faulty)


def list_failed_targets(cluster: Cluster) -> list[str]:
    """Return the down networks among those to which node names, migration or replication would move."""
    targets = {cluster.layout.primary, *list_regained_networks(cluster)}
    return sorted(targets.intersection(view_networks(cluster).down))
