"""The evidence against a network in a node's successive samples of its Corosync daemon. Pure.

Steps, the write guard and the beacon all judge their samples with this module.

knet's pings use the same ports as Corosync's traffic, so a firewall treats both alike. A paused daemon
answers the pings late, but loses none (libknet's ``threads_rx.c``).
"""

from __future__ import annotations

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from pve_corosync.cluster import pauses
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality, traffic
from pve_corosync.cluster.networks.blame import Evidence
from pve_corosync.cluster.node import Node, PingCount

#: seconds for which writes must hang, or a link must be down, before a network is judged.
FAILED_AFTER_S = 5.0
#: for so many seconds after a daemon's start, the beacon and the watch do not trust its lost pings and down
#: links. A new daemon has these on any network (measured: for 1 to 2 s).
FRESH_S = 15
#: only knet's pings of the last so many seconds count toward a link's packet loss.
PINGS_S = 30.0
#: a down link that still gets answers counts as failed only if it has lost at least two of knet's pings
#: within the last so many seconds. Otherwise knet is just counting pongs before it reconnects the link.
LATEST_S = 2.5
#: Corosync counts as resending if so many samples show new retransmits. A single lost packet shows in one
#: sample, and a new membership in two.
RESENDING_SAMPLES = 3


class Sample(NamedTuple):
    """The state of a Corosync daemon at one moment. If the daemon has not answered, ``node`` has no links."""

    at: float
    node: Node
    retransmits: int = 0


class LinkReading(NamedTuple):
    """One link in one sample."""

    at: float
    is_up: bool
    has_peer: bool  #: this link or another link to the same peer is connected
    sent: int
    unanswered: int
    downs: int  #: how often the link has gone down so far


def collect_evidence(samples: Sequence[Sample], addresses: Mapping[str, str], hangs: bool) -> Evidence:
    """Return the evidence that a network is at fault.

    :param samples: The samples, the oldest first. The last sample may include bursts of ICMP echoes.
    :param addresses: ``{node: address}`` of the network.
    :param hangs: Whether writes have been hanging for :data:`FAILED_AFTER_S`. If not, only a link that stays
        down counts as evidence.
    """
    node = next((row.node for row in reversed(samples) if row.node.links), samples[-1].node)
    numbers = {number for number, ends in node.running.items() if ends.items() & addresses.items()}
    links = [*itertools.product(node.links.keys() & addresses.keys(), numbers)]
    # Measure a link's downtime only since the last sample in which the daemon did not answer, because the
    # daemon may have been paused then.
    unbroken = [*itertools.takewhile(lambda sample: sample.node.links, reversed(samples))][::-1]
    is_down = any(_stays_down(trace_link(unbroken, *link), _get_token_s(node)) for link in links)
    evidence = Evidence(has_link_failed=is_down, has_paused=pauses.has_just_paused(node))
    if not hangs:
        return evidence
    counts = count_lost_pings(samples)
    rows = [counts[peer][number] for peer, number in links if number in counts.get(peer, ())]
    is_lossy = quality.are_pings_lost(rows) or _are_echoes_lost(samples[-1].node, addresses)
    connected = {number for row in node.links.values() for number in row if row[number]}
    has_traffic = not numbers.isdisjoint(traffic.choose_links(node, [*numbers | connected]))
    return replace(evidence, loses_packets=is_lossy, is_resending=has_traffic and is_resending(samples))


def count_lost_pings(samples: Sequence[Sample]) -> dict[str, dict[int, PingCount]]:
    """Return ``{peer: {link: sent and lost pings}}`` of the recent samples; empty if no ping was lost.

    A loss that all links to a peer have in common is subtracted. It shows that the peer was away, and not
    that a network is bad.
    """
    recent = [sample for sample in samples if sample.node.links and sample.at >= samples[-1].at - PINGS_S]
    counts: dict[str, dict[int, PingCount]] = {}
    for peer, links in recent[-1].node.links.items() if recent else ():
        counts[peer] = {number: count_pings(trace_link(recent, peer, number)) for number in links}
        shared = min(row["lost"] for row in counts[peer].values()) if len(links) > 1 else 0
        for row in counts[peer].values():
            row["lost"] -= shared
    return counts if any(row["lost"] for rows in counts.values() for row in rows.values()) else {}


