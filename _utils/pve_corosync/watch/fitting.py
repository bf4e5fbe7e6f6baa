"""With ``watch: failover: auto``, the watch takes the failover that status would name. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.diagnosis import choice
from pve_corosync.diagnosis.case import Diagnosis
from pve_corosync.pillar.keys import ANY_LAYOUT
from pve_corosync.pillar.layout import Layout


def may_choose(policy: dict, layouts: Collection[str]) -> bool:
    """Tell whether the watch may choose the layout. A layout of the pillar that is named ``auto`` wins."""
    return policy["failover"] == ANY_LAYOUT and ANY_LAYOUT not in layouts


def choose_layout(cluster: Cluster, layouts: dict[str, Layout], home: str, skip: Iterable[str]) -> str | None:
    """Return the layout that fits the links that are down; None if none is needed, or none helps."""
    case = Diagnosis(cluster, layouts, home, skip=skip)
    if not case.dead:
        return None
    if case.lost() or not all(case.view.connected.values()):
        way = choice.choose_failover(case, home)
    elif choice.has_traffic_on(case, case.dead):
        way = choice.choose_move(case, case.dead)
    else:
        return None
    return way.layout if way.layout and way.strategy == "live" else None
