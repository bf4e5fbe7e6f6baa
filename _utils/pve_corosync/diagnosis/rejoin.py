"""Decides whether a node can rejoin the cluster, and with which corosync.conf it can safely start. Pure.

A Corosync that starts with an older file than its peers exits, and can hang ``/etc/pve`` on all nodes. An
unresponsive Corosync does not count as stopped, and is never started.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable

from pve_corosync import conf
from pve_corosync.cluster import majority
from pve_corosync.cluster.cluster import Cluster, in_order, texts_of
from pve_corosync.cluster.conf_copies import Text
from pve_corosync.cluster.networks import paths, quality, traffic
from pve_corosync.cluster.networks.reach import NetworkView
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.topology import Topology, address_sets
from pve_corosync.conf import startup_settings
from pve_corosync.messages import format_message
from pve_corosync.pillar import lossy_links
from pve_corosync.pillar.layout import Layout
from pve_corosync.rules.next_boot import AUTHKEY_CODES, find_rejoin_problems


def list_local_files(nodes: dict[str, Node]) -> list[Text]:
    """Return the distinct contents of the nodes' local corosync.conf, each with the nodes that have it."""
    return texts_of(dict(sorted(nodes.items())), "local")


def choose_start_file(
    cluster: Cluster, name: str, layout: Layout, peers: Collection[str]
) -> tuple[Text | None, list[str]]:
    """Return ``(the corosync.conf to start a node with, [])``, or ``(None, why the start is not safe)``.

    If some nodes have quorum, their common file is chosen, even if other nodes are unreachable. Otherwise the
    choice is the common file of the running daemons, or the newest file if no daemon runs. Without quorum,
    the start is also unsafe if Corosync may be running on a node that has not answered, and was not removed.

    No node may have a newer file than the chosen file. If the starting node's file differs, it is replaced
    before the start. The node's paths must be stable too, because a member on an unstable path would stall
    the writes of all nodes.

    :param name: The node that is to start.
    :param peers: The other nodes that are not skipped.
    """
    nodes = cluster.answered
    others = {other: node for other, node in nodes.items() if other != name}
    running = {other: node for other, node in others.items() if node.runs}
    quorate = {other: node for other, node in running.items() if node.quorate}
    file, problems = find_current_file(quorate or running, nodes)
    obstacles = []
    if not quorate:
        known = {*others, *_list_removed(nodes, file)} if file else others
        silent = [peer for peer in peers if peer not in known and cluster.may_run(peer)]
        obstacles += [format_message("no-start-silent", node=peer) for peer in silent]
        obstacles += [
            format_message("no-start-unasked", node=other, state=node.corosync.get("state"))
            for other, node in others.items()
            if not node.runs and not node.is_stopped
        ]
    if file is None:
        return None, obstacles + problems
    doc = conf.parse(file.text)
    version = file.version
    if name not in doc.nodes():
        obstacles.append(format_message("no-start-unlisted", node=name))
    if doc.cluster_name != layout.cluster_name:
        obstacles.append(format_message("no-start-cluster", cluster=doc.cluster_name))
    if not quorate:
        unseen = set(doc.nodes()) - {name, *others, *peers}
        obstacles += [format_message("no-start-unseen", node=other) for other in sorted(unseen)]
    versions = {other: node.copies["local"].version or 0 for other, node in nodes.items()}
    if versions[name] > version:
        obstacles.append(format_message("no-start-version", own=versions[name], version=version))
    obstacles += [
        format_message("no-start-newer", node=other, own=versions[other], version=version)
        for other in others
        if versions[other] > version
    ]
    obstacles += list_network_obstacles(cluster, name, layout)
    return (None, obstacles) if obstacles else (file, [])


def _list_removed(nodes: dict[str, Node], file: Text) -> set[str]:
    """Return the nodes that an older copy of corosync.conf lists, and this file does not.

    A file with a single node shows no removal: it may have been cut down by hand to regain quorum.
    """
    older = [text.names for text in texts_of(nodes, "local", "cluster_file") if text.version < file.version]
    listed = {*conf.parse(file.text).nodes()}  # unlike ``names``, also a node that has only ``ring0_addr``
    return set[str]().union(*older) - listed if len(listed) > 1 else set()


def list_network_obstacles(cluster: Cluster, name: str, layout: Layout) -> list[str]:
    """Return texts on the network faults through which starting a node would harm the quorate nodes."""
    quorate = _list_quorate_peers(cluster, name)
    obstacles = []
    if stalled := [node.name for node in quorate if _would_stall(cluster, name, node)]:
        obstacles.append(format_message("no-start-unstable", node=name, nodes=stalled))
    elif doubted := [node.name for node in quorate if _may_stall_again(cluster, name, node)]:
        obstacles.append(format_message("no-start-stalled", node=name, nodes=doubted))
    if must_lift_timers(cluster, name, layout):
        obstacles.append(format_message("no-start-timers", node=name))
    if cut := _list_cut_members(cluster, name, quorate):
        obstacles.append(format_message("no-start-cut", node=name, nodes=cut))
    return obstacles


