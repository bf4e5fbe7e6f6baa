"""The state of the networks toward absent members, as the other nodes see it. Pure.

An *absent member* is a node that is still connected to Corosync, but does not answer or is skipped.
``cluster/networks/reach.py`` leaves such a node out, because runs are planned without it.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection

from pve_corosync.cluster.cluster import Pair, in_order
from pve_corosync.cluster.networks import paths, quality
from pve_corosync.cluster.networks.reach import NetworkView, select_pairs


def find_faults(view: NetworkView) -> dict[str, list[Pair]]:
    """Return ``{network: pairs}`` of the needed networks that are down only toward absent members.

    A network is needed if the layout requires a link on it, if it is the primary network, if a failover has
    moved away from it, or if Ceph or traffic that can be moved uses it.
    """
    topology = view.topology
    linked = [link.network for link in topology.layout.links.values() if not link.optional]
    needed = {*view.left, *linked, topology.layout.primary}
    faults: dict[str, list[Pair]] = {}
    for name, usage in view.usage.items():
        if name in view.down or not (name in needed or usage.has_movable_users or usage.ceph):
            continue
        for node, absent in itertools.product(topology.running, topology.unseen_members):
            if check_network(view, name, node, absent) is False:
                faults.setdefault(name, []).append(in_order(node, absent))
    return faults


def find_stalling(view: NetworkView) -> dict[str, list[Pair]]:
    """Return ``{network: pairs}`` of the unstable paths on which Corosync sends to absent members.

    No run can move these members to another link. They get a new corosync.conf only through ``/etc/pve``, and
    the unstable path keeps stalling the writes there.
    """
    disturbing = quality.list_disturbing_paths(view.cluster)
    return select_pairs(_list_watched(view), lambda name, pair: view.get_ends(name, pair) in disturbing)


def find_unstable(view: NetworkView) -> dict[str, list[Pair]]:
    """Return ``{network: pairs}`` of the unstable paths to absent members, used by Corosync or not."""

    def is_unstable(network: str, pair: Pair) -> bool:
        measured = view.measure(network, pair)
        if not (measured and measured.is_unstable):
            return False
        node = view.cluster.node(next(end for end in pair if end in view.topology.running))
        return not quality.loses_only_echoes(view.cluster, node, view.usage[network].addresses)

    return select_pairs(_list_watched(view), is_unstable)


def _list_watched(view: NetworkView) -> dict[str, list[Pair]]:
    """Return ``{network: pairs}`` of a running node and an absent member that both have an address there."""
    watched = dict.fromkeys(view.usage, view.topology.watched)
    return select_pairs(watched, lambda name, pair: view.usage[name].addresses.keys() >= {*pair})


def has_substitute(view: NetworkView, failed: Collection[str]) -> bool:
    """Return whether a network besides the ``failed`` ones could take over for all nodes.

    That network must have an address on every node. It must not be known to be down or unstable, not even
    toward an absent member.
    """
    pairs = [*itertools.product(view.topology.running, view.topology.unseen_members)]
    unfit = {*failed, *view.cut, *view.unstable, *find_unstable(view)}
    return any(
        all(check_network(view, name, *pair) is not False for pair in pairs)
        for name, addresses in view.cluster.layout.networks.items()
        if name not in unfit and addresses.keys() == view.cluster.layout.nodes.keys()
    )


def list_members(view: NetworkView, faults: dict[str, list[Pair]]) -> list[str]:
    """Return the absent members that occur in the pairs of ``faults``, which is ``{network: pairs}``.

    An absent member is still connected to Corosync, but does not answer Salt or is skipped.
    """
    pairs = [*itertools.chain(*faults.values())]
    return [name for name in view.topology.unseen_members if any(name in pair for pair in pairs)]


def check_network(view: NetworkView, network: str, node: str, absent: str) -> bool | None:
    """Return whether a network connects a node with an absent member; None if that is not known."""
    addresses = view.usage[network].addresses
    if not addresses.keys() >= {node, absent}:
        return None
    pair = in_order(node, absent)
    ends = {name: addresses[name] for name in pair}
    topology = view.topology
    links = {
        n for n in topology.shared(pair) if ends.items() <= topology.current[node][n].addresses.of.items()
    }
    if links & topology.connected[pair] or any(view.cluster.is_answering(node, absent, n) for n in links):
        return True
    is_up = paths.check_path(view.cluster, ends)
    if is_up is None and (links or paths.is_unanswered(view.cluster, ends)):
        return False
    return is_up
