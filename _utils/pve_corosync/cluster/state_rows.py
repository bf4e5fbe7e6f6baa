"""The state of nodes, links and networks, as rows of a report. Pure."""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.addresses import canonical
from pve_corosync.cluster import absent_members, pauses, writes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality, reach, substitutes
from pve_corosync.cluster.node import Node


def has_unhealthy_node(state: list[dict], skip: Collection[str] = ()) -> bool:
    """Tell by :func:`list_node_states` whether a node does not answer, has no quorum, or no writable
    /etc/pve."""
    rows = [row for row in state if row["node"] not in skip]
    return not all(row["answers"] and row["quorate"] and row["writable"] for row in rows)


def list_node_states(cluster: Cluster, has_stalled: bool = False) -> list[dict]:
    """Return one row a node that says what the cluster is in now; None is what could not be read.

    :param has_stalled: writes were disturbed a moment ago, so only a timed one shows that they pass.
    """
    refusals = cluster.refusals
    disturbed = set[str]().union(*quality.list_disturbing_paths(cluster))
    has_paused = bool(pauses.list_just_paused(cluster))
    rows = []
    for name in sorted([*cluster.answered, *cluster.without_facts]):
        node = cluster.node(name)
        row = {
            "node": name,
            "answers": name in cluster.answered,
            "corosync": node.corosync.get("state"),
            "quorate": node.quorum.get("quorate"),
            "total": node.quorum.get("total"),
            "expected": node.quorum.get("expected"),
            "runtime": node.runtime.get("version"),
            "reload": node.runtime.get("reload_status"),
            "writable": node.pmxcfs.get("writable"),
            "ha": node.ha.get("armed"),
            "local": node.copies["local"].version,
            "cluster_file": node.copies["cluster_file"].version,
        }
        # the token passes through every member, so the writes of all are in doubt with those of one
        fellows = writes.list_fellows(cluster, node)
        if row["writable"] and node.write_hangs:
            row |= {"writable": False, "stalls": True}
        elif node.write_refused:
            row["writable"] = False
        elif row["writable"]:
            signs = (
                any(other.write_hangs for other in fellows),
                any(other.name in disturbed for other in fellows),
            )
            is_cut = any(map(writes.list_unheard_members, fellows))  # quorum outlasts that by some seconds
            # On a bad network, the write that stalls the others can still succeed on its own node.
            has_reason = has_stalled or has_paused or is_cut or any(signs)
            is_in_doubt = has_reason if node.write_hangs is None else all(signs)
            row["writable"] = None if is_in_doubt else True
        rows.append(row | ({"error": refusals[name].text} if name in refusals else {}))
    return rows


def build_link_matrix(cluster: Cluster) -> dict[str, dict[str, dict[int, str]] | None]:
    """Return the links between every two nodes, as each end sees them.

    :returns: ``{from: {to: {link: "connected" | "down" | "disabled"}}}``; a silent node has None.
    """
    names = sorted({*cluster.answered, *cluster.without_facts})
    return {name: cluster.node(name).states for name in names}


def list_network_states(cluster: Cluster) -> dict[str, dict[str, str]]:
    """Return ``{node: {network: state}}`` of the nodes that answer and the pillar's networks.

    The state is ``up`` or ``DOWN`` if links use the network, ``ready`` if they could, ``NO ADDRESS`` if the
    node lacks its own there, ``?`` if it did not report its addresses, ``-`` if the pillar has none.
    Without a link it is ``DOWN`` if it reaches no other node, ``NO PORT`` on a bridge without one, or
    ``IN VRF``. With or without a link it is ``UNSTABLE`` if the node loses packets there, and ``?`` if only
    hanging writes suggest that. An absent node has a row only if its peers see a network down toward it.

    :param cluster: seen from a layout.
    """
    view = reach.view_networks(cluster)
    states: dict[str, dict[str, str]] = {name: {} for name in cluster.members}
    for name, node in cluster.members.items():
        for network, addresses in cluster.layout.networks.items():
            address = canonical(addresses.get(name, ""))
            numbers = {number for number, rows in node.running.items() if rows.get(name) == address}
            excused = {
                view.pairs[network][pair] for net, pair in view.excused if net == network and name in pair
            }
            if view.is_unstable_at(network, name) and not _has_only_lost_echoes(cluster, node, addresses):
                paths = [view.get_ends(network, pair) for pair in view.unstable[network]]
                state = "?" if all(quality.is_only_suspected(cluster, ends) for ends in paths) else "UNSTABLE"
            elif excused and not any(name in pair for pair in view.cut.get(network, ())):
                state = "up" if excused == {reach.NetworkState.UP} else "?"  # a pause has taken the link down
            elif numbers:
                state = _judge_links(cluster, node, numbers)
            elif not address:
                state = "-"
            elif name in substitutes.find_portless(cluster, network):
                state = "NO PORT"
            elif name in substitutes.find_in_vrf(cluster, network):
                state = "IN VRF"
            elif not node.lacks(address) and view.is_cut_off(network, name):
                state = "DOWN"
            elif node.own:
                state = "NO ADDRESS" if node.lacks(address) else "ready"
            else:
                state = "?"
            states[name][network] = state
    for network, pairs in absent_members.find_faults(view).items():
        for name in set[str]().union(*pairs) - cluster.members.keys():
            states.setdefault(name, dict.fromkeys(cluster.layout.networks, "?"))[network] = "DOWN"
    return states


def _has_only_lost_echoes(cluster: Cluster, node: Node, addresses: dict[str, str]) -> bool:
    """Return whether a node was left out of an exchange that found a network stable, as a skipped one is."""
    if any(map(node.has_exchanged, addresses.values())):
        return False
    return any(quality.loses_only_echoes(cluster, other, addresses) for other in cluster.members.values())


def _judge_links(cluster: Cluster, node: Node, numbers: set[int]) -> str:
    """Return ``DOWN`` if links are down on a node, and not merely on a peer that no node reaches."""
    peers = [peer for peer in node.links if cluster.may_run(peer)]
    if not peers:
        return "?" if len(node.nodelist) > 1 else "up"
    # after a broken-off run, a node may have a second link on the network, which its peers lack
    unseen = [peer for peer in peers if not any(node.seen(peer, n) for n in numbers)]
    lost = [peer for peer in unseen if any(cluster.is_path_down(node.name, peer, n) for n in numbers)]
    others = cluster.answered.values()
    is_reached = any(other.seen(peer, number) for peer in lost for other in others for number in numbers)
    return "DOWN" if lost == peers or is_reached else "up"


def list_down_networks(cluster: Cluster) -> list[str]:
    """Return the networks that are down between nodes that answer, and in use or left by a failover.

    :param cluster: seen from a layout.
    """
    view = reach.view_networks(cluster)
    return sorted({*view.failed, *filter(view.is_down, view.left)})