def must_lift_timers(cluster: Cluster, name: str, layout: Layout) -> bool:
    """Return whether the strict ping settings of ``leave_lossy_links`` must be removed before a node starts.

    These settings delay the connection of the preferred link, so a node starts on the fallback link. Removing
    them helps if the node's fallback link would stall writes, and its preferred link would not.

    The settings must be removed by a run on the quorate nodes that skips this node. Such a run removes them
    only if it finds two of its own nodes without a stable fallback link between them, so the result is True
    only then. The result is False for a node whose HA watchdog is active, because that node cannot wait for
    such a run.
    """
    if cluster.node(name).armed:
        return False
    spare = {link.addresses.get(name) for link in layout.links.values() if not layout.relies_on(link)}
    for peer, other in itertools.permutations(_list_quorate_peers(cluster, name), 2):
        counting = [
            number
            for number, addresses in peer.running.items()
            if lossy_links.has_count(
                peer.interfaces.get(number, {}), lossy_links.get_own_options(layout, addresses)
            )
        ]
        has_fallback = not counting or any(
            peer.seen(other.name, number)
            and not _would_stall(cluster, other.name, peer, peer.running.keys() - {number})
            for number in peer.running.keys() - counting
            if spare.isdisjoint(peer.running[number].values())
        )
        if not has_fallback and _would_stall(cluster, name, peer, counting):
            return not _would_stall(cluster, name, peer)
    return False


def _list_quorate_peers(cluster: Cluster, name: str) -> list[Node]:
    return [node for node in cluster.answered.values() if node.name != name and node.runs and node.quorate]


def _list_cut_members(cluster: Cluster, name: str, quorate: Iterable[Node]) -> list[str]:
    """Return the members of the quorum that a node cannot reach on any link, if it can reach other members.

    If the node started in that state, Corosync's Totem protocol would drop some node from the membership.
    """
    is_cut = {}
    for peer in quorate:
        for member, row in peer.nodelist.items():
            if member == name or row.get("nodeid") not in peer.members:
                continue
            links = [{end: link.get(end, "") for end in (name, member)} for link in peer.running.values()]
            is_cut[member] = all(paths.check_path(cluster, ends) is False for ends in links)
    if all(is_cut.values()):
        # A node that reaches no member at all cannot disturb the membership, so its start is harmless.
        return []
    return sorted(member for member in is_cut if is_cut[member])


def _would_stall(cluster: Cluster, name: str, peer: Node, without: Collection[int] = ()) -> bool:
    """Return whether a node's start would stall writes, because a peer would send to it on an unstable path.

    Return False if an unstable path stalls the writes already.

    :param without: The numbers of the links that the peer is assumed not to use.
    """
    if not quality.has_losses(cluster) or quality.is_quorum_disturbed(cluster):
        return False
    predicted = _predict_paths(cluster, name, peer, without)
    return any(_is_proven_unstable(cluster, peer, ends) for ends in predicted)


def _may_stall_again(cluster: Cluster, name: str, peer: Node) -> bool:
    """Return whether a node has stepped back, and a peer would send to it on a path that is not proven."""
    if not majority.is_held_back(cluster, name):
        return False
    return not all(majority.is_measured_sound(cluster, ends) for ends in _predict_paths(cluster, name, peer))


def _predict_paths(
    cluster: Cluster, name: str, peer: Node, without: Collection[int] = ()
) -> list[dict[str, str]]:
    """Return ``{node: address}`` of the paths on which a peer would send to a node once that has started."""
    usable = {}
    for number, addresses in peer.running.items():
        ends = {node: addresses.get(node, "") for node in (name, peer.name)}
        is_down = addresses == cluster.node(name).running.get(number) and not peer.seen(name, number)
        if number not in without and _may_carry(cluster, ends, is_down):
            usable[number] = ends
    return [usable[number] for number in traffic.choose_links(peer, [*usable])]


def _may_carry(cluster: Cluster, ends: dict[str, str], is_link_down: bool) -> bool:
    """Return whether packets may get through between two addresses.

    If Corosync reports the link on this path as down, a ping or a test packet must show that the path works.

    :param ends: ``{node: address}`` of the two nodes.
    """
    has_answered = paths.check_path(cluster, ends)
    if has_answered is False or paths.is_unanswered(cluster, ends):
        return False
    return bool(has_answered or not is_link_down or quality.list_bursts(cluster, ends))


