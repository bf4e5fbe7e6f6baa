"""The rule about links that Corosync avoids for packet loss, or regains slowly for their high pong count."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterator
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.findings import Finding, found
from pve_corosync.messages import join_pairs
from pve_corosync.pillar import lossy_links


def check_slow_links(cluster: Cluster) -> Iterator[Finding]:
    """Report the links that Corosync cannot use now, or would get back only slowly.

    These are a link that Corosync avoids because it loses packets, a link that is still counting pongs before
    it reconnects, and a link with a high pong count that is the last usable link between two nodes.
    """
    if not (quality.has_losses(cluster) or any(node.slow_links for node in cluster.members.values())):
        return
    view = reach.view_networks(cluster)
    topology = view.topology
    pairs: dict[tuple[str, int, str], list[Pair]] = {}
    for network, pair, number in topology.networks():
        is_slow = any(number in cluster.node(name).slow_links for name in pair)
        if pair in view.bypassed.get(network, ()):
            code = "link-lossy"
        elif number in topology.counting[pair] and pair not in view.unstable.get(network, ()):
            code = "link-counting"
        elif is_slow and _list_usable(view, pair) == {number}:
            code = "link-no-fallback"
        else:
            continue
        pairs.setdefault((code, number, network), []).append(pair)
    for (code, number, network), affected in pairs.items():
        data: dict[str, Any] = {"link": number, "network": network, "pairs": [*map("-".join, affected)]}
        data["words"] = {"pairs": join_pairs(affected, cluster.layout.nodes)}
        if code != "link-lossy":
            nodes = map(cluster.node, itertools.chain(*affected))
            data["seconds"] = math.ceil(max(node.slow_links.get(number, 0) for node in nodes))
        link = cluster.links.get(number)
        if code == "link-no-fallback" and link and lossy_links.PONG_COUNT not in link.options:
            named = "" if cluster.layout.name == cluster.layout.home else cluster.layout.name
            skip = sorted({*cluster.skip, *cluster.silent})
            yield found(code, "key", command=commands.command("apply", named, skip), **data)
        else:
            yield found(code, "slow" if code == "link-lossy" and network in view.slow else "", **data)


def _list_usable(view: reach.NetworkView, pair: Pair) -> set[int]:
    """Return the links that connect a pair or are about to, and whose network is not unstable for it."""
    topology = view.topology
    links = topology.current[pair[0]]
    return {
        number
        for number in topology.connected[pair] | topology.counting[pair]
        if pair not in view.unstable.get(topology.network_of(links[number].addresses), ())
    }
