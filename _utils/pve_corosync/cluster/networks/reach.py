"""The state of each network between each pair of nodes: up, unstable, down or not known. Pure.

A path that loses packets or is too slow is unstable (``quality.py``), even if its link is up or down at the
moment. Otherwise the state of a link that both nodes run decides. A down link is *excused*, and does not
count, if Corosync has just paused or knet is still counting the link's pongs. Without a link, pings and the
carrier of the cards decide (``paths.py``).

Without any evidence, the state is not known. That never counts as up, and raises no alarm.
"""

from __future__ import annotations

import enum
import itertools
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cached_property, lru_cache
from typing import Any

from pve_corosync.cluster import pauses, response_schemas
from pve_corosync.cluster.cluster import Cluster, Pair, in_order
from pve_corosync.cluster.layouts.active_layout import list_regained_networks
from pve_corosync.cluster.networks import paths, substitutes, traffic
from pve_corosync.cluster.networks.blame import Culprit
from pve_corosync.cluster.networks.network_usage import Usage, find_usage
from pve_corosync.cluster.networks.quality import (
    Quality,
    blame_down_link,
    combine,
    is_disturbing,
    is_filtered,
    list_bursts,
    list_disturbing_paths,
    measure_path,
)
from pve_corosync.cluster.topology import Topology
from pve_corosync.pillar.link_options import port


class NetworkState(enum.Enum):
    """Whether a network connects some nodes."""

    UP = "up"
    UNSTABLE = "unstable"
    DOWN = "down"
    UNKNOWN = "unknown"


