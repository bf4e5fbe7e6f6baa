"""The quality of the path between two addresses, by bursts of packets, link failures and writes. Pure."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Mapping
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

#: the share of lost packets from which a path is unstable. Totem resends a lost token only after 0.7 s, and
#: a write needs it to go round several times.
UNSTABLE_LOSS = 0.04
#: below this share TCP only slows down, as it does beside a backup.
SLIGHT_LOSS = 0.08
#: the round trip in ms from which a path is unstable; a write needs about three.
SLOW_MS = 500
#: the loss that a link that flaps counts for, as the substitute of a lossy one.
FLAPPING_LOSS = 0.3
#: the smallest MTU of IPv6. No working network drops packets of this size, and ssh hangs on one that does.
LOW_MTU = 1280
#: bytes that knet's encrypted packets have beyond the ``mtu`` of its statistics, with the IP and UDP headers.
KNET_OVERHEAD = 103
#: a size limit counts if random loss is less likely than this to have taken every larger packet.
CHANCE = 1e-5
#: fewer lost pings of knet prove nothing, however few were sent.
MIN_LOST_PINGS = 2


@dataclass(frozen=True)
class Quality:
    """The measured quality of a path."""

    loss: float = 0.0  #: the share of packets that are lost, as the mean of both directions
    limit: int | None = None  #: the largest size that passes, if larger packets are in use and get lost
    flaps: int = 0  #: the recent failures of a link that keeps failing
    has_outages: bool = False  #: these were more than single lost pings
    stalls: bool = False  #: writes hang on it, and it is to blame although no burst shows a fault
    slow_ms: int = 0  #: the round trip, if that is too long

    @property
    def is_unstable(self) -> bool:
        return self.is_failing or self.slow_ms > 0

    @property
    def is_failing(self) -> bool:
        """Whether it is unstable for more than delay, which alone starts no move and refuses no rescue."""
        return self.limit is not None or self.loss >= UNSTABLE_LOSS or self.flaps > 0 or self.stalls

    @property
    def is_slight(self) -> bool:
        """Whether only Corosync would suffer on it."""
        return self.loss < SLIGHT_LOSS and not (self.limit or self.has_outages or self.stalls)

    @property
    def may_be_congested(self) -> bool:
        """Whether a full queue could explain it: there, single lost pings take a link down."""
        return self.is_slight and self.loss < UNSTABLE_LOSS

    @property
    def severity(self) -> float:
        """0 for a stable path, up to 1 for one on which every write hangs."""
        if self.loss >= UNSTABLE_LOSS and not self.limit:
            return self.loss
        return 1.0 if self.limit or self.stalls else FLAPPING_LOSS if self.flaps else 0.0

    def is_worth_leaving_for(self, other: Quality) -> bool:
        """Return whether another path is clearly better.

        Half the loss is well beyond the scatter of a burst, so two equal paths never swap. A link that only
        flaps passes every write while it is up, and a lossy one stalls them all the time.
        """
        if not replace(self, flaps=0).is_failing:
            return self.is_failing and not other.is_failing
        return 2 * other.severity < self.severity

    @property
    def percent(self) -> int:
        """The loss, rounded to what a burst can tell."""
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
    """Return whether two daemons have no link or no common membership over a slow path.

    No write can be timed then. A sudden delay takes the link down for some seconds. Then knet calls it
    connected, but fails to find its MTU and sends nothing on it (seen with kronosnet 1.31 at 1.4 s).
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
    """Return whether the beacons show that a link fails for single pings, and loses few of them."""
    links = _list_link_ends(cluster, ends)
    rows = [node.flap_pings.get(peer.name, {}).get(str(number)) for node, peer, number in links]
    counts = [row for row in rows if row and row["sent"]]
    return flapping.are_single(counts) and estimate_loss(counts) < UNSTABLE_LOSS


def rate_bursts(bursts: list[Burst]) -> Quality | None:
    """Return the loss and the size limit that the bursts on one path show; None without any."""
    return Quality(estimate_loss(bursts), _find_limit(bursts)) if bursts else None


def is_held_back(node: Node, peer: str, number: int) -> bool:
    """Return whether a node has no link to a peer, and a lower pong count would connect this one.

    On a network that loses packets or is slow, a long count is never reached.
    """
    if number not in node.slow_links or any(node.links.get(peer, {}).values()):
        return False
    address = node.running.get(number, {}).get(peer, "")
    burst = node.bursts.get(address)
    is_lossy = burst is not None and 0 < burst["lost"] < burst["sent"]
    is_late = (node.round_trips.get(address) or 0) >= SLOW_MS
    return is_lossy or is_late or bool(node.is_counting(peer, number))


