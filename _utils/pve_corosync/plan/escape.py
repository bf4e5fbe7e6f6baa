"""Finds the unstable networks that a plan must move away from, and which nodes block them first. Pure.

An unstable network connects most of the time, so its links look as if a plan could rely on them. The planner
treats such a network as down instead. If Corosync sends on it, writes and reloads may not get through at all.
The first step then goes into each node's local corosync.conf, and the nodes may *block* the network: they
drop Corosync's packets on it (``node.link_block``).
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass, field

from pve_corosync.cluster import absent_members
from pve_corosync.cluster.busy_daemon import is_presumed
from pve_corosync.cluster.ha import SAFE_LOSS
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.cluster.topology import Addresses, Pair, Topology, address_sets

#: seconds for which a node on an unstable network waits for a reload to take effect, before it blocks the
#: link.
BLOCK_AFTER_S = 1.0
#: the share of lost packets from which a node blocks the link at once. With less loss, it first tries to
#: reload Corosync with the new corosync.conf over that link.
HOPELESS_LOSS = 0.15
#: seconds for which the nodes drop Corosync's packets on an unstable network at most, unless Corosync needs
#: longer to form a membership. The rest of the time until HA's watchdog would reset a node is for noticing
#: the fault, and for the failover.
BLOCK_LIMIT_S = SAFE_LOSS - 10


@dataclass(frozen=True)
class Escape:
    """The unstable networks that a plan avoids, because the requested layout has a link on a better one.

    To avoid a network means that the planner treats its links as down, so that no step relies on them.
    """

    #: ``{pair of nodes: the links that the planner treats as down between these two nodes}``. Each link is
    #: given as the nodes' addresses on it.
    paths: dict[Pair, set[Addresses]] = field(default_factory=dict)
    #: ``{network: pairs}`` between which Corosync sends on an unstable network now.
    disturbed: dict[str, list[Pair]] = field(default_factory=dict)
    #: the nodes that drop Corosync's packets on the unstable network before the other nodes do. That is the
    #: node in every pair of ``disturbed``: it probably has a bad cable, so its block may be enough. If there
    #: is no such node, it is all nodes of these pairs.
    suspects: list[str] = field(default_factory=list)
    #: whether the loss is too high for Corosync's reload to get through in time. The nodes in ``suspects``
    #: then drop Corosync's packets on the unstable network at once, without trying a reload first.
    is_hopeless: bool = False

    @property
    def addresses(self) -> set[str]:
        """The nodes' addresses on the networks that the plan avoids."""
        return {address for sets in self.paths.values() for rows in sets for _, address in rows}

    def schedule_block(self, nodes: Iterable[str], membership_s: float) -> tuple[dict[str, float], int]:
        """Return ``{node: seconds until it blocks the network}``, and the seconds until all blocks end.

        To block is to drop Corosync's packets on the unstable network. The ``suspects``, the nodes most
        likely to cause the loss, block first. The other nodes wait until Corosync has formed the membership
        that results from that. If :data:`BLOCK_LIMIT_S` leaves no time to form a second one, all block
        together.

        :param membership_s: The seconds that Corosync needs to form a new membership.
        """
        first_s = 0.0 if self.is_hopeless else BLOCK_AFTER_S
        turn_s = math.ceil(BLOCK_AFTER_S + membership_s) + 2
        later_s = turn_s if 2 * turn_s <= BLOCK_LIMIT_S else first_s
        after_s = {node: first_s if node in self.suspects else later_s for node in nodes}
        return after_s, max(BLOCK_LIMIT_S, turn_s + math.ceil(membership_s / 4))


