"""The tip for a cluster on which nothing would lift the timers of ``leave_lossy_links``. Pure."""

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
    """The watch can act when the preferred link has lost its fallbacks.

    :param cluster: seen from its active layout. :param is_watched: whether the pillar arms the watch.
    """
    layout = cluster.layout
    slow = [
        n for n in lossy_links.list_yielding(layout) if lossy_links.PONG_COUNT not in layout.links[n].options
    ]
    if not slow:
        return
    number = max(slow, key=lambda n: len(lossy_links.list_fallbacks(layout, n)))
    fallbacks = [layout.links[n].network for n in lossy_links.list_fallbacks(layout, number)]
    usage = reach.view_networks(cluster).usage
    cuts_master = any(usage[name].master for name in fallbacks)
    if is_watched and not cuts_master:
        return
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