def blame_down_link(cluster: Cluster, ends: Mapping[str, str]) -> Culprit:
    """Return the cause if a link on a path is down. Only a pause of its own ends excuses it."""
    measured = rate_bursts(list_bursts(cluster, ends))
    is_lossy = measured.is_unstable if measured else _is_cut(cluster, ends) or None
    return find_culprit(Evidence(is_lossy, has_link_failed=True, has_paused=_has_paused(cluster, ends)))


def _is_cut(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether a path is cut. No firewall closes ssh between the addresses of the nodes' names."""
    has_names = all(cluster.node(name).published.get(name) == address for name, address in ends.items())
    if paths.check_path(cluster, ends) is False or (has_names and paths.is_unanswered(cluster, ends)):
        return True
    return any(
        pauses.has_run_within(peer, node.dead_for.get(peer.name, {}).get(number, 0))
        for node, peer, number in _list_link_ends(cluster, ends)
    )


def _list_link_ends(cluster: Cluster, ends: Mapping[str, str]) -> list[tuple[Node, Node, int]]:
    """Return ``(node, peer, link)`` for each end of the links on a path."""
    return [
        (node, peer, number)
        for node, peer in itertools.permutations(map(cluster.node, ends))
        for number, row in node.running.items()
        if ends.items() <= row.items()
    ]


def list_ping_counts(cluster: Cluster, ends: Mapping[str, str]) -> list[PingCount]:
    """Return the counts of knet's recent pings on a path, from the ends that have lost any."""
    rows = (node.lost_pings.get(peer.name, {}).get(n) for node, peer, n in _list_link_ends(cluster, ends))
    return [row for row in rows if row]


def are_pings_lost(counts: list[PingCount]) -> bool:
    """Return whether knet has lost more pings than a stable network would."""
    sent, lost = sum(row["sent"] for row in counts), sum(row["lost"] for row in counts)
    return lost >= max(MIN_LOST_PINGS, UNSTABLE_LOSS * sent)


def _blame_hanging_writes(cluster: Cluster, node: Node, peer: str, number: int) -> Culprit:
    """Return the cause if all writes hang, and a link that does not disturb by its bursts carries them.

    Totem's token passes every member, so the pause of any excuses it.
    """
    ends = {name: node.running[number].get(name, "") for name in (node.name, peer)}
    is_lossy = are_pings_lost(list_ping_counts(cluster, ends))
    is_cleared = list_bursts(cluster, ends) and not is_slow(cluster, ends)
    evidence = Evidence(
        loses_packets=is_lossy if is_lossy or is_cleared else None,
        is_resending=any(other.is_resending for other in writes.list_fellows(cluster, node)),
        has_paused=bool(pauses.list_just_paused(cluster)),
        do_all_writes_hang=True,
    )
    return find_culprit(evidence)


def is_only_suspected(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether nothing but hanging writes speaks against a path; slow disks look the same."""
    has_sign = are_pings_lost(list_ping_counts(cluster, ends)) or _has_failing_link(cluster, ends)
    is_resending = any(node.is_resending for node in cluster.answered.values())
    return not (has_sign or is_resending or is_slow(cluster, ends) or _measure_packets(cluster, ends))


@lru_cache(maxsize=4)
def list_disturbing_paths(cluster: Cluster) -> list[dict[str, str]]:
    """Return ``{node: address}`` of the unstable paths that Corosync sends on.

    One whose link is down may count; see ``traffic.list_usable``.
    If the writes of all members hang and no burst shows where, ``blame.py`` decides on each path that
    carries them. A slow path counts if no membership forms over it.
    """
    measured, stalled = [], []
    for node in cluster.answered.values() if has_losses(cluster) else ():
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
            if not chosen and cluster.node(peer).nodeid in node.members:  # its links have just gone down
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
    """Return whether an unstable path stalls writes now. One to a node outside the quorum carries none."""
    nodes = cluster.answered.values()
    members = {nodeid for node in nodes if node.quorate for nodeid in node.members}
    outsiders = {node.name for node in nodes if node.lost_quorum and node.nodeid not in members}
    return any(map(outsiders.isdisjoint, list_disturbing_paths(cluster)))


def _list_unblocked_links(cluster: Cluster, node: Node, peer: str) -> dict[int, dict[str, str]]:
    """Return ``{link: {node: address}}`` of the links to a peer that no guard blocks."""
    links = {n: {name: row.get(name, "") for name in (node.name, peer)} for n, row in node.running.items()}
    return {
        number: ends
        for number, ends in links.items()
        if not any(cluster.node(name).guard.get("blocked") == ends[name] for name in ends)
    }


def _is_measurable(cluster: Cluster, node: Node, peer: str, number: int) -> bool:
    """Return whether the bursts between a node and a peer measure the quality of their link.

    A peer that does not answer joins no UDP exchange. Its echoes count unless an exchange with the others
    has shown that the network loses only echoes, or a write has passed while the link is up.
    """
    addresses = node.running[number]
    if peer in cluster.answered:
        theirs = cluster.node(peer).running.get(number, {})
        return all(name in addresses and addresses[name] == theirs.get(name) for name in (node.name, peer))
    if node.write_hangs is False and node.seen(peer, number):
        return False
    return bool(cluster.list_live_links(node.name, peer)) and not loses_only_echoes(cluster, node, addresses)


def loses_only_echoes(cluster: Cluster, node: Node, addresses: Mapping[str, str]) -> bool:
    """Return whether a node has tried a UDP exchange on a network, which has confirmed no loss.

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
    """Return the results of both ends; only those of a UDP exchange if there was one.

    A filter may limit echoes. If it has stopped the exchange, or there was no time for one, lost echoes count
    only if they are scattered, or Corosync confirms them. A link that is counting its pongs confirms nothing.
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
    """Return whether the link on a path answers its pings wherever it is not connected yet."""
    waiting = [
        node.is_counting(peer.name, number)
        for node, peer, number in _list_link_ends(cluster, ends)
        if not node.seen(peer.name, number)
    ]
    return bool(waiting) and all(waiting)


def _has_paused(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    return any(pauses.has_just_paused(cluster.node(name)) for name in ends)


def is_loss_evident(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether both ends lose scattered echoes, and Corosync confirms the loss."""
    scattered = [row for row in list_bursts(cluster, ends) if row.get("scattered")]
    return len(scattered) == len(ends) and _has_failing_link(cluster, ends)


def is_filtered(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether both ends have tried a UDP exchange, and neither got a reply."""
    return all(ends[peer] in cluster.node(name).filtered for name, peer in itertools.permutations(ends))


def _has_failing_link(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    """Return whether a link that both ends run on a path is down, or a daemon is too busy to say."""
    one, two = map(cluster.node, ends)
    is_busy = one.quorum.get("presumed") or two.quorum.get("presumed")
    return any(
        is_busy or not (one.seen(two.name, number) and two.seen(one.name, number))
        for number, addresses in one.running.items()
        if ends.items() <= addresses.items() & two.running.get(number, {}).items()
    )


def _list_neighbouring_bursts(cluster: Cluster, ends: Mapping[str, str]) -> list[Burst]:
    """Return the bursts that stand for a link to a member that returns no echo and joins no exchange.

    A node whose paths to all others are bad has no better one to that member.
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


def estimate_loss(bursts: Iterable[Burst]) -> float:
    """Return the loss in one direction, from packets that had to get there and back."""
    rows = list(bursts)
    returned = 1 - sum(row["lost"] for row in rows) / sum(row["sent"] for row in rows)
    return 1 - math.sqrt(max(0.0, returned))


def combine(qualities: Iterable[Quality]) -> Quality:
    """Return the mean loss, and the worst of the other figures of some paths.

    A path that shows its fault only by writes or link failures says nothing about the loss.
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
    """Return the largest size that passes, if the path silently drops one that both ends would send.

    TCP and knet adapt to the smaller MTU of two nodes, and to one that a router reports. A lossy path can
    lose every packet of a size by chance, so there both ends must have found a limit, and more sizes must be
    missing than its loss explains.
    """
    limits = [row["limit"] for row in bursts if row["limit"]]
    if not limits or (len(limits) < len(bursts) and any(row["lost"] for row in bursts)):
        return None
    limit = max(limits)
    tried = min(row.get("mtu", SIZES[0]) for row in bursts if row["limit"] == limit)
    mtu = min(row.get("mtu", SIZES[0]) for row in bursts)
    missing = MTU_ROUNDS * len(limits) * (1 + sum(limit < size < tried for size in SIZES))
    if (sum(row["lost"] for row in bursts) / sum(row["sent"] for row in bursts)) ** missing > CHANCE:
        return None
    return limit if limit < min(_get_lost_size(limit), tried) <= mtu else None


def _get_lost_size(limit: int) -> int:
    return min((size for size in SIZES if size > limit), default=limit + 1)


def is_disturbing(cluster: Cluster, node: Node, ends: Mapping[str, str]) -> bool:
    """Return whether a path is measured as too bad for the packets of a node's daemon.

    knet cuts messages by the lowest MTU of its connected links, and finds a new one only after minutes.
    """
    measured = _measure_packets(cluster, ends) or Quality()
    if not measured.limit or replace(measured, limit=None).is_unstable:
        return measured.is_unstable
    if fixed := parse_integer(node.conf.totem.get(KNET_MTU)):  # it replaces the discovery
        return fixed >= _get_lost_size(measured.limit)
    if measured.limit < LOW_MTU:
        return True
    rows = [row for links in node.measured.values() for row in links.values() if row.get("connected")]
    payload = min((row["mtu"] for row in rows if row.get("mtu")), default=SIZES[0])
    return payload + KNET_OVERHEAD >= _get_lost_size(measured.limit)
