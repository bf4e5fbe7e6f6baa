"""The links that Corosync sends its traffic on. Pure.

No tool reports these links, so they are derived from ``link_mode`` (corosync.conf(5)). The mode ``passive``
uses the connected link with the highest priority, or with the lowest number if the priorities are equal. The
other modes use all connected links.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import effective_layout
from pve_corosync.cluster.networks import paths
from pve_corosync.cluster.node import Node
from pve_corosync.pillar.link_options import rank_links


def find_traffic_links(cluster: Cluster) -> list[dict[str, Any]]:
    """Return ``{"link", "network"}`` of each link that a node sends on to at least one peer.

    A link whose round trip exceeds ``paths.FAR_MS`` also has the key ``round_trip_ms``. If no test has
    measured the round trip, knet's average latency is used.

    :param cluster: The cluster, with a ``layout`` that provides the names of the networks.
    """
    rows: dict[int, dict[str, Any]] = {}
    for node in cluster.members.values():
        for peer in node.links:
            for number in choose_links(node, [number for number, up in node.links[peer].items() if up]):
                addresses = {n: a for n, a in node.running[number].items() if n in cluster.layout.nodes}
                network = effective_layout.name_network(cluster.layout, addresses)
                row = rows.setdefault(number, {"link": number, "network": network})
                ends = {name: addresses.get(name, "") for name in (node.name, peer)}
                average_us = node.measured[peer][number].get("latency_us") or 0
                delay_ms = paths.measure_round_trip(cluster, ends) or average_us / 1000
                if delay_ms > row.get("round_trip_ms", paths.FAR_MS):
                    row["round_trip_ms"] = round(delay_ms)
    return [rows[number] for number in sorted(rows)]


def choose_links(node: Node, numbers: list[int]) -> list[int]:
    """Return the links on which a node would send to a peer, if the links ``numbers`` were connected."""
    connected = [number for number in numbers if number in node.running]
    if not connected or _get_link_mode(node) != "passive":
        return connected
    return rank_links({number: node.interfaces.get(number, {}) for number in connected})[:1]


def find_detours(before: Node, after: Node) -> dict[str, list[int]]:
    """Return ``{peer: links}`` on which a node has sent, instead of on its best connected link's network.

    knet does not use a connected link whose MTU discovery has failed. Only the links' counts of data packets
    show that (kronosnet 1.31, ``libknet/host.c``, _host_dstcache_update_sync).

    :param before: An earlier reading of the node's link counters than ``after``. Only the packets between the
        two readings count.
    """
    detours = {}
    for peer, links in after.measured.items():
        earlier = before.measured.get(peer, {})
        steady = [n for n in links if n in after.running and before.seen(peer, n) and after.seen(peer, n)]
        used = [n for n in steady if links[n].get("data_packets") != earlier[n].get("data_packets")]
        if used and after.running[choose_links(after, steady)[0]] not in [after.running[n] for n in used]:
            detours[peer] = used
    return detours


def sends_on_all_links(node: Node) -> bool:
    """Return whether a node sends a copy of each packet on every link."""
    return _get_link_mode(node) == "active"


def withstands_loss(node: Node, number: int) -> bool:
    """Return whether packet loss on a link would not disturb a node, provided that another link works.

    That is so if the node sends on all links, or if the link's pong count keeps it down after a failure.
    """
    return sends_on_all_links(node) or number in node.slow_links


def can_bypass(node: Node, peer: str, number: int) -> bool:
    """Return whether a node's traffic to a peer is independent of a link, provided that another link works.

    Either the link is down and its high pong count keeps it down, or each packet is sent on all links.
    """
    return sends_on_all_links(node) or (number in node.slow_links and not node.seen(peer, number))


def list_usable(node: Node, peer: str, links: Collection[int], unstable: Collection[int]) -> list[int]:
    """Return the links to a peer on which Corosync may send: the connected links and the unstable links.

    An unstable link counts even while it is down, because knet returns to it whenever it is up for a moment.
    It does not count if a stable link is connected, and either a high pong count keeps the unstable link
    down, or each packet is sent on all links (:func:`can_bypass`).
    """
    has_sound = any(node.seen(peer, number) and number not in unstable for number in links)
    bypassed = [number for number in unstable if has_sound and can_bypass(node, peer, number)]
    return [n for n in links if (node.seen(peer, n) or n in unstable) and n not in bypassed]


def _get_link_mode(node: Node) -> str:
    return node.conf.totem.get("link_mode", "passive")
