"""The quality of the path between two addresses, from test packets, link failures and test writes. Pure.

A *burst* is a series of test packets from one node to one address. It consists of ICMP echoes, or of the UDP
packets of an *exchange*, in which both nodes send. The argument ``ends`` is always ``{node: address}`` of the
path's two nodes.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache

from pve_corosync.cluster import pauses, writes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import flapping, paths, traffic
from pve_corosync.cluster.networks.blame import Culprit, Evidence, find_culprit
from pve_corosync.cluster.node import Burst, Node, PingCount
from pve_corosync.pillar.keys import KNET_MTU
from pve_corosync.texts import parse_integer
from pve_corosync.tools.packets import MTU_ROUNDS, SIZES

#: the share of lost packets from which a path is unstable. Corosync resends a lost token only after 0.7 s,
#: and a write needs the token to go round several times.
UNSTABLE_LOSS = 0.04
#: below this share of lost packets, a loss counts as slight: Corosync may suffer, but TCP only slows down, as
#: it does while a backup runs.
SLIGHT_LOSS = 0.08
#: the round trip in ms from which a path is unstable. A write needs about three round trips.
SLOW_MS = 500
#: the share of lost packets that a flapping link is rated as, when it is compared with a lossy link.
FLAPPING_LOSS = 0.3
#: the smallest MTU of IPv6. No working network drops packets of this size, and ssh hangs on one that does.
LOW_MTU = 1280
#: bytes that knet's encrypted packets have beyond the ``mtu`` of its statistics, with the IP and UDP headers.
KNET_OVERHEAD = 103
#: a limit on the packet size counts only if the probability that random loss took all larger packets is below
#: this value.
CHANCE = 1e-5
#: the fewest lost knet pings that count as packet loss, however few pings were sent.
MIN_LOST_PINGS = 2


@dataclass(frozen=True)
class Quality:
    """The measured quality of a path."""

    loss: float = 0.0  #: the share of packets that are lost, as the mean of both directions
    #: the largest packet size that passes, if the nodes send larger packets and these get lost; else None
    limit: int | None = None
    flaps: int = 0  #: the number of recent failures, if the link keeps failing
    has_outages: bool = False  #: the link's failures were real outages, and not single lost pings
    stalls: bool = False  #: writes hang and the path is blamed, although its test packets show no fault
    slow_ms: int = 0  #: the round trip if it reaches :data:`SLOW_MS`; otherwise 0

    @property
    def is_unstable(self) -> bool:
        return self.is_failing or self.slow_ms > 0

    @property
    def is_failing(self) -> bool:
        """Whether the path is unstable for a reason other than a long round trip.

        A long round trip alone causes no failover, and does not keep a failover in an outage off the path.
        """
        return self.limit is not None or self.loss >= UNSTABLE_LOSS or self.flaps > 0 or self.stalls

    @property
    def is_slight(self) -> bool:
        """Whether the path's faults are so small that only Corosync would suffer. Round trips are ignored."""
        return self.loss < SLIGHT_LOSS and not (self.limit or self.has_outages or self.stalls)

    @property
    def may_be_congested(self) -> bool:
        """Whether the path's faults are small enough for congestion to explain them.

        That is so if it loses less than :data:`UNSTABLE_LOSS`, and has no size limit, real outage or hanging
        write. Its link may flap, because single lost pings take a link down.
        """
        return self.is_slight and self.loss < UNSTABLE_LOSS

    @property
    def severity(self) -> float:
        """How bad the path is: from 0 if it is stable or only slow, to 1 if writes or large packets fail."""
        if self.loss >= UNSTABLE_LOSS and not self.limit:
            return self.loss
        if self.limit or self.stalls:
            return 1.0
        return FLAPPING_LOSS if self.flaps else 0.0

    def is_worth_leaving_for(self, other: Quality) -> bool:
        """Return whether another path is clearly better than this path.

        The other path's :attr:`severity`, which is usually its packet loss, must be less than half of this
        path's. That margin is well beyond the scatter of a measurement, so the cluster never switches between
        two equal paths.

        A path whose only fault is a flapping link is left only for a path that is not failing at all. A
        flapping link passes every write while it is up, whereas a lossy link stalls writes all the time.
        """
        if not replace(self, flaps=0).is_failing:
            return self.is_failing and not other.is_failing
        return 2 * other.severity < self.severity

    @property
    def percent(self) -> int:
        """The loss in percent. From 10 % on it is rounded to a multiple of 5, as a burst is imprecise."""
        return round(self.loss * 100) if self.loss < 0.1 else 5 * round(self.loss * 20)


