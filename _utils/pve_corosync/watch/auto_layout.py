"""With ``watch: failover: auto``, the watch takes the failover that status would name. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.diagnosis import failover_choice
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.pillar.config import WatchPolicy
from pve_corosync.pillar.keys import ANY_LAYOUT
from pve_corosync.pillar.layout import Layout


def can_choose_layout(policy: WatchPolicy, layouts: Collection[str]) -> bool:
    """Return whether the watch may choose the layout. A layout of the pillar that is named ``auto`` wins."""
    return policy.failover == ANY_LAYOUT and ANY_LAYOUT not in layouts


def choose_layout(
    cluster: Cluster, layouts: dict[str, Layout], wanted: str, skip: Iterable[str]
) -> str | None:
    """Return the layout that fits the links that are down; None if none is needed, or none helps."""
    diagnosis = Diagnosis(cluster, layouts, wanted, skip=skip)
    if not diagnosis.down_networks:
        return None
    if diagnosis.list_inquorate() or not all(diagnosis.topology.connected.values()):
        failover = failover_choice.choose_failover(diagnosis, wanted)
    elif failover_choice.has_traffic_on(diagnosis, diagnosis.down_networks):
        failover = failover_choice.choose_move(diagnosis, diagnosis.down_networks)
    else:
        return None
    return failover.layout if failover.layout and failover.strategy == "live" else None
