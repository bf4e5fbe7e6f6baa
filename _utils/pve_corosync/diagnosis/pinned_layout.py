"""A failover stays until somebody says otherwise: which layout highstate holds. Pure.

``loaded`` is what ``schema.load`` returned.
"""

from __future__ import annotations

from typing import Any

from pve_corosync import timespec
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layout_record import FORMAT, LayoutRecord
from pve_corosync.pillar import schema

#: what a planned failover has of its note.
PLANNED = ("layout", "until", "offset", "why")


def newest(loaded: dict, cluster: Cluster) -> LayoutRecord | None:
    """Return the newest note of all nodes that answer."""
    return cluster.find_newest_note(loaded["cluster_name"])


def away(loaded: dict, cluster: Cluster) -> LayoutRecord | None:
    """Return the note on the run that moved the cluster away from the pillar's layout; None if highstate
    holds that one.

    A changed ``layout`` in the pillar ends the stay. So does a return that left no note, by hand or by a
    master with older code: then another layout is active.
    """
    note = newest(loaded, cluster)
    wanted = loaded["layout"]
    if not note or note.wanted != wanted or note.layout == wanted:
        return None
    layouts = schema.resolve_all(loaded)
    if not layouts.has(note.layout):
        return None
    active = cluster.in_force(layouts)
    return note if note.layout in active or not active else None


def outdated(loaded: dict, cluster: Cluster, named: str | None = None) -> bool:
    """Tell whether the note has another layout as the configuration's than the one that it names now.

    It is renewed then, also where the cluster has that layout already: else the next change, back to what was
    noted, would be none.

    :param named: the layout that a state names; default the pillar's.
    """
    note = newest(loaded, cluster)
    return note is not None and note.wanted != (named or loaded["layout"])


def planned(loaded: dict, cluster: Cluster) -> dict[str, Any] | None:
    """Return the keys :data:`PLANNED` of a planned failover, also when its time is over; else None."""
    moved = away(loaded, cluster)
    return {key: getattr(moved, key) for key in PLANNED} if moved and moved.until else None


def held(loaded: dict, cluster: Cluster) -> str:
    """Return the name of the layout that highstate holds."""
    moved = away(loaded, cluster)
    return moved.layout if moved else loaded["layout"]


def note(
    loaded: dict,
    layout: str,
    version: int,
    by: str,
    run: str,
    before: LayoutRecord | None,
    wanted: str | None = None,
    planned: dict[str, Any] | None = None,
) -> dict[str, Any]:
    """Return what the nodes are to note of a layout that was reached; they add the time.

    :param before: the newest note before the run: it is right about when, by whom and why the cluster came to
        the layout if it is there already.
    :param wanted: the layout that the configuration asks for; default the pillar's.
    :param planned: ``until`` and ``why``, as far as the run was given them.
    """
    told: dict[str, Any] = {"since": None, "by": by, "run": run, "why": None, "until": None, "offset": None}
    if before and before.layout == layout:
        told = {key: value for key, value in before.to_dict().items() if key in told}
    told |= planned or {}
    if planned and planned.get("until"):
        told["offset"] = timespec.offset(planned["until"])
    return told | {
        "format": FORMAT,
        "cluster": loaded["cluster_name"],
        "layout": layout,
        "wanted": wanted or loaded["layout"],
        "version": version,
    }