def measure_path(cluster: Cluster, ends: Mapping[str, str]) -> Quality | None:
    """Return the quality of a path; None if it is not known.

    :param ends: ``{node: address}`` of the two nodes.
    """
    measured = _measure_packets(cluster, ends)
    hangs = any(cluster.node(name).write_hangs for name in ends) or _is_split_by_delay(cluster, ends)
    if hangs and not (measured and measured.is_unstable) and ends in list_disturbing_paths(cluster):
        measured = Quality(stalls=True)
    if is_slow(cluster, ends):
        return replace(measured or Quality(), slow_ms=round(paths.measure_round_trip(cluster, ends)))
    return measured


def is_slow(cluster: Cluster, addresses: Mapping[str, str]) -> bool:
    return paths.measure_round_trip(cluster, addresses) >= SLOW_MS


def _is_split_by_delay(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether a path is slow, and its two daemons have no link or no common membership.

    No test write is possible then. A sudden delay takes the link down for some seconds. After that, knet
    reports the link as connected, but fails to find its MTU and sends nothing on it (seen with kronosnet 1.31
    at a delay of 1.4 s).
    """
    nodes = [*map(cluster.node, ends)]
    are_apart = any(
        peer.nodeid not in node.members or _has_no_link(node, peer.name)
        for node, peer in itertools.permutations(nodes)
    )
    is_known = all(node.runs and node.members for node in nodes)
    return are_apart and is_known and is_slow(cluster, ends) and not _has_paused(cluster, ends)


def _has_no_link(node: Node, peer: str) -> bool:
    return peer in node.links and not any(node.links[peer].values())


def _measure_packets(cluster: Cluster, ends: Mapping[str, str]) -> Quality | None:
    measured = rate_bursts(list_bursts(cluster, ends) or _list_neighbouring_bursts(cluster, ends))
    flaps, has_outages = flapping.count_flaps(cluster, ends)
    if measured:
        return Quality(measured.loss, measured.limit, flaps, has_outages)
    return Quality(flaps=flaps, has_outages=not _are_few_pings_lost(cluster, ends)) if flaps else None


def _are_few_pings_lost(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether the beacons show that a link's loss is low, and single lost pings cause its failures."""
    links = list_link_ends(cluster, ends)
    rows = [node.flap_pings.get(peer.name, {}).get(str(number)) for node, peer, number in links]
    counts = [row for row in rows if row and row["sent"]]
    return flapping.are_single(counts) and estimate_loss(counts) < UNSTABLE_LOSS


def rate_bursts(bursts: list[Burst]) -> Quality | None:
    """Return the packet loss and the packet size limit that a path's bursts show; None without bursts."""
    return Quality(estimate_loss(bursts), _find_limit(bursts)) if bursts else None


def is_held_back(node: Node, peer: str, number: int) -> bool:
    """Return whether a node has no connected link to a peer, and a lower pong count would connect this link.

    knet connects a link only after ``knet_pong_count`` answered pings. On a network that loses packets or is
    slow, a high count is never reached.
    """
    if number not in node.slow_links or any(node.links.get(peer, {}).values()):
        return False
    address = node.running.get(number, {}).get(peer, "")
    burst = node.bursts.get(address)
    is_lossy = burst is not None and 0 < burst["lost"] < burst["sent"]
    is_late = (node.round_trips.get(address) or 0) >= SLOW_MS
    return is_lossy or is_late or bool(node.is_counting(peer, number))


def blame_down_link(cluster: Cluster, ends: Mapping[str, str]) -> Culprit:
    """Return why a link between two nodes is down.

    The network is blamed, unless Corosync has just paused on one of the two nodes, and nothing else shows
    that the path loses packets or is down.

    :param ends: ``{node: address}`` of the two nodes.
    """
    measured = rate_bursts(list_bursts(cluster, ends))
    loses_packets = measured.is_unstable if measured else (_is_cut(cluster, ends) or None)
    has_paused = _has_paused(cluster, ends)
    return find_culprit(Evidence(loses_packets, has_link_failed=True, has_paused=has_paused))


def _is_cut(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether a path is known to be down, by evidence that a paused Corosync daemon cannot cause.

    An unanswered SSH port is proof only between the addresses of the node names, because no firewall closes
    SSH there. A link that has stayed down after the peer's pause has ended is proof too.
    """
    has_names = all(cluster.node(name).published.get(name) == address for name, address in ends.items())
    if paths.check_path(cluster, ends) is False or (has_names and paths.is_unanswered(cluster, ends)):
        return True
    return any(
        pauses.has_run_within(peer, node.dead_for.get(peer.name, {}).get(number, 0))
        for node, peer, number in list_link_ends(cluster, ends)
    )


def list_link_ends(cluster: Cluster, ends: Mapping[str, str]) -> list[tuple[Node, Node, int]]:
    """Return ``(node, peer, link number)`` for each link on a path, once from each of its two nodes."""
    return [
        (node, peer, number)
        for node, peer in itertools.permutations(map(cluster.node, ends))
        for number, row in node.running.items()
        if ends.items() <= row.items()
    ]


def list_ping_counts(cluster: Cluster, ends: Mapping[str, str]) -> list[PingCount]:
    """Return the counts of knet's recent pings on a path, from each of its nodes that has lost pings."""
    rows = (node.lost_pings.get(peer.name, {}).get(n) for node, peer, n in list_link_ends(cluster, ends))
    return [row for row in rows if row]


def are_pings_lost(counts: list[PingCount]) -> bool:
    """Return whether knet has lost more pings than a stable network would."""
    sent, lost = sum(row["sent"] for row in counts), sum(row["lost"] for row in counts)
    return lost >= max(MIN_LOST_PINGS, UNSTABLE_LOSS * sent)


def _blame_hanging_writes(cluster: Cluster, node: Node, peer: str, number: int) -> Culprit:
    """Return why the writes of all members hang, given a link in use whose test packets show no fault.

    Corosync's token passes every member, so a pause on any node can explain the hanging writes.
    """
    ends = {name: node.running[number].get(name, "") for name in (node.name, peer)}
    is_lossy = are_pings_lost(list_ping_counts(cluster, ends))
    has_passed_tests = list_bursts(cluster, ends) and not is_slow(cluster, ends)
    evidence = Evidence(
        loses_packets=is_lossy if is_lossy or has_passed_tests else None,
        is_resending=any(other.is_resending for other in writes.list_fellows(cluster, node)),
        has_paused=bool(pauses.list_just_paused(cluster)),
        do_all_writes_hang=True,
    )
    return find_culprit(evidence)


def is_only_suspected(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether hanging writes are the only sign of a fault on a path. Slow disks cause them too."""
    has_sign = are_pings_lost(list_ping_counts(cluster, ends)) or _has_failing_link(cluster, ends)
    is_resending = any(node.is_resending for node in cluster.answered.values())
    return not (has_sign or is_resending or is_slow(cluster, ends) or _measure_packets(cluster, ends))


@lru_cache(maxsize=4)
def list_disturbing_paths(cluster: Cluster) -> list[dict[str, str]]:
    """Return ``{node: address}`` of each unstable path that Corosync sends on.

    A path may count although its link is down at the moment, because knet returns to an unstable link
    whenever it is up for a moment (``traffic.list_usable``).

    If the test packets show no such path, two other kinds of paths count. The first is a slow path over which
    no membership forms. The second is a path in use while the writes of all members hang, if knet loses pings
    there. Unless Corosync has paused, it is also enough that Corosync keeps retransmitting, or that the path
    has passed no test (``blame.find_culprit``).
    """
    if not has_losses(cluster):
        return []
    measured, stalled = [], []
    for node in cluster.answered.values():
        is_stalled = writes.is_membership_stalled(cluster, node)
        for peer, links in node.links.items():
            ends = _list_unblocked_links(cluster, node, peer)
            unstable = [
                n
                for n in ends
                if _is_measurable(cluster, node, peer, n) and is_disturbing(cluster, node, ends[n])
            ]
            chosen = traffic.choose_links(node, traffic.list_usable(node, peer, ends, unstable))
            measured += [ends[number] for number in chosen if number in unstable]
            # If no link is usable but the peer is still a member, its links have only just gone down. A
            # sudden delay can cause that, so check each link for one. Skip the links that need many answered
            # pings to reconnect (a high ``knet_pong_count``), because they stay down for a long time.
            if not chosen and cluster.node(peer).nodeid in node.members:
                chosen = [number for number in ends if number not in node.slow_links]
            stalled += [ends[number] for number in chosen if _is_split_by_delay(cluster, ends[number])]
            pinged = [n for n in ends if node.pings.get(ends[n][peer]) and n not in node.slow_links]
            alive = [n for n in ends if links.get(n) or n in pinged] if is_stalled else []
            stalled += [
                ends[number]
                for number in traffic.choose_links(node, alive)
                if _blame_hanging_writes(cluster, node, peer, number) is Culprit.NETWORK
            ]
    return measured or stalled


def is_quorum_disturbed(cluster: Cluster) -> bool:
    """Return whether an unstable path stalls writes now.

    A path to a node outside the quorate membership does not count, because no write depends on that path.
    """
    nodes = cluster.answered.values()
    members = {nodeid for node in nodes if node.quorate for nodeid in node.members}
    outsiders = {node.name for node in nodes if node.lost_quorum and node.nodeid not in members}
    return any(map(outsiders.isdisjoint, list_disturbing_paths(cluster)))


def _list_unblocked_links(cluster: Cluster, node: Node, peer: str) -> dict[int, dict[str, str]]:
    """Return ``{link: {node: address}}`` of the links to a peer that no write guard blocks."""
    links = {n: {name: row.get(name, "") for name in (node.name, peer)} for n, row in node.running.items()}
    return {
        number: ends
        for number, ends in links.items()
        if not any(cluster.node(name).guard.get("blocked") == ends[name] for name in ends)
    }


def _is_measurable(cluster: Cluster, node: Node, peer: str, number: int) -> bool:
    """Return whether the test packets between a node and a peer show the quality of the link ``number``.

    If the peer has reported its facts, both nodes must run the link with the same addresses.

    Otherwise the peer joins no UDP exchange, so only ICMP echoes measure the link. They count if some link to
    the peer works, with two exceptions: a UDP exchange with other nodes has shown that the network loses only
    echoes, or a write has succeeded while the link is up.
    """
    addresses = node.running[number]
    if peer in cluster.answered:
        theirs = cluster.node(peer).running.get(number, {})
        return all(name in addresses and addresses[name] == theirs.get(name) for name in (node.name, peer))
    if node.write_hangs is False and node.seen(peer, number):
        return False
    return bool(cluster.list_live_links(node.name, peer)) and not loses_only_echoes(cluster, node, addresses)


def loses_only_echoes(cluster: Cluster, node: Node, addresses: Mapping[str, str]) -> bool:
    """Return whether a node has tried a UDP exchange on a network, and that has shown no unstable path.

    Lost ICMP echoes on that network then do not count by themselves, even if the exchange was filtered.

    :param addresses: ``{node: address}`` of the network.
    """
    exchanged = [
        _measure_packets(cluster, {node.name: addresses.get(node.name, ""), name: address})
        for name, address in addresses.items()
        if node.has_exchanged(address)
    ]
    return bool(exchanged) and not any(row and row.is_unstable for row in exchanged)


def has_losses(cluster: Cluster) -> bool:
    """Return whether any burst or link has lost a packet or is slow, any link flaps, or any write hangs."""
    nodes = cluster.answered.values()
    if any((ms or 0) >= SLOW_MS for node in nodes for ms in node.round_trips.values()):
        return True
    return has_lost_test_packets(cluster) or any(n.flaps or n.lost_pings or n.write_hangs for n in nodes)


def has_lost_test_packets(cluster: Cluster) -> bool:
    return any(row["lost"] or row["limit"] for n in cluster.answered.values() for row in n.bursts.values())


def list_bursts(cluster: Cluster, ends: Mapping[str, str]) -> list[Burst]:
    """Return the bursts that the two nodes of a path have sent to each other; only UDP bursts if any exist.

    A firewall may limit the rate of ICMP echoes, so lost echoes are normally checked with a UDP exchange. If
    the exchange was filtered, or there was no time for it, bursts with lost echoes are returned in only two
    cases: the losses are scattered in a way that no rate limit explains, or Corosync's link on the path is
    down. Otherwise the list is empty. A link confirms no loss if it is down because a Corosync daemon has
    just paused, or while knet counts its pongs.
    """
    rows = [cluster.node(name).bursts.get(ends[peer]) for name, peer in itertools.permutations(ends)]
    bursts = [row for row in rows if row and row["sent"]]
    if exchanged := [row for row in bursts if row.get("udp")]:
        return exchanged
    is_doubtful = any(row["lost"] for row in bursts) and not any(row.get("scattered") for row in bursts)
    is_final = is_filtered(cluster, ends) or any(cluster.node(name).lacks_exchange for name in ends)
    if not (is_doubtful and is_final):
        return bursts
    is_excused = _has_paused(cluster, ends) or _is_returning(cluster, ends)
    return bursts if _has_failing_link(cluster, ends) and not is_excused else []


def _is_returning(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether a link on the path is about to reconnect: it is down, but its pings are answered."""
    waiting = [
        node.is_counting(peer.name, number)
        for node, peer, number in list_link_ends(cluster, ends)
        if not node.seen(peer.name, number)
    ]
    return bool(waiting) and all(waiting)


def _has_paused(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    return any(pauses.has_just_paused(cluster.node(name)) for name in ends)


def is_loss_evident(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether both nodes of a path lose ICMP echoes at random, and Corosync's link there fails too."""
    scattered = [row for row in list_bursts(cluster, ends) if row.get("scattered")]
    return len(scattered) == len(ends) and _has_failing_link(cluster, ends)


def is_filtered(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether both nodes of a path have tried a UDP exchange, and neither got a reply."""
    return all(ends[peer] in cluster.node(name).filtered for name, peer in itertools.permutations(ends))


def _has_failing_link(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether a link that both nodes run on a path is down, or a daemon is too busy to report it."""
    one, two = map(cluster.node, ends)
    is_busy = one.quorum.get("presumed") or two.quorum.get("presumed")
    return any(
        is_busy or not (one.seen(two.name, number) and two.seen(one.name, number))
        for number, addresses in one.running.items()
        if ends.items() <= addresses.items() & two.running.get(number, {}).items()
    )


def _list_neighbouring_bursts(cluster: Cluster, ends: Mapping[str, str]) -> list[Burst]:
    """Return substitute bursts for a path to a member that is skipped or does not answer.

    Such a member may return no echo, and joins no UDP exchange. If the other node's UDP bursts on the same
    link are bad toward all its remaining peers, these bursts are returned. Its path to the member is assumed
    to be no better.
    """
    for name, peer in itertools.permutations(ends):
        node = cluster.node(name)
        if peer in cluster.nodes or node.nodelist.get(peer, {}).get("nodeid") not in node.members:
            continue
        link = next((row for row in node.running.values() if ends.items() <= row.items()), {})
        rows = [node.bursts[at] for at in link.values() if at in node.bursts and node.bursts[at].get("udp")]
        if all(Quality(estimate_loss([row]), _find_limit([row])).is_unstable for row in rows):
            return rows
    return []


def estimate_loss(bursts: Collection[Burst]) -> float:
    """Return the share of packets that are lost in one direction, estimated from the lost round trips."""
    returned = 1 - sum(row["lost"] for row in bursts) / sum(row["sent"] for row in bursts)
    return 1 - math.sqrt(max(0.0, returned))


def combine(qualities: Iterable[Quality]) -> Quality:
    """Return one quality for several paths: their mean loss, and the worst value of each other field.

    A path that lost no test packet, but has hanging writes, link failures or a long round trip, is left out
    of the mean. Its fault is of another kind, and its loss of 0 would dilute that of the lossy paths.
    """
    rows = list(qualities)
    limit = min((row.limit for row in rows if row.limit), default=None)
    flaps = max((row.flaps for row in rows), default=0)
    losses = [row.loss for row in rows if row.loss or not (row.stalls or row.flaps or row.slow_ms)]
    loss = sum(losses) / (len(losses) or 1)
    has_outages = any(row.has_outages for row in rows)
    slow_ms = max((row.slow_ms for row in rows), default=0)
    return Quality(loss, limit, flaps, has_outages, any(row.stalls for row in rows), slow_ms)


def _find_limit(bursts: list[Burst]) -> int | None:
    """Return the largest packet size that passes, if the path silently drops a size that both nodes send.

    Packets above the smaller MTU of the two nodes, or above an MTU that a router reports, do not count,
    because TCP and knet adapt to these.

    A lossy path can lose every packet of one size by chance. On such a path, both nodes must have found a
    limit, and more large packets must be missing than the loss explains.
    """
    limits = [row["limit"] for row in bursts if row["limit"]]
    if not limits or (len(limits) < len(bursts) and any(row["lost"] for row in bursts)):
        return None
    limit = max(limits)
    tried = min(row.get("mtu", SIZES[0]) for row in bursts if row["limit"] == limit)
    mtu = min(row.get("mtu", SIZES[0]) for row in bursts)
    lost_sizes = 1 + sum(limit < size < tried for size in SIZES)
    lost_large_packets = MTU_ROUNDS * len(limits) * lost_sizes
    lost_share = sum(row["lost"] for row in bursts) / sum(row["sent"] for row in bursts)
    # Report no limit on the packet size if the path's random loss alone may have dropped all the large
    # packets.
    if lost_share**lost_large_packets > CHANCE:
        return None
    smallest_lost_size = min(_get_lost_size(limit), tried)
    return limit if limit < smallest_lost_size <= mtu else None


def _get_lost_size(limit: int) -> int:
    return min((size for size in SIZES if size > limit), default=limit + 1)


def is_disturbing(cluster: Cluster, node: Node, ends: Mapping[str, str]) -> bool:
    """Return whether the measurements show that a path is too bad for a node's Corosync traffic.

    A limit on the packet size matters only if Corosync's packets exceed it. knet fragments messages to the
    lowest MTU of its connected links, and takes minutes to discover a new MTU.
    """
    measured = _measure_packets(cluster, ends) or Quality()
    if not measured.limit or replace(measured, limit=None).is_unstable:
        return measured.is_unstable
    # If corosync.conf sets ``knet_mtu``, knet uses that packet size instead of discovering the MTU.
    if fixed := parse_integer(node.conf.totem.get(KNET_MTU)):
        return fixed >= _get_lost_size(measured.limit)
    if measured.limit < LOW_MTU:
        return True
    rows = [row for links in node.measured.values() for row in links.values() if row.get("connected")]
    payload = min((row["mtu"] for row in rows if row.get("mtu")), default=SIZES[0])
    return payload + KNET_OVERHEAD >= _get_lost_size(measured.limit)