def find_escape(topology: Topology) -> Escape:
    """Return the unstable networks that a plan to the topology's layout must avoid.

    A failing network is avoided between all nodes for which the layout prefers another network, because a
    measurement can miss a pair. As an exception, while writes get through, two nodes keep relying on it if it
    is their only connection and was not found unstable between them.

    If a network is only slow, the plan may rely on its connected links.
    """
    if not quality.has_losses(topology.cluster):
        return Escape()
    networks = reach.NetworkView(topology)
    paths: dict[Pair, set[Addresses]] = {}
    disturbed = {}
    for network, unstable in networks.unstable.items():
        sets = _find_address_sets(networks, network)
        leaving = [pair for pair in topology.pairs if _prefers_other_network(topology, pair, sets)]
        # Also treat this unstable network as down between the pairs whose link on it answers pings, but is
        # not connected yet. Such a link seems about to reconnect, but a lossy or slow one never reaches its
        # pong count, so no step may wait for it.
        counting = [
            pair for pair in networks.bypassed.get(network, ()) if (network, pair) in networks.counting
        ]
        if not networks.quality(network).is_failing:
            # The network is only slow. Its connected links work, so the plan may rely on them. Treat just
            # those as down that are not connected yet, and only between nodes that have or get another link.
            counting = [pair for pair in counting if topology.connected[pair] or pair in leaving]
            leaving = []
        busy = [pair for pair in unstable if any(map(is_presumed, map(topology.cluster.node, pair)))]
        in_use = [*networks.disturbing.get(network, ()), *busy]
        stalled = [pair for pair in leaving if pair in in_use]
        if stalled:
            disturbed[network] = stalled
        for pair in (*leaving, *counting):
            is_still_needed = not stalled and pair not in unstable and _is_last_path(topology, pair, sets)
            if not is_still_needed:
                paths.setdefault(pair, set()).update(sets)
    if topology.whole and not disturbed:
        # Also avoid a network that is unstable towards a skipped member. Once writes stall on that member,
        # not even a rollback gets through.
        for network in absent_members.find_unstable(networks):
            sets = _find_address_sets(networks, network)
            for pair in (*topology.pairs, *topology.watched):
                if _prefers_other_network(topology, pair, sets) and not _is_last_path(topology, pair, sets):
                    paths.setdefault(pair, set()).update(sets)
    suspects = _list_suspects(networks, disturbed)
    measured = (networks.measure(network, pair) for network, pairs in disturbed.items() for pair in pairs)
    is_hopeless = any(row and row.loss >= HOPELESS_LOSS for row in measured)
    return Escape(paths, disturbed, suspects, is_hopeless)


def _list_suspects(networks: reach.NetworkView, disturbed: dict[str, list[Pair]]) -> list[str]:
    """Return the nodes that are the first to drop Corosync's packets on the unstable networks.

    ``disturbed`` has the pairs of nodes between which Corosync sends on such a network. A node that is in
    every pair probably has a bad cable, and is returned. Without one, all nodes of the pairs are returned. On
    a slow network, the first node to drop out of the membership looks the same. But there the other nodes
    form no membership in time either, so the slow pairs among them are added before the common node is
    sought.
    """
    cluster = networks.cluster
    ends = [set(pair) for pairs in disturbed.values() for pair in pairs]
    if not ends:
        return []
    common = {cluster.node(name).nodeid for name in set.intersection(*ends)}
    for network in disturbed:
        for pair in networks.unstable[network]:
            needs_membership = any(common.intersection(cluster.node(name).members) for name in pair)
            if needs_membership and quality.is_slow(cluster, networks.get_ends(network, pair)):
                ends.append(set(pair))
    return sorted(set.intersection(*ends) or set.union(*ends))


def list_unstable_addresses(topology: Topology) -> set[str]:
    """Return the nodes' addresses on all unstable networks.

    Unlike ``Escape.addresses``, this includes a network that the plan still uses for lack of a better one.
    """
    if not quality.has_losses(topology.cluster):
        return set()
    networks = reach.NetworkView(topology)
    unstable = networks.unstable | absent_members.find_unstable(networks)
    return {address for name in unstable for address in networks.usage[name].addresses.values()}


def _find_address_sets(networks: reach.NetworkView, network: str) -> set[Addresses]:
    """Return the address sets of a network's links, whether they run or the layout has them."""
    topology = networks.topology
    own = networks.usage[network].addresses.items()
    return {rows for rows in address_sets(topology.goal, *topology.current.values()) if own >= set(rows)}


def _is_last_path(topology: Topology, pair: Pair, sets: set[Addresses]) -> bool:
    """Return whether two nodes are connected, and only by links that have one of these address sets."""
    connected = {topology.get_links(pair)[number].addresses for number in topology.connected[pair]}
    return bool(connected) and connected <= sets


def _prefers_other_network(topology: Topology, pair: Pair, unstable: set[Addresses]) -> bool:
    """Return whether the layout's best link that can connect two nodes avoids the unstable addresses."""
    number = topology.find_preferred_link(pair)
    return number is not None and topology.goal[number].addresses not in unstable