class NetworkView:
    """The state of every network between the nodes that answer and are not skipped."""

    def __init__(self, topology: Topology) -> None:
        self.topology = topology
        self.cluster = topology.cluster
        self.usage = find_usage(self.cluster)
        layout = self.cluster.layout
        regained = list_regained_networks(self.cluster)
        self._avoided = {*layout.avoids, *regained}
        #: the networks that the cluster's ``layout`` leaves, and those that the last run left and on which
        #: that layout relies again, as in a failback.
        self.left = [name for name, row in self.usage.items() if name in regained or row.is_left_by(layout)]
        self._subnets: dict[str, str] = {}
        #: ``{network: {pair of nodes: whether their link is connected}}``, for the pairs with a link there.
        self.linked = self._read_links()
        #: ``(network, pair)`` of the links that answer their pings, but are not connected yet.
        self.counting = {(name, pair) for name, pair, n in self.list_links() if n in topology.counting[pair]}
        #: ``(network, pair)`` of the links that may be down without a fault of the network: those in
        #: ``counting``, and those on which one node's Corosync has just paused.
        self.excused = self._find_excused_links() if pauses.list_just_paused(self.cluster) else set()
        self.excused |= self.counting
        #: ``{network: {pair of nodes: state}}``, for the pairs that have addresses on the network.
        self.pairs = {
            name: {pair: self._judge_pair(usage, pair) for pair in self._list_pairs(usage)}
            for name, usage in self.usage.items()
        }

    def state(self, network: str, nodes: Collection[str] | None = None) -> NetworkState:
        """Return UP if a network connects every two of the nodes, else its worst state between any two.

        :param nodes: The nodes to consider. The default is all nodes that have an address on the network.
        """
        pairs = self.pairs.get(network, {})
        wanted = pairs if nodes is None else itertools.combinations(sorted(nodes), 2)
        states = {pairs.get(pair, NetworkState.UNKNOWN) for pair in wanted}
        for state in (NetworkState.DOWN, NetworkState.UNSTABLE):
            if state in states:
                return state
        return NetworkState.UP if states == {NetworkState.UP} else NetworkState.UNKNOWN

    def is_up(self, network: str, nodes: Collection[str] | None = None) -> bool:
        return self.state(network, nodes) is NetworkState.UP

    def is_down(self, network: str) -> bool:
        return network in self.down

    def are_apart(self, one: str, two: str) -> bool:
        """Return whether every network that two nodes share is down between them."""
        pair = in_order(one, two)
        return {pairs[pair] for pairs in self.pairs.values() if pair in pairs} == {NetworkState.DOWN}

    def is_cut_off(self, network: str, node: str) -> bool:
        """Return whether a node is known to reach no other node on a network."""
        return {state for pair, state in self.pairs[network].items() if node in pair} == {NetworkState.DOWN}

    def list_unplugged(self, network: str) -> list[str]:
        """Return the nodes whose interfaces on a network have no carrier, or are bridges without a port."""
        addresses = self.usage[network].addresses if network in self.usage else {}
        members = self.cluster.members
        return sorted(
            name for name, node in members.items() if paths.is_unplugged(node, addresses.get(name, ""))
        )

    def list_blocked_ports(self, network: str) -> list[int]:
        """Return the UDP ports of a network's links if a firewall seems to block them; else an empty list.

        The ports seem blocked if test packets pass between all pairs of nodes whose link is down.
        """
        ports = set()
        for pair in self.cut.get(network, ()):
            if len(list_bursts(self.cluster, self.get_ends(network, pair))) < len(pair):
                return []
            options = self.cluster.node(pair[0]).interfaces
            ports |= {port(number, options.get(number, {})) for number in self.usage[network].links}
        return sorted(ports)

    def list_bulk_users(self, network: str) -> list[str]:
        """Return the users of a network, such as ``replication``, whose traffic could explain its fault.

        The list is empty if the network is down or drops large packets, because load explains neither.
        """
        if network not in self.usage or network in self.cut or self.quality(network).limit:
            return []
        return self.usage[network].bulk_users

    def is_unstable_at(self, network: str, node: str) -> bool:
        """Return whether an unstable network's fault may lie at this node, and not just at one of its peers.

        If some nodes belong to every unstable pair, only those count. Otherwise each node of an unstable pair
        counts.
        """
        pairs = self.unstable.get(network, [])
        culprits = set(pairs[0]).intersection(*pairs) if pairs else set()
        return node in culprits or (not culprits and any(node in pair for pair in pairs))

    @cached_property
    def cut(self) -> dict[str, list[Pair]]:
        """``{network: pairs of nodes between which it is down}``, whether the network is in use or not."""
        return select_pairs(self.pairs, lambda name, pair: self.pairs[name][pair] is NetworkState.DOWN)

    @cached_property
    def unstable(self) -> dict[str, list[Pair]]:
        """``{network: pairs of nodes between which it is unstable}``, whether it is in use or not."""
        return select_pairs(self.pairs, lambda name, pair: self.pairs[name][pair] is NetworkState.UNSTABLE)

    @cached_property
    def slow(self) -> dict[str, list[Pair]]:
        """The networks in :attr:`unstable` whose only fault is a long round trip."""
        return {name: pairs for name, pairs in self.unstable.items() if not self.quality(name).is_failing}

    @cached_property
    def disturbing(self) -> dict[str, list[Pair]]:
        """The part of :attr:`unstable` that stalls writes and reloads, because Corosync sends on it."""
        in_use = list_disturbing_paths(self.cluster)
        return select_pairs(self.unstable, lambda name, pair: self.get_ends(name, pair) in in_use)

    @property
    def is_outage(self) -> bool:
        """Whether a running node has lost quorum or a peer, or Corosync sends on an unstable network."""
        return not self.topology.joined or bool(self.disturbing)

    @property
    def needs_failover(self) -> bool:
        """Whether there is an outage, or node names, migration or replication use a network to avoid.

        :attr:`down` has the networks to avoid. A cluster in which no node has quorum counts as an outage.
        """
        if not self.cluster.with_quorum or self.is_outage:
            return True
        return any(self.usage[name].has_movable_users for name in self.down)

    @cached_property
    def bypassed(self) -> dict[str, list[Pair]]:
        """The part of :attr:`unstable` that has a link, but does not disturb Corosync if another link works.

        Either a high pong count keeps the link down, or Corosync sends each packet on all links
        (``traffic.can_bypass``).
        """
        bypassed: dict[str, list[Pair]] = {}
        for name, pair, number in self.topology.networks():
            if pair in self.unstable.get(name, ()) and name not in self.disturbing:
                ends = ((self.cluster.node(end), peer) for end, peer in itertools.permutations(pair))
                if any(traffic.can_bypass(node, peer, number) for node, peer in ends):
                    bypassed.setdefault(name, []).append(pair)
        return bypassed

    @cached_property
    def tolerated(self) -> set[str]:
        """The unstable networks that are only a warning: the loss is slight, and Corosync sends elsewhere."""
        quiet = self.unstable.keys() - self.disturbing.keys() - self.cut.keys()
        return {name for name in quiet if self.quality(name).is_slight}

    @cached_property
    def harmful(self) -> dict[str, list[Pair]]:
        """The part of :attr:`unstable` that disturbs Corosync, or another user of the network.

        The other users are node names, migration, replication, Ceph and storages. For them, the slight loss
        of a network in :attr:`tolerated` does not count, but a network in :attr:`slow` does.
        """
        used = {name for name, row in self.usage.items() if row.has_movable_users or row.ceph or row.storages}
        harmful = (used - self.tolerated) | self.disturbing.keys()
        if self.slow:
            used.update(row["network"] for row in traffic.find_traffic_links(self.cluster))
            harmful |= used & self.slow.keys()
        return {name: pairs for name, pairs in self.unstable.items() if name in harmful}

    @cached_property
    def down(self) -> dict[str, list[Pair]]:
        """``{network: pairs of nodes}`` of the networks to avoid.

        These are the networks in :attr:`cut`, and those in :attr:`unstable` for which a better network
        exists.
        """
        down = dict(self.cut)
        for name, pairs in self.unstable.items():
            if name in down or any(self._is_better(other, name) for other in self.cluster.layout.networks):
                down[name] = sorted([*down.get(name, ()), *pairs])
        return down

    @cached_property
    def failed(self) -> dict[str, list[Pair]]:
        """The part of :attr:`down` that is needed: by a required link, node names, data traffic or storage.

        The link on an unstable network counts only if Corosync sends on it.
        """
        failed = self.select_cut(self.topology.dead())
        for name, pairs in self.down.items():
            usage = self.usage[name]
            is_used = usage.has_movable_users or usage.ceph or self._are_servers_cut_off(usage)
            if (is_used and name not in self.tolerated) or name in self.disturbing:
                failed[name] = pairs
        return failed

    def has_sign_of_life(self, network: str, pair: Pair) -> bool:
        """Return whether a network connects a pair of nodes, or passes packets although its link is down."""
        if self.pairs[network][pair] in (NetworkState.UP, NetworkState.UNSTABLE):
            return True
        ends = self.get_ends(network, pair)
        if pair not in self.linked[network]:
            return False
        for name, peer in itertools.permutations(pair):
            node = self.cluster.node(name)
            numbers = [number for number, row in node.running.items() if row.get(peer) == ends[peer]]
            if node.pings.get(ends[peer]) or any(node.seen(peer, number) for number in numbers):
                return True
        return False

    @cached_property
    def unheard(self) -> list[str]:
        """The networks with down links that need a ping to show whether they are cut, or just lose packets.

        Bursts of ICMP echoes normally tell the two apart, but a firewall may drop them all. The ping
        (``corosync.ping``) uses ARP, or the SSH port behind a router. A standby link is ignored unless its
        network is in :attr:`failed`. A network is also listed if a pause of Corosync has left its state
        unknown.
        """

        def is_unheard(network: str, pair: Pair) -> bool:
            nodes = [self.cluster.node(name) for name in pair]
            addresses = self.get_ends(network, pair).values()
            is_deaf = any(node.sends_bursts for node in nodes) and not any(node.bursts for node in nodes)
            is_pinged = any(address in node.pings for node in nodes for address in addresses)
            numbers = {n for n, row in nodes[0].running.items() if {*addresses} <= {*row.values()}}
            connected = self.topology.connected[pair]
            is_preferred = not numbers.isdisjoint(traffic.choose_links(nodes[0], [*numbers, *connected]))
            is_missed = is_preferred or network in self.failed
            return is_deaf and not is_pinged and is_missed and not self.linked[network][pair]

        # Add the networks whose state a pause of Corosync has left unknown. The pause explains their down
        # links, so only pings can show whether such a network is down.
        in_doubt = {name for name, pair in self.excused if self.pairs[name][pair] is NetworkState.UNKNOWN}
        return [
            name
            for name, pairs in self.linked.items()
            if name in in_doubt or any(is_unheard(name, pair) for pair in pairs)
        ]

    def measure(self, network: str, pair: Pair) -> Quality | None:
        """Return the quality of a network between two nodes; None if nothing has measured it."""
        return measure_path(self.cluster, self.get_ends(network, pair))

    def quality(self, network: str, more: Collection[Pair] = ()) -> Quality:
        """Return the combined quality of a network between the pairs of nodes where it is unstable.

        Without any such pair, the result shows no fault.

        :param more: Further pairs to include.
        """
        pairs = [*self.unstable.get(network, ()), *more]
        return combine(filter(None, (self.measure(network, pair) for pair in pairs)))

    def get_addresses(self, network: str) -> dict[str, str]:
        """Return ``{node: address}`` on a network, for the nodes that answer and are not skipped."""
        return {
            node: at for node, at in self.usage[network].addresses.items() if node in self.cluster.members
        }

    def get_ends(self, network: str, pair: Pair) -> dict[str, str]:
        """Return ``{node: address}`` of two nodes on a network."""
        return {node: self.usage[network].addresses[node] for node in pair}

    def select_cut(self, by_link: dict[str, list[Pair]]) -> dict[str, list[Pair]]:
        """Return ``{network: pairs}`` of the down links that show a network to be cut.

        A pair is left out if the network is only unstable there, or if Corosync has just paused or the link
        is about to reconnect (:attr:`excused`).

        :param by_link: ``{network: pairs whose link is down}``, from ``Topology.dead``. A network that the
            pillar lacks gets its subnet as its name.
        """

        def is_cut(network: str, pair: Pair) -> bool:
            return pair not in self.unstable.get(network, ()) and (network, pair) not in self.excused

        return select_pairs({self._subnets.get(name, name): pairs for name, pairs in by_link.items()}, is_cut)

    def _is_better(self, other: str, network: str) -> bool:
        """Return whether it is worth leaving the unstable ``network`` for the network ``other``.

        If ``other`` is untested, it is worth a try only if the nodes use ``network`` to reach each other.
        """
        state = self.state(other, self.cluster.members)
        if other == network or state is NetworkState.DOWN:
            return False
        if state is NetworkState.UNKNOWN and not any(self.measure(other, pair) for pair in self.pairs[other]):
            is_complete = self.usage[other].addresses.keys() >= self.cluster.members.keys()
            is_used = self.usage[network].connects_nodes
            return is_complete and is_used and substitutes.can_replace(self.cluster, other, network)
        if self.quality(other).is_failing and self._passes_corosync(network):
            return False
        return self.quality(network).is_worth_leaving_for(self.quality(other))

    def _passes_corosync(self, network: str) -> bool:
        """Return whether an unstable network has a link, and drops only packets larger than Corosync's."""
        if not self.usage[network].links or not self.quality(network).limit or network in self.disturbing:
            return False
        return not any(
            is_disturbing(self.cluster, self.cluster.node(name), self.get_ends(network, pair))
            for pair in self.unstable[network]
            for name in pair
        )

    def _are_servers_cut_off(self, usage: Usage) -> bool:
        """Return whether a network that is down between the nodes is also down toward its storage servers.

        Each node may have its own cable to a server. So a storage that is inactive or hangs, or a card
        without a carrier, must confirm the fault. A card without a carrier also counts for the arbiter and
        for Ceph.
        """
        for name, node in self.cluster.members.items():
            states = node.storages
            is_hanging = bool(usage.storages) and bool(node.storage_problem)
            is_unplugged = usage.has_fixed_users and paths.is_unplugged(node, usage.addresses.get(name, ""))
            if is_hanging or is_unplugged or any(states.get(storage) is False for storage in usage.storages):
                return True
        return False

    @cached_property
    def unanswered(self) -> set[str]:
        """The routed networks on which the test of the SSH port got no response.

        Such a network may still work for a Corosync link, but not for the node names, which need SSH.
        """

        def is_unanswered(network: str, pair: Pair) -> bool:
            is_up = self.pairs[network][pair] is NetworkState.UP
            return not is_up and paths.is_unanswered(self.cluster, self.get_ends(network, pair))

        return set(select_pairs(self.pairs, is_unanswered))

    @cached_property
    def filtered(self) -> set[str]:
        """The networks on which two nodes got no reply in a UDP exchange, and have no usable ICMP echoes."""

        def is_unmeasured(network: str, pair: Pair) -> bool:
            ends = self.get_ends(network, pair)
            return is_filtered(self.cluster, ends) and not list_bursts(self.cluster, ends)

        return set(select_pairs(self.pairs, is_unmeasured))

    def list_links(self) -> list[tuple[str, Pair, int]]:
        """Return ``(network, pair, link number)`` of each running link, named as in :meth:`select_cut`."""
        return [(self._subnets.get(name, name), pair, n) for name, pair, n in self.topology.networks()]

    def _list_pairs(self, usage: Usage) -> list[Pair]:
        return [*itertools.combinations(sorted(self.cluster.members.keys() & usage.addresses.keys()), 2)]

    def _read_links(self) -> dict[str, dict[Pair, bool]]:
        linked: dict[str, dict[Pair, bool]] = {name: {} for name in self.usage}
        for link_name, pair, number in self.topology.networks():
            addresses = self.topology.current[pair[0]][number].addresses.of
            for name, usage in self.usage.items():
                if all(node in addresses and usage.addresses.get(node) == addresses[node] for node in pair):
                    linked[name][pair] = linked[name].get(pair) or number in self.topology.connected[pair]
                    # A link that matches no network of the pillar takes the name of the network that has the
                    # pair's addresses (``name``), unless the link has another address for some node. A link
                    # with a node's former address says nothing about that node's new address.
                    is_outdated = any(usage.addresses.get(node, at) != at for node, at in addresses.items())
                    if link_name not in self.usage and not is_outdated:
                        self._subnets[link_name] = name
        return linked

    def _find_excused_links(self) -> set[tuple[str, Pair]]:
        excused = set()
        for name, usage in self.usage.items():
            for pair in self._list_pairs(usage):
                ends = self.get_ends(name, pair)
                # A pause of Corosync can explain a down link only if the pair has a link on this network. One
                # node's report of that link is enough, because a paused daemon reports no links.
                links = (row for node in pair for row in self.cluster.node(node).running.values())
                has_link = any(ends.items() <= row.items() for row in links)
                if has_link and blame_down_link(self.cluster, ends) is Culprit.PAUSE:
                    excused.add((name, pair))
        return excused

    def _judge_pair(self, usage: Usage, pair: Pair) -> NetworkState:
        ends = self.get_ends(usage.network, pair)
        if (measured := measure_path(self.cluster, ends)) and measured.is_unstable:
            return NetworkState.UNSTABLE
        is_up = (usage.network, pair) in self.counting or self.linked[usage.network].get(pair)
        if not is_up and (usage.network, pair) in self.excused:
            has_answered = measured or paths.check_path(self.cluster, ends)
            return NetworkState.UP if has_answered else NetworkState.UNKNOWN
        if is_up is None:
            is_up = paths.check_path(self.cluster, ends)
        if is_up is not None:
            return NetworkState.UP if is_up else NetworkState.DOWN
        # Node names, migration and replication need SSH, so for them a blocked SSH port is as bad as a cut
        # cable.
        needs_ssh = usage.has_movable_users or usage.network in self._avoided
        # Ceph does not need SSH, so a silent SSH port alone proves no fault on its network. But the network
        # counts as down for this pair if other pairs of nodes reach each other there, because then no
        # firewall explains the silence.
        if usage.ceph and not needs_ssh:
            others = (self.get_ends(usage.network, other) for other in self._list_pairs(usage))
            needs_ssh = any(paths.check_path(self.cluster, row) for row in others)
        if needs_ssh and paths.is_unanswered(self.cluster, ends):
            return NetworkState.DOWN
        return NetworkState.UNKNOWN


