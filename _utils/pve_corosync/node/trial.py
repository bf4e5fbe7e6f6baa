"""The test writes over links that have taken over the traffic.

While such a link is down, knet sends on the next one, and the writes get through at once. A link that loses a
fifth of its packets is down most of the time. So writes count only if the link was connected throughout.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import blame, quality
from pve_corosync.cluster.node import Node
from pve_corosync.node import burst, daemon, etc_pve_client, timed_write
from pve_corosync.node.wait import CHECK_TIMEOUT
from pve_corosync.tools import corosync, pause_record

#: the seconds for all writes. Each lost token costs almost a second, and a sound link loses none.
TRIAL_S = 10.0
#: the number of the writes.
WRITES = 6
#: by this factor the writes grow if a link has failed during them: a blip is forgiven, and luck is no proof.
GROWTH = 4
PAUSE_S = 0.2

#: ``{link: peers}``
Paths = Mapping[int, Iterable[str]]


def run_trial(name: str, trial: Mapping[str, Any], paths: Paths) -> tuple[str, bool]:
    """Make the test writes; return why they failed or "", and whether the network is to blame.

    :param name: this node. :param trial: that of the step.
    """
    began = time.monotonic()
    before = query_daemon()
    with timed_write.sample_retransmits() as counts:
        error = _write_over_links(paths)
    if not error:
        return "", False
    after = query_daemon()
    peers = [peer for peer in after.links if any(before.links.get(peer, {}).values())]
    steady = [_list_steady_links(before, after, peer) for peer in peers if peer in trial["sockets"]]
    has_paused = any(pause["ago"] <= time.monotonic() - began for pause in after.pauses)
    addresses = {node: sockets[0][0] for node, sockets in trial["sockets"].items()}
    evidence = blame.Evidence(
        loses_packets=are_echoes_lost(add_bursts(after, name, addresses), name, addresses),
        has_link_failed=any(not links.issuperset(trial["links"]) for links in steady),
        is_resending=blame.is_resending(counts),
        has_paused=has_paused or not all(steady),  # a peer that pauses or dies is lost on all links
    )
    return error, blame.find_culprit(evidence) is blame.Culprit.NETWORK


def _list_steady_links(before: Node, after: Node, peer: str) -> set[int]:
    """Return the links to a peer that are connected, and have not failed between two queries."""
    earlier = before.measured.get(peer, {})
    return {
        number
        for number, row in after.measured[peer].items()
        if row["connected"] and row["down_count"] == earlier.get(number, row)["down_count"]
    }


def add_bursts(node: Node, name: str, addresses: Mapping[str, str]) -> Node:
    """Return this node with the result of a burst of echoes to each peer.

    :param name: this node's key in ``addresses``. :param addresses: ``{node: address}`` of the network.
    """
    return node.with_facts(bursts=burst.start_bursts(name, [dict(addresses)])(), lacks_exchange=True)


def are_echoes_lost(node: Node, name: str, addresses: Mapping[str, str]) -> bool | None:
    """Return whether a network loses echoes that Corosync would need; None if a filter may have stopped them.

    :param node: of :func:`add_bursts`.
    """
    cluster = Cluster({node.name: node})
    paths = [{node.name: addresses[name], peer: at} for peer, at in addresses.items() if peer != name]
    measured = [ends for ends in paths if quality.list_bursts(cluster, ends)]
    return any(quality.is_disturbing(cluster, node, ends) for ends in measured) if measured else None


def query_daemon() -> Node:
    """Return the links and pauses of the daemon on this node."""
    results = daemon.query("cmap", "stats", timeout=CHECK_TIMEOUT)
    stats = daemon.parse_output(corosync.cmap, results["stats"]) or {}
    links = daemon.parse_links(results, daemon.parse_runtime(results))
    return Node("", {"links": links, "pauses": pause_record.parse_stats(stats, time.time())})


def _write_over_links(paths: Paths) -> str:
    """Make the test writes; return why these paths have not carried them, "" if they have."""
    end = time.monotonic() + TRIAL_S
    count = WRITES
    while time.monotonic() < end:
        before = _count_failures(paths)
        if before is None:
            time.sleep(PAUSE_S)
            continue
        if error := _write_samples(count, end):
            return error
        if _count_failures(paths) == before:
            return ""
        count *= GROWTH
    return f"the link did not stay connected for the test writes to /etc/pve within {TRIAL_S:g} s"


def _count_failures(paths: Paths) -> int | None:
    """Return how often the paths have gone down so far; None unless all are connected now."""
    links = query_daemon().measured
    rows = [links.get(peer, {}).get(number, {}) for number, peers in paths.items() for peer in peers]
    if not all(row.get("connected") for row in rows):
        return None
    return sum(row["down_count"] or 0 for row in rows)


def _write_samples(count: int, end: float) -> str:
    """Write until a time on the monotonic clock; return why the writes did not get through, or ""."""
    while True:
        try:
            etc_pve_client.write_samples(count, max(1.0, end - time.monotonic()))
        except etc_pve_client.NoAnswer as exc:
            if time.monotonic() >= end:
                reason = "" if exc.late else f" ({exc})"
                return f"the test writes to /etc/pve did not get through within {TRIAL_S:g} s{reason}"
            time.sleep(PAUSE_S)  # pmxcfs may be joining its group again
        else:
            return ""
