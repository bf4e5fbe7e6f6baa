"""Links that keep going down and up. A burst of test packets misses them, as they are mostly up. Pure.

A node counts the failures with its beacon if the watch is installed, and otherwise from Corosync's log.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping
from typing import Any

from pve_corosync.cluster import pauses
from pve_corosync.cluster.cluster import Cluster, in_order
from pve_corosync.cluster.node import Node

#: a link flaps from this many failures within ``link_log.WINDOW_S``, if the last was within RECENT_S.
MIN_FAILURES = 3
#: seconds after its last failure for which a link can still count as flapping.
RECENT_S = 45
#: the lost pings per failure, on average, that a flapping link needs for its failures to count as real
#: outages, which would disturb other traffic too. Even a single lost ping can take a link down.
OUTAGE_PINGS = 2
#: the share of its pings that a flapping link must lose, besides OUTAGE_PINGS per failure, for its failures
#: to count as real outages. Pings count from the first loss within ``link_log.WINDOW_S``.
OUTAGE_SHARE = 0.2


def is_flapping(failures: list[float], now: float) -> bool:
    """Return whether a link flaps, from the times of its failures."""
    return len(failures) >= MIN_FAILURES and now - max(failures) <= RECENT_S


def are_single(counts: Collection[Mapping[str, int]]) -> bool:
    """Return whether single lost pings, and not real outages, explain the failures of some links.

    :param counts: The beacons' counts of ``lost`` pings and ``failures`` for each link. Without any, the
        result is False.
    """
    return bool(counts) and all(row["lost"] < OUTAGE_PINGS * row["failures"] for row in counts)


def count_flaps(cluster: Cluster, ends: Mapping[str, str]) -> tuple[int, bool]:
    """Return how often a flapping link on a path has failed, and whether these failures were real outages.

    The count covers the last ``link_log.WINDOW_S``. Real outages lose several pings each, whereas even a
    single lost ping can take a link down.

    If two nodes have several links and all of them flap, the count is 0. The cause is then a node, and not a
    network.

    :param ends: ``{node: address}`` of the two nodes.
    """
    most, are_outages = 0, False
    for name, peer in itertools.permutations(ends):
        node = cluster.node(name)
        if peer not in node.flaps:
            continue
        if _flaps_on_all_links(node, peer):
            return 0, False
        for number, count in _confirm_flaps(cluster, node, peer).items():
            if node.running.get(number, {}).get(peer) == ends[peer]:
                most = max(most, count)
                if pings := node.flap_pings.get(peer, {}).get(str(number)):
                    are_outages |= pings["lost"] >= max(OUTAGE_PINGS * count, OUTAGE_SHARE * pings["sent"])
    return most, are_outages


def list_flapping_pairs(cluster: Cluster) -> list[tuple[str, str]]:
    """Return the pairs of members between which all of several links keep failing."""
    pairs = {
        in_order(node.name, peer)
        for node in cluster.members.values()
        for peer in node.flaps
        if peer in cluster.members and _flaps_on_all_links(node, peer) and _confirm_flaps(cluster, node, peer)
    }
    return sorted(pairs)


def _flaps_on_all_links(node: Node, peer: str) -> bool:
    flaps = node.flaps.get(peer, {})
    return len(flaps) > 1 and flaps.keys() >= node.running.keys()


def _confirm_flaps(cluster: Cluster, node: Node, peer: str) -> dict[int, int]:
    """Return ``{link: failures}`` of the links to a peer that flap while Corosync runs at both ends.

    Three kinds of failures do not count. If the peer has not counted the failures too, its Corosync was
    restarted. Each recorded pause of either node explains one failure. And a link is left out if either end
    has lost too few pings, because a pause that is too short to be recorded also takes a link down, but loses
    no ping.
    """
    theirs = cluster.node(peer).measured.get(node.name, {})
    explained = pauses.count_pauses([node, cluster.node(peer)])
    return {
        number: count
        for number, count in node.flaps.get(peer, {}).items()
        if (theirs.get(number, {}).get("down_count") or 0) >= MIN_FAILURES
        and count - explained >= MIN_FAILURES
        and all(_may_have_lost(row.get(number, {})) for row in (node.measured.get(peer, {}), theirs))
    }


def _may_have_lost(link: Mapping[str, Any]) -> bool:
    """Return whether knet has lost enough pings on a link to explain flapping; True if that is not known."""
    return link.get("pongs") is None or (link.get("pings") or 0) - link["pongs"] >= MIN_FAILURES
