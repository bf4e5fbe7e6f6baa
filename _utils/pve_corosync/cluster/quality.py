"""What bursts of packets show of the path between two addresses: its loss and its size limit. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from pve_corosync.cluster import traffic
from pve_corosync.cluster.cluster import Cluster, in_order
from pve_corosync.cluster.node import Burst, Node
from pve_corosync.tools.link_log import MIN_FAILURES
from pve_corosync.tools.packets import SIZES

#: the share of lost packets from which a path is unstable. Totem resends a lost token only after 0.7 s, and
#: a write needs it to go round several times.
UNSTABLE_LOSS = 0.04
#: the loss that is as bad as a link that flaps.
FLAPPING_LOSS = 0.3
#: the smallest MTU of IPv6. No working network drops packets of this size, and ssh hangs on one that does.
LOW_MTU = 1280
#: bytes that knet's packets have at least beyond the ``mtu`` of its statistics, with the IP and UDP headers.
KNET_OVERHEAD = 46


@dataclass(frozen=True)
class Quality:
    """The measured quality of a path."""

    loss: float = 0.0  #: the share of packets that are lost, as the mean of both directions
    limit: int | None = None  #: the largest size that passes, if larger packets are in use and get lost
    flaps: int = 0  #: the recent failures of a link that keeps failing

    @property
    def is_unstable(self) -> bool:
        return self.limit is not None or self.loss >= UNSTABLE_LOSS or self.flaps > 0

    @property
    def severity(self) -> float:
        """0 for a stable path, up to 1 for one on which every write hangs."""
        if self.loss >= UNSTABLE_LOSS and not self.limit:
            return self.loss
        return 1.0 if self.limit else FLAPPING_LOSS if self.flaps else 0.0

    @property
    def percent(self) -> int:
        """The loss, rounded to what a burst can tell."""
        return round(self.loss * 100) if self.loss < 0.1 else 5 * round(self.loss * 20)


def measure_path(cluster: Cluster, ends: Mapping[str, str]) -> Quality | None:
    """Return the quality of a path; None if no burst was answered on it.

    :param ends: ``{node: address}`` of the two nodes.
    """
    bursts = list_bursts(cluster, ends)
    flaps = _count_flaps(cluster, ends)
    if not bursts:
        return Quality(flaps=flaps) if flaps else None
    limit = min((row["limit"] for row in bursts if row["limit"]), default=None)
    if limit and limit >= LOW_MTU and not _is_exceeded_by_link(cluster, ends, limit):
        limit = None  # a tunnel or a smaller MTU, to which knet and TCP adapt
    return Quality(estimate_loss(bursts), limit, flaps)


def list_disturbing_paths(cluster: Cluster) -> list[dict[str, str]]:
    """Return ``{node: address}`` of the unstable paths that Corosync sends on.

    One whose link is down counts, because knet returns to the preferred link whenever it is up for a moment.
    One that a guard blocks does not.
    """
    paths = []
    for node in cluster.answered.values() if has_losses(cluster) else ():
        for peer in node.links:
            unstable = {}
            for number, addresses in node.running.items():
                ends = {name: addresses.get(name, "") for name in (node.name, peer)}
                if any(cluster.node(name).guard.get("blocked") == ends[name] for name in ends):
                    continue
                if _is_measurable(cluster, node, peer, number) and _is_unstable(cluster, ends):
                    unstable[number] = ends
            connected = [number for number, is_up in node.links[peer].items() if is_up]
            chosen = traffic.choose_links(node, [*connected, *unstable])
            paths += [unstable[number] for number in chosen if number in unstable]
    return paths


def _is_unstable(cluster: Cluster, ends: Mapping[str, str]) -> bool:
    return (measure_path(cluster, ends) or Quality()).is_unstable


def _is_measurable(cluster: Cluster, node: Node, peer: str, number: int) -> bool:
    """Return whether the bursts between a node and a peer measure the quality of their link.

    A peer that does not answer joins no UDP exchange. Its echoes count unless an exchange with the others
    has shown that the network loses only echoes.
    """
    addresses = node.running[number]
    if peer in cluster.answered:
        theirs = cluster.node(peer).running.get(number, {})
        return all(name in addresses and addresses[name] == theirs.get(name) for name in (node.name, peer))
    return bool(cluster.list_live_links(node.name, peer)) and not loses_only_echoes(cluster, node, addresses)


def loses_only_echoes(cluster: Cluster, node: Node, addresses: Mapping[str, str]) -> bool:
    """Return whether a node has exchanged UDP packets on a network, and found it stable.

    :param addresses: ``{node: address}`` of the network.
    """
    exchanged = [
        {node.name: addresses.get(node.name, ""), name: address}
        for name, address in addresses.items()
        if address in node.bursts and node.bursts[address].get("udp")
    ]
    return bool(exchanged) and not any(_is_unstable(cluster, ends) for ends in exchanged)


def has_losses(cluster: Cluster) -> bool:
    """Return whether any burst has lost a packet, or any link flaps."""
    return any(
        node.flaps or any(row["lost"] or row["limit"] for row in node.bursts.values())
        for node in cluster.answered.values()
    )


def list_bursts(cluster: Cluster, ends: Mapping[str, str]) -> list[Burst]:
    """Return the results of both ends; only those of a UDP exchange if there was one."""
    first, second = ends
    rows = [cluster.node(first).bursts.get(ends[second]), cluster.node(second).bursts.get(ends[first])]
    bursts = [row for row in rows if row and row["sent"]]
    return [row for row in bursts if row.get("udp")] or bursts


def estimate_loss(bursts: Iterable[Burst]) -> float:
    """Return the loss in one direction, from packets that had to get there and back."""
    rows = list(bursts)
    returned = 1 - sum(row["lost"] for row in rows) / sum(row["sent"] for row in rows)
    return 1 - math.sqrt(max(0.0, returned))


def combine(qualities: Iterable[Quality]) -> Quality:
    """Return the mean loss, the lowest limit and the most failures of some paths."""
    rows = list(qualities)
    limit = min((row.limit for row in rows if row.limit), default=None)
    flaps = max((row.flaps for row in rows), default=0)
    return Quality(sum(row.loss for row in rows) / (len(rows) or 1), limit, flaps)


def list_flapping_pairs(cluster: Cluster) -> list[tuple[str, str]]:
    """Return the pairs of members between which all of several links keep failing."""
    pairs = {
        in_order(node.name, peer)
        for node in cluster.members.values()
        for peer in node.flaps
        if peer in cluster.members and _flaps_on_all_links(node, peer) and _confirm_flaps(cluster, node, peer)
    }
    return sorted(pairs)


def _count_flaps(cluster: Cluster, ends: Mapping[str, str]) -> int:
    """Return the recent failures of a link on a path. If all of several keep failing, the cause is a node."""
    counts = [0]
    for name, peer in (ends, reversed([*ends])):
        node = cluster.node(name)
        if _flaps_on_all_links(node, peer):
            return 0
        for number, count in _confirm_flaps(cluster, node, peer).items():
            if node.running.get(number, {}).get(peer) == ends[peer]:
                counts.append(count)
    return max(counts)


def _flaps_on_all_links(node: Node, peer: str) -> bool:
    flaps = node.flaps.get(peer, {})
    return len(flaps) > 1 and flaps.keys() >= node.running.keys()


def _confirm_flaps(cluster: Cluster, node: Node, peer: str) -> dict[int, int]:
    """Return ``{link: failures}`` that the peer has counted too: otherwise its Corosync was restarted."""
    theirs = cluster.node(peer).measured.get(node.name, {})
    return {
        number: count
        for number, count in node.flaps.get(peer, {}).items()
        if (theirs.get(number, {}).get("down_count") or 0) >= MIN_FAILURES
    }


def _is_exceeded_by_link(cluster: Cluster, ends: Mapping[str, str], limit: int) -> bool:
    """Return whether knet sends packets of a size that was lost. It finds a new MTU only after minutes."""
    lost_size = min((size for size in SIZES if size > limit), default=limit + 1)
    for name, peer in (ends, reversed([*ends])):
        node = cluster.node(name)
        for number, row in node.measured.get(peer, {}).items():
            is_on_path = node.running.get(number, {}).get(peer) == ends[peer]
            if is_on_path and (row.get("mtu") or 0) + KNET_OVERHEAD >= lost_size:
                return True
    return False