def select_pairs(
    by_network: Mapping[str, Iterable[Pair]], is_wanted: Callable[[str, Pair], bool]
) -> dict[str, list[Pair]]:
    """Return ``{network: pairs}`` of the wanted pairs of nodes, without the networks that have none."""
    selected = {name: [pair for pair in pairs if is_wanted(name, pair)] for name, pairs in by_network.items()}
    return {name: pairs for name, pairs in selected.items() if pairs}


@lru_cache(maxsize=4)
def view_networks(cluster: Cluster) -> NetworkView:
    """Return the state of a cluster's networks. The result is cached, because the rules ask many times.

    :param cluster: The cluster, with any layout of the pillar as its ``layout``; preferably the active one.
    """
    return NetworkView(Topology(cluster))


def choose_ping_targets(cluster: Cluster, networks: Collection[str] | None = None) -> list[dict[str, str]]:
    """Return ``{node: address}`` of each network whose state only a ping can show.

    These are the networks that lack a link between some nodes, that may reach an absent member, or whose
    links are down and whose ICMP echoes get no answer. Unlike an echo, the ping uses ARP, or the SSH port
    behind a router.

    :param networks: The networks of interest. The default is all networks, because the next command may move
        onto any of them. But by default nothing is pinged if the cluster is healthy, and every network that
        is used or needed has a link.
    """
    view = view_networks(cluster)
    unwatched = [name for name, pairs in view.pairs.items() if pairs.keys() - view.linked[name].keys()]
    # Only pings from the other nodes show which networks reach an absent member.
    absent = view.topology.list_absent_members()
    doubtful = [*select_pairs(view.topology.dead(absent), lambda _name, pair: bool({*pair} & {*absent}))]
    doubtful += [name for name, usage in view.usage.items() if absent and not usage.links]
    unwatched += [name for name in view.usage if name in doubtful and name not in unwatched]
    if networks is None:
        is_well = view.topology.whole and not view.failed
        needed = cluster.layout.used_networks.union(view.left)
        is_relevant = any(view.usage[name].is_used or name in needed for name in unwatched)
        unwatched += [name for name in view.unheard if name not in unwatched]
        networks = unwatched if is_relevant or not is_well else ()
    nodes = {*cluster.members, *absent}
    targets = [view.usage[name].addresses for name in unwatched if name in networks]
    return [{node: address for node, address in row.items() if node in nodes} for row in targets]


def record_pings(cluster: Cluster, answers: Mapping[str, Any]) -> Cluster:
    """Return the cluster with the results of further pings added to the nodes' facts.

    :param answers: ``{node: what corosync.ping returned}``. An error is ignored.
    """
    nodes = []
    for name, answer in answers.items():
        pings, _error = response_schemas.checked(answer, response_schemas.PINGS)
        if pings and (node := cluster.answered.get(name)):
            nodes.append(node.with_facts(pings=node.pings | pings))
    return cluster.with_nodes(*nodes) if nodes else cluster