def is_resending(samples: Sequence[Sample], seconds: float = FAILED_AFTER_S) -> bool:
    """Return whether Corosync has kept retransmitting messages within the last ``seconds``.

    Retransmits shortly after a peer has left or returned do not count, because they occur on any network.
    """
    known = [sample for sample in samples if sample.node.links]
    since = samples[-1].at - seconds if samples else 0
    for old, new in itertools.pairwise(known):
        if list_peers(old.node) != list_peers(new.node):
            since = max(since, new.at + pauses.RECOVERY_TOKENS * _get_token_s(new.node))
    counts = (sample.retransmits for sample in known if sample.at >= since)
    return sum(old < new for old, new in itertools.pairwise(counts)) >= RESENDING_SAMPLES


def list_peers(node: Node) -> set[str]:
    """Return the peers to which a node has at least one connected link."""
    return {peer for peer, links in node.links.items() if any(links.values())}


def _get_token_s(node: Node) -> float:
    return (node.runtime.get("token") or 0) / 1000


def trace_link(samples: Sequence[Sample], peer: str, number: int) -> list[LinkReading]:
    """Return the readings of a link, since it was added or its counters were reset."""
    readings: list[LinkReading] = []
    for at, node, _retransmits in samples:
        row = node.measured.get(peer, {}).get(number, {})
        sent, answered = row.get("pings") or 0, row.get("pongs") or 0
        if not row or (readings and sent < readings[-1].sent):
            readings = []
        if row:
            has_peer = any(node.links[peer].values())
            downs = row.get("down_count") or 0
            readings.append(LinkReading(at, row["connected"], has_peer, sent, sent - answered, downs))
    return readings


def count_pings(readings: Sequence[LinkReading]) -> PingCount:
    """Return a link's sent and lost pings.

    The longest series of unanswered pings does not count as lost. It may be due to a single flap, a restart
    or a pause.
    """
    silences = [0]
    for (old, new), lost in zip(itertools.pairwise(readings), list_losses(readings)):
        has_ended = silences[-1] and new.sent - old.sent > lost
        silences[-1] += lost
        if has_ended:
            silences.append(0)
    return {"sent": readings[-1].sent - readings[0].sent, "lost": sum(silences) - max(silences)}


def list_losses(readings: Sequence[LinkReading]) -> list[int]:
    """Return the number of pings lost from each reading to the next. A ping answered late is not lost."""
    totals = [*itertools.accumulate((row.unanswered for row in reversed(readings)), min)][::-1]
    return [after - before for before, after in itertools.pairwise(totals)]


def _stays_down(readings: Sequence[LinkReading], token_s: float) -> bool:
    """Return whether a link stays down and loses its pings, while another link connects the same peer.

    :param token_s: Corosync's token timeout in seconds. The link must have been down for at least that long,
        and for at least :data:`FAILED_AFTER_S`.
    """
    down = [*itertools.takewhile(lambda row: row.has_peer and not row.is_up, reversed(readings))][::-1]
    if not down:
        return False
    # Wait at least a token timeout, because the links to a peer that dies go down one by one. Wait another if
    # the link was not up before, because a new link, or a link to a returning peer, needs time to connect.
    was_up = len(down) < len(readings) and readings[-len(down) - 1].is_up
    limit_s = max(FAILED_AFTER_S, token_s)
    now = down[-1].at
    if now - down[0].at < limit_s + (0 if was_up else token_s):
        return False
    answers = {row.sent - row.unanswered for row in down if row.at >= now - limit_s}
    unanswered = [row.unanswered for row in down if row.at >= now - LATEST_S]
    got_no_answer = len(answers) == 1
    return got_no_answer or unanswered[-1] - min(unanswered) > 1


def _are_echoes_lost(node: Node, addresses: Mapping[str, str]) -> bool | None:
    """Return whether a node's ICMP echoes show that a network is too lossy for Corosync.

    The result is None if a firewall may have dropped the echoes. It is also None if the loss is slight,
    because one burst cannot tell 3 % from 5 %.
    """
    cluster = Cluster({node.name: node.with_facts(lacks_exchange=True)})
    own = {node.name: addresses.get(node.name, "")}
    paths = [own | {peer: address} for peer, address in addresses.items() if peer != node.name]
    rated = [(ends, quality.rate_bursts(quality.list_bursts(cluster, ends))) for ends in paths]
    bad = [row for ends, row in rated if row and quality.is_disturbing(cluster, node, ends)]
    if any(not row.is_slight for row in bad):
        return True
    is_measured = any(row for _ends, row in rated)
    # A path in ``bad`` looks unstable, but its loss is too slight for one burst to prove that.
    return False if is_measured and not bad else None
