"""Warns of strict ping settings that no watch would remove after their fallback link has failed. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import reach
from pve_corosync.corosync_timers import compute_return_s
from pve_corosync.findings import Finding, found
from pve_corosync.pillar import lossy_links


def check_unattended_timers(cluster: Cluster, is_watched: bool) -> Iterator[Finding]:
    """Yield a finding if a link has strict ping settings, and no watch is armed to remove them.

    They must be removed when the link loses its fallback links. The advice is to arm the watch, unless the
    master reaches the nodes over the network of a fallback link, and would be cut off then.

    :param cluster: The cluster, seen from its active layout.
    :param is_watched: Whether the pillar arms the watch.
    """
    layout = cluster.layout
    slow = [
        n for n in lossy_links.list_yielding(layout) if lossy_links.PONG_COUNT not in layout.links[n].options
    ]
    if not slow or is_watched:
        return
    number = max(slow, key=lambda n: len(lossy_links.list_fallbacks(layout, n)))
    fallbacks = [layout.links[n].network for n in lossy_links.list_fallbacks(layout, number)]
    usage = reach.view_networks(cluster).usage
    cuts_master = any(usage[name].master for name in fallbacks)
    yield found(
        "timers-unattended",
        "master" if cuts_master else "",
        link=number,
        network=layout.links[number].network,
        fallbacks=fallbacks,
        seconds=math.ceil(compute_return_s(lossy_links.TIMERS)),
        cause="master" if cuts_master else "watch",
        console=commands.Console().command("corosync.apply"),
    )
