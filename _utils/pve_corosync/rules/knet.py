"""Rules about knet's options: links that are slow to return, and the size of its packets."""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Iterator
from typing import Any

from pve_corosync import commands
from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.findings import Finding, found
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.keys import KNET_MTU
from pve_corosync.pillar.layout import Link
from pve_corosync.texts import parse_integer

#: the first Corosync that reads ``totem.knet_mtu``; an older one ignores it (corosync 91348f86).
MTU_VERSION = (3, 1, 7)
#: the most bytes that a packet has beyond the ``mtu`` of knet's statistics, with any cipher and IPv6.
MAX_OVERHEAD = 180
#: knet reports less than this until its discovery has ended.
DISCOVERED_MTU = 576


def check_slow_links(cluster: Cluster) -> Iterator[Finding]:
    """No link is still counting pongs, has been left for its loss, or is the last one and slow to return."""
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
        if code != "link-lossy":
            nodes = map(cluster.node, itertools.chain(*affected))
            data["seconds"] = math.ceil(max(node.slow_links.get(number, 0) for node in nodes))
        link = cluster.links.get(number)
        if code == "link-no-fallback" and link and lossy_links.PONG_COUNT not in link.options:
            named = "" if cluster.layout.name == cluster.layout.home else cluster.layout.name
            yield found(code, "key", command=commands.command("apply", named, cluster.skip), **data)
        else:
            yield found(code, **data)


def _list_usable(view: reach.NetworkView, pair: Pair) -> set[int]:
    """Return the links that connect a pair or are about to, on networks that lose no packets."""
    topology = view.topology
    links = topology.current[pair[0]]
    return {
        number
        for number in topology.connected[pair] | topology.counting[pair]
        if pair not in view.unstable.get(topology.network_of(links[number].addresses), ())
    }


def check_mtu(cluster: Cluster) -> Iterator[Finding]:
    """Every Corosync knows the layout's ``knet_mtu``, and every link carries packets of that size.

    What runs already is only a warning, and so is a link that may be down: neither may stop a failover.
    """
    layout = cluster.layout
    if not (mtu := parse_integer(layout.totem.get(KNET_MTU))):
        return
    is_new = mtu != parse_integer(cluster.view.totem.get(KNET_MTU))
    versions = {name: str(node.corosync.get("version") or "") for name, node in cluster.members.items()}
    if old := [name for name, version in versions.items() if _is_too_old(version)]:
        words = {"least": ".".join(map(str, MTU_VERSION)), "which": [f"{n} ({versions[n]})" for n in old]}
        yield found("mtu-unsupported", severity=None if is_new else "warning", words=words, nodes=old)
    running = [*cluster.base.links.values()] if cluster.base else []
    for number, link in sorted(cluster.links.items()):
        largest = min(_list_size_limits(cluster, link, mtu), default=mtu)
        if largest < mtu:
            is_spare = link.optional or {*link.addresses.values()} <= {*layout.abandoned_addresses}
            is_refused = not is_spare and (is_new or link.addresses not in running)
            data: dict[str, Any] = {"link": number, "network": link.network, "value": mtu, "largest": largest}
            yield found("mtu-too-large", severity=None if is_refused else "warning", **data)


def _is_too_old(version: str) -> bool:
    match = re.match(r"(\d+)\.(\d+)\.(\d+)", version)
    return match is not None and tuple(map(int, match.groups())) < MTU_VERSION


def _list_size_limits(cluster: Cluster, link: Link, mtu: int) -> Iterator[int]:
    """Yield the largest packet on each path of a link: by test packets, else by knet's own discovery.

    The latter gives only an estimate, which counts if it is clearly below ``mtu``.
    """
    is_discovering = not parse_integer(cluster.view.totem.get(KNET_MTU))
    for one, two in itertools.combinations(cluster.members.keys() & link.addresses.keys(), 2):
        ends = {name: link.addresses[name] for name in (one, two)}
        bursts = quality.list_bursts(cluster, ends)
        sizes = [row["mtu"] for row in bursts if row.get("mtu")]
        if (measured := quality.rate_bursts(bursts)) and measured.limit:
            sizes.append(measured.limit)
        yield from sizes
        node = cluster.node(one)
        for number, row in node.measured.get(two, {}).items() if is_discovering and not sizes else ():
            is_same = ends.items() <= node.running.get(number, {}).items()
            payload = row.get("mtu") or 0
            if is_same and row.get("connected") and DISCOVERED_MTU <= payload < mtu - MAX_OVERHEAD:
                yield payload + quality.KNET_OVERHEAD


RULES = (check_slow_links, check_mtu)
