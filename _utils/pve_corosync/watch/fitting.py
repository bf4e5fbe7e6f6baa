"""With ``watch: failover: auto``, the watch takes the failover that status would name. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.diagnosis import choice
from pve_corosync.diagnosis.case import Diagnosis
from pve_corosync.pillar.keys import ANY_LAYOUT
from pve_corosync.pillar.layout import Layout


def may_choose(policy: dict, layouts: Collection[str]) -> bool:
    """Return whether the watch may choose the layout. A layout of the pillar that is named ``auto`` wins."""
    return policy["failover"] == ANY_LAYOUT and ANY_LAYOUT not in layouts


def choose_layout(
    cluster: Cluster, layouts: dict[str, Layout], wanted: str, skip: Iterable[str]
) -> str | None:
    """Return the layout that fits the links that are down; None if none is needed, or none helps."""
    diagnosis = Diagnosis(cluster, layouts, wanted, skip=skip)
    if not diagnosis.dead:
        return None
    if diagnosis.lost() or not all(diagnosis.view.connected.values()):
        failover = choice.choose_failover(diagnosis, wanted)
    elif choice.has_traffic_on(diagnosis, diagnosis.dead):
        failover = choice.choose_move(diagnosis, diagnosis.dead)
    else:
        return None
    return failover.layout if failover.layout and failover.strategy == "live" else None
