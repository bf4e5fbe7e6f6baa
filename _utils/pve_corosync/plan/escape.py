"""How a plan leaves unstable networks. Pure.

Such a network connects most of the time, so its links look as if a plan could rely on them. The planner
treats it as down instead. If Corosync sends on it, no write and no reload may get through: the first step
then goes into the local files, and may block the network's links (``node.link_block``).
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

#: how long a node with an unstable path tries a reload before it blocks the link.
BLOCK_AFTER_S = 1.0
#: the loss from which a reload is not worth a try.
HOPELESS_LOSS = 0.15
#: how long a block may last. The rest of HA's time is for noticing the fault, and for the way out.
BLOCK_LIMIT_S = SAFE_LOSS - 10


@dataclass(frozen=True)
class Escape:
    """The unstable networks that a layout has a better link for."""

    #: ``{pair: address sets}`` that the plan does not rely on.
    paths: dict[Pair, set[Addresses]] = field(default_factory=dict)
    #: ``{network: pairs}`` between which Corosync sends on an unstable network now.
    disturbed: dict[str, list[Pair]] = field(default_factory=dict)
    #: the nodes that block first: the one with the bad cable, or else all that are disturbed.
    suspects: list[str] = field(default_factory=list)
    #: no reload gets through in time, so the suspects block at once.
    is_hopeless: bool = False

    @property
    def addresses(self) -> set[str]:
        """The nodes' addresses on these networks."""
        return {address for sets in self.paths.values() for rows in sets for _, address in rows}

    def schedule_block(self, nodes: Iterable[str], membership_s: float) -> tuple[dict[str, float], int]:
        """Return after how many seconds each node blocks, and when all blocks end.

        The others wait for the membership that the suspects' block leads to, if there is time for two.

        :param membership_s: the time that Corosync needs to form one.
        """
        first_s = 0.0 if self.is_hopeless else BLOCK_AFTER_S
        turn_s = math.ceil(BLOCK_AFTER_S + membership_s) + 2
        later_s = turn_s if 2 * turn_s <= BLOCK_LIMIT_S else first_s
        after_s = {node: first_s if node in self.suspects else later_s for node in nodes}
        return after_s, max(BLOCK_LIMIT_S, turn_s + math.ceil(membership_s / 4))


def find_escape(topology: Topology) -> Escape:
    """Return the unstable networks that the topology's layout leaves.

    One that is unstable between some nodes is left by all: a measurement can miss a pair. While writes get
    through, two nodes that have nothing else still rely on it.
    """
    if not quality.has_losses(topology.cluster):
        return Escape()
    networks = reach.NetworkView(topology)
    paths: dict[Pair, set[Addresses]] = {}
    disturbed = {}
    for network, unstable in networks.unstable.items():
        sets = _find_address_sets(networks, network)
        leaving = [pair for pair in topology.pairs if _prefers_other_network(topology, pair, sets)]
        # a lossy or slow link may seem to count its pongs, but will not get to the end
        counting = [
            pair for pair in networks.bypassed.get(network, ()) if (network, pair) in networks.counting
        ]
        if not networks.quality(network).is_failing:  # a slow link carries a plan that has no other
            counting = [pair for pair in counting if topology.connected[pair] or pair in leaving]
            leaving = []
        busy = [pair for pair in unstable if any(map(is_presumed, map(topology.cluster.node, pair)))]
        if pairs := [pair for pair in leaving if pair in (*networks.disturbing.get(network, ()), *busy)]:
            disturbed[network] = pairs
        for pair in (*leaving, *counting):
            if pairs or pair in unstable or not _is_last_path(topology, pair, sets):
                paths.setdefault(pair, set()).update(sets)
    if topology.whole and not disturbed:  # no rollback gets through once writes stall on a skipped member
        for network in absent_members.find_unstable(networks):
            sets = _find_address_sets(networks, network)
            for pair in (*topology.pairs, *topology.watched):
                if _prefers_other_network(topology, pair, sets) and not _is_last_path(topology, pair, sets):
                    paths.setdefault(pair, set()).update(sets)
    suspects = _list_suspects(networks, disturbed)
    measured = (
        quality.measure_path(topology.cluster, networks.get_ends(network, pair))
        for network, pairs in disturbed.items()
        for pair in pairs
    )
    return Escape(paths, disturbed, suspects, any(row and row.loss >= HOPELESS_LOSS for row in measured))


def _list_suspects(networks: reach.NetworkView, disturbed: dict[str, list[Pair]]) -> list[str]:
    """Return the node with the bad cable, or else all that are disturbed.

    The first to leave a slow ring looks like that node, but the others form no membership in time either.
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
    """Return the addresses on all unstable networks, also on those that a plan must rely on."""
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
    """Return whether only links on these address sets connect a pair."""
    connected = {topology.get_links(pair)[number].addresses for number in topology.connected[pair]}
    return bool(connected) and connected <= sets


def _prefers_other_network(topology: Topology, pair: Pair, unstable: set[Addresses]) -> bool:
    """Return whether the layout's best link that can connect a pair is on none of these address sets."""
    number = topology.find_preferred_link(pair)
    return number is not None and topology.goal[number].addresses not in unstable
