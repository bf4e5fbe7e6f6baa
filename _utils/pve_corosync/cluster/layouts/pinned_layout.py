"""The layout that highstate enforces, and the layout record that pins it. Pure.

After a failover, highstate keeps the failover's layout until a failback, and does not apply the pillar's.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any

from pve_corosync import timespec
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.layout_record import (
    ASKED,
    FORMAT,
    HIGHSTATE,
    WATCH,
    LayoutRecord,
    describe_networks,
    digest_links,
)
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.findings import Finding, found
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.pillar.layout import Layout

#: the fields of a layout record that describe a planned failover.
PLANNED = ("layout", "until", "offset", "why")
#: the fields of a layout record that announce maintenance on a network. A further failover copies them to its
#: own record, if the maintenance goes on and the new layout also leaves a network that the old one left.
WORK = ("why", "until", "offset", "announced")
#: a failover for a fault within so many seconds after an automatic failback counts as a relapse.
RELAPSE_S = 86400


def find_pin(config: ClusterConfig, cluster: Cluster) -> LayoutRecord | None:
    return locate(cluster, config.layouts).pin


def find_unknown_layout(config: ClusterConfig, cluster: Cluster) -> str:
    """Return the layout of a recorded failover if the pillar has no such layout; else ""."""
    position = locate(cluster, config.layouts)
    record = position.record
    is_failover = record and record.wanted == config.default_layout
    return record.layout if record and is_failover and not position.layouts.has(record.layout) else ""


def is_record_outdated(config: ClusterConfig, cluster: Cluster, named: str | None = None) -> bool:
    """Return whether the nodes have a layout record that must be written anew.

    That is so if the configured layout has changed since the record was written, or if the pillar no longer
    has the recorded layout. The record is renewed even if the configured layout is already active. Otherwise
    a later change back to the earlier value would go unnoticed.

    :param named: The layout that a Salt state names. The default is the pillar's layout.
    """
    position = locate(cluster, config.layouts)
    record = position.record
    if record is None:
        return False
    return record.wanted != (named or config.default_layout) or not position.layouts.has(record.layout)


def get_planned_failover(config: ClusterConfig, cluster: Cluster) -> dict[str, Any] | None:
    """Return the :data:`PLANNED` fields of a planned failover, even an expired one; else None."""
    record = find_pin(config, cluster)
    return {key: getattr(record, key) for key in PLANNED} if record and record.until else None


def check_announced_work(layout: Layout, cluster: Cluster) -> list[Finding]:
    """Return a warning if a failover to ``layout`` would use a network that is under maintenance.

    The operator has announced that maintenance with ``until`` or ``why`` in an earlier failover. A failback
    gets no warning, because it declares the work finished.
    """
    record = cluster.find_newest_note(layout.cluster_name)
    if not record or not record.is_held(time.time()) or layout.name in (layout.home, record.layout):
        return []
    used = layout.used_networks.difference(layout.avoids, describe_networks(layout)["left"])
    networks = sorted(used.intersection(record.list_announced(layout.networks, time.time())))
    if not networks:
        return []
    return [found("work-announced", layout=layout.name, networks=networks, before=record.layout)]


def build_record(
    config: ClusterConfig,
    layout: str,
    version: int,
    by: str,
    run: str,
    before: LayoutRecord | None,
    wanted: str | None = None,
    planned: dict[str, Any] | None = None,
    *,
    faults: Mapping[str, str] | None = None,
) -> dict[str, Any]:
    """Return the layout record for the nodes to store once a layout is reached. The nodes add the time.

    :param before: The newest record before the run. If it has the same layout, the new record keeps its start
        time, its author and its reason.
    :param wanted: The configured layout. The default is the pillar's layout.
    :param planned: ``until`` and ``why``, if the run was given these arguments.
    :param faults: ``{network: its state}`` of the networks that were not working before the run.
    """
    reached = config.get_layout(layout)
    networks = describe_networks(reached)
    origin: dict[str, Any] = {"since": None, "by": by, "run": run, "console": ""}
    origin |= dict.fromkeys(WORK)
    if before and before.layout == layout:
        origin = {key: value for key, value in before.to_dict().items() if key in origin}
    elif (
        before
        and before.is_held(time.time())
        and networks["left"].keys() & before.list_left(reached.networks)
    ):
        origin |= {key: getattr(before, key) for key in WORK}
    causes = dict.fromkeys(reached.avoids, ASKED) | dict(faults or {})
    if before and before.derived:
        for cause in {*(before.causes or {}).values()}:
            causes |= dict.fromkeys(before.list_avoided(reached.networks, cause), cause)
    # The operator's reason (``why``) for a failover in an outage only describes the outage. So it does not
    # set ``announced``, which marks maintenance and would hold off an automatic failback.
    is_work = not faults or ASKED in (causes[name] for name in reached.avoids)
    if planned and config.failback == "auto" and is_work:
        is_over = origin["until"] and origin["until"] <= time.time()
        origin |= {"announced": True} | ({"until": None, "offset": None} if is_over else {})
    origin |= planned or {}
    is_home = layout == (wanted or config.default_layout)
    if planned and planned.get("until"):
        origin["offset"] = timespec.get_utc_offset(planned["until"])
    if before and before.layout != before.wanted == config.default_layout:
        home = before.home
    else:
        home = digest_links(config.get_layout())
    return origin | {
        "home": None if is_home else home,
        **networks,
        "causes": {name: causes[name] for name in reached.avoids} or None,
        "relapses": before and _count_relapses(before, is_home, by, bool(faults)),
        "format": FORMAT,
        "cluster": config.cluster_name,
        "layout": layout,
        "wanted": wanted or config.default_layout,
        "version": version,
    }


def _count_relapses(before: LayoutRecord, is_home: bool, by: str, has_fault: bool) -> int | None:
    """Return the next record's ``relapses``: how many automatic failbacks in a row did not last.

    A failback by the operator resets the count to None. So does a failover without a fault, such as a drill,
    and a failover later than :data:`RELAPSE_S` after the failback.

    :param is_home: Whether the run has reached the pillar's layout.
    """
    was_home = before.layout == before.wanted
    # A run that has neither left the pillar's layout, nor returned to it, keeps the number of relapses.
    if is_home == was_home:
        return before.relapses
    if is_home:
        return (before.relapses or 0) if by in (WATCH, HIGHSTATE) else None
    is_relapse = has_fault and time.time() - before.since < RELAPSE_S
    return before.relapses + 1 if is_relapse and before.relapses is not None else None