def _is_proven_unstable(cluster: Cluster, peer: Node, ends: dict[str, str]) -> bool:
    """Return whether a path is unstable for Corosync, by stronger evidence than lost ICMP echoes.

    Lost echoes alone must not keep a node from starting, because a provider may limit their rate.
    """
    is_proof = any(row.get("udp") or row["limit"] for row in quality.list_bursts(cluster, ends))
    is_proof = is_proof or quality.is_loss_evident(cluster, ends)
    return is_proof and quality.is_disturbing(cluster, peer, ends)


def find_current_file(
    authoritative: dict[str, Node], all_nodes: dict[str, Node]
) -> tuple[Text | None, list[str]]:
    """Return ``(the cluster's current corosync.conf, [])``, or ``(None, [why it cannot be determined])``.

    :param authoritative: The nodes whose file counts. They must all have and run the same file. If this is
        empty because no daemon runs, the newest file of ``all_nodes`` counts.
    """
    files = [file for file in list_local_files(authoritative or all_nodes) if file.version]
    if not files:
        return None, [format_message("no-start-unread", nodes=sorted(authoritative or all_nodes))]
    newest = max(files, key=lambda file: file.version)
    # The nodes in ``authoritative`` must all have the same corosync.conf. If there are none, because no
    # daemon runs, the highest ``config_version`` wins, and only the files with that version must agree.
    rivals = files if authoritative else [file for file in files if file.version == newest.version]
    if any(file is not newest for file in rivals):
        names = sorted(name for name, node in (authoritative or all_nodes).items() if node.conf.version)
        return None, [format_message("no-start-differ", nodes=names)]
    behind = [name for name, node in authoritative.items() if node.version != newest.version]
    if behind:
        return None, [format_message("no-start-behind", nodes=behind, version=newest.version)]
    return newest, []


def list_rejoinable(cluster: Cluster, view: Topology) -> list[str]:
    """Return the nodes without quorum that only need to start Corosync with the quorate nodes' file.

    :param view: The topology of the same cluster, viewed against its layout.
    """
    quorate = [name for name, node in view.members.items() if node.quorate]
    if not quorate or len(quorate) == len(view.members):
        return []
    reasons = find_rejoin_problems(cluster)
    started = view.started()
    rejoinable = []
    for name, node in view.members.items():
        if node.quorate or node.disk or not (node.runs or node.is_stopped):
            continue
        if any(reason.known and reason.reason in AUTHKEY_CODES for reason in reasons.get(name, ())):
            continue
        file, _ = choose_start_file(cluster, name, cluster.layout, ())
        if not file or _is_running_file(node, file) or _is_isolated(view, name):
            continue
        if _has_other_encryption(node, file) or _can_reach(started, name, quorate):
            rejoinable.append(name)
    return rejoinable


def list_contradicting(view: Topology) -> list[str]:
    """Return the nodes that need a restart with the newest corosync.conf before any node can have quorum.

    Such a node has missed a failover, and runs a link number with other addresses than the newest file has. A
    run from the master can plan around that conflict, but a masterless run can only add links.
    """
    if not view.running or any(node.quorate for node in view.members.values()):
        return []
    newest = max(view.running, key=lambda name: view.members[name].version)
    links = view.members[newest].running
    return [
        name
        for name in view.running
        if view.members[name].version < view.members[newest].version
        and not view.connected[in_order(name, newest)]
        and any(links.get(number, row) != row for number, row in view.members[name].running.items())
        and _can_reach(view, name, [newest])
    ]


def _is_isolated(view: Topology, name: str) -> bool:
    """Return whether a node reaches no peer on any network, counting a silent routed network as down.

    A routed network is silent if a test of the SSH port over it got no answer. The result is False if no
    network is silent.

    ``Topology.carries`` finds an isolated node only without such a network, because it assumes that a silent
    routed network may still work.
    """
    networks = NetworkView(view)
    return bool(networks.unanswered) and all(networks.is_cut_off(network, name) for network in networks.pairs)


def _is_running_file(node: Node, file: Text) -> bool:
    return node.runs and node.version == file.version and node.text("local") == file.text


def _has_other_encryption(node: Node, file: Text) -> bool:
    """Return whether a node's encryption settings differ from the file's.

    That difference alone keeps the node's links down, even if the networks work.
    """
    of_node = startup_settings.derive_crypto(node.conf.totem, node.encrypts)
    of_file = startup_settings.derive_crypto(file.view.totem, node.encrypts)
    return of_node != of_file


def _can_reach(view: Topology, name: str, peers: list[str]) -> bool:
    """Return whether a node could reach each peer over a link that the peer runs."""
    return all(address_sets(view.current[peer]) & view.carries[in_order(name, peer)] for peer in peers)
