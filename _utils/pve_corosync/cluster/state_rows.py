"""The state of nodes, links and networks, as rows of a report. Pure."""

from __future__ import annotations

from collections.abc import Collection

from pve_corosync.addresses import canonical
from pve_corosync.cluster import absent_members, pauses, writes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality, reach, substitutes
from pve_corosync.cluster.node import Node


def has_unhealthy_node(state: list[dict], skip: Collection[str] = ()) -> bool:
    """Return whether any node that is not skipped is unreachable, lacks quorum or cannot write to /etc/pve.

    :param state: The result of :func:`list_node_states`.
    """
    rows = [row for row in state if row["node"] not in skip]
    return not all(row["answers"] and row["quorate"] and row["writable"] for row in rows)


def list_node_states(cluster: Cluster, has_stalled: bool = False) -> list[dict]:
    """Return one row for each node, with its current state. A value that is not known is None.

    :param has_stalled: Whether writes were disturbed a moment ago. A node then counts as writable only if a
        test write has succeeded there.
    """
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
        # Corosync's token passes through every member. So if the writes of one member are in doubt, those of
        # the whole membership are.
        fellows = writes.list_fellows(cluster, node)
        if row["writable"] and node.write_hangs:
            row |= {"writable": False, "stalls": True}
        elif node.write_refused:
            row["writable"] = False
        elif row["writable"]:
            any_write_hangs = any(other.write_hangs for other in fellows)
            has_unstable_path = any(other.name in disturbed for other in fellows)
            # Look for members that are cut off, because Corosync still reports quorum for some seconds after
            # it has lost a member.
            is_cut = any(map(writes.list_unheard_members, fellows))
            if node.write_hangs is None:  # this node has made no test write
                is_in_doubt = has_stalled or has_paused or is_cut or any_write_hangs or has_unstable_path
            else:
                # This node's test write has succeeded. Doubt it only if another member's write hangs, and
                # Corosync sends on an unstable path. On such a path, a write can succeed on the node that
                # made it, and still stall the writes of the other members.
                is_in_doubt = any_write_hangs and has_unstable_path
            row["writable"] = None if is_in_doubt else True
        rows.append(row | ({"error": cluster.refusals[name].text} if name in cluster.refusals else {}))
    return rows


def build_link_matrix(cluster: Cluster) -> dict[str, dict[str, dict[int, str]] | None]:
    """Return the links between every two nodes, as each end sees them.

    :returns: ``{from: {to: {link: "connected" | "down" | "disabled"}}}``; a silent node has None.
    """
    names = sorted({*cluster.answered, *cluster.without_facts})
    return {name: cluster.node(name).states for name in names}


def list_network_states(cluster: Cluster) -> dict[str, dict[str, str]]:
    """Return ``{node: {network: state}}`` of the nodes that answer and the pillar's networks.

    The states are:

    - ``up``: links use the network, and work.
    - ``DOWN``: the links on the network are down. Without a link: the node reaches no other node there.
    - ``ready``: no link uses the network, but a link could.
    - ``UNSTABLE``: the node loses packets there, with or without a link.
    - ``NO ADDRESS``: the node lacks the address that the pillar gives it.
    - ``NO PORT``, ``IN VRF``: the address is on a bridge without a port, or in a VRF.
    - ``-``: the pillar gives the node no address on the network.
    - ``?``: not known, as when the node did not report its addresses, or only hanging writes suggest a fault.

    A node that is skipped or does not answer has a row only if its peers see a network down toward it.

    :param cluster: The cluster, with any layout of the pillar as its ``layout``.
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
                # The link is down only because Corosync has paused, or because knet is still counting its
                # pongs.
                state = "up" if excused == {reach.NetworkState.UP} else "?"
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
    """Return whether a node's lost ICMP echoes on a network are no sign of a fault.

    That is so if the node was left out of the UDP test, as a skipped node is, and the test between other
    nodes has found the network stable.
    """
    if any(map(node.has_exchanged, addresses.values())):
        return False
    return any(quality.loses_only_echoes(cluster, other, addresses) for other in cluster.members.values())


def _judge_links(cluster: Cluster, node: Node, numbers: set[int]) -> str:
    """Return the state of a node's links on one network: ``up``, ``DOWN`` or ``?``.

    Links that are down only toward a peer that no node reaches count as ``up``, unless they are down toward
    all peers. The state is ``?`` if the node has peers, but reports no link to any that may be running.

    :param numbers: The numbers of the node's links on that network.
    """
    peers = [peer for peer in node.links if cluster.may_run(peer)]
    if not peers:
        return "?" if len(node.nodelist) > 1 else "up"
    # One connected link per peer is enough. After an interrupted run, a node may have a second link on the
    # network, which its peers lack.
    unseen = [peer for peer in peers if not any(node.seen(peer, n) for n in numbers)]
    lost = [peer for peer in unseen if any(cluster.is_path_down(node.name, peer, n) for n in numbers)]
    others = cluster.answered.values()
    is_reached = any(other.seen(peer, number) for peer in lost for other in others for number in numbers)
    return "DOWN" if lost == peers or is_reached else "up"


def list_down_networks(cluster: Cluster) -> list[str]:
    """Return the networks that are down between nodes that answer, and in use or left by a failover.

    :param cluster: The cluster, with any layout of the pillar as its ``layout``.
    """
    view = reach.view_networks(cluster)
    return sorted({*view.failed, *filter(view.is_down, view.left)})
