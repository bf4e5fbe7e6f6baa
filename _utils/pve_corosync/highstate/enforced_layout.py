"""The layout that highstate enforces: the one that a failover has pinned, or else the configured one."""

from __future__ import annotations

import time
from dataclasses import replace

from pve_corosync.cluster import pinned_layout
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.masterless.node_request import NodeRequest
from pve_corosync.run.request_commands import format_master_command


def select_enforced_layout(
    request: NodeRequest, observed: Cluster, home: bool = False
) -> tuple[NodeRequest, dict | None]:
    """Return the request for the layout that highstate enforces: the pinned or the configured one.

    :param home: the state fails back automatically, as does a state that names a layout. Every highstate
        repeats this without a new decision, so a planned failover still lasts until it expires.
    :returns: the request, and the layout record with the failback command (None for the configured layout).
    """
    config = request.config
    pinned = pinned_layout.find_pin(config, observed)
    if pinned and (home or request.named_layout) and not pinned.is_planned(time.time()):
        pinned = None
    if not pinned:
        return replace(request, layout=config.get_layout(request.named_layout)), None
    failback = format_master_command(replace(request, layout=config.get_layout()))
    record = pinned.to_dict() | {"command": failback}
    return replace(request, layout=config.get_layout(pinned.layout)), record
