"""The votes of a quorum device, as Corosync counts them. Pure.

Corosync expects these votes as long as its running configuration has the section ``quorum.device``, whether
or not the device casts them. Without the option ``votes``, the device has one vote less than there are nodes
(corosync exec/votequorum.c: votequorum_readconfig). A reload while nodes are offline may lower the expected
votes until these nodes are back. Nothing here relies on that.
"""

from __future__ import annotations

from collections.abc import Iterable

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.conf_copies import View
from pve_corosync.cluster.node import Node
from pve_corosync.texts import parse_integer

SECTION = "quorum.device"


def count_expected(cluster: Cluster) -> int:
    """Return the votes that Corosync expects of the quorum device, by the cluster's corosync.conf."""
    return count_in_file(cluster.view)


def count_in_file(view: View) -> int:
    if not view.qdevice:
        return 0
    votes = parse_integer(view.device.get("votes"))
    return len(view.nodes) - 1 if votes is None else votes


def predict(cluster: Cluster, group: Iterable[str]) -> int:
    """Return the votes that the device will cast for a group of nodes, once they all see each other.

    An arbiter gives no vote while no membership has half of the nodes. It decides anew when memberships merge
    (corosync-qdevice, qnetd-algo-ffsplit.c).
    """
    nodes = [cluster.node(name) for name in group]
    expected = count_expected(cluster)
    memberships = {node.members for node in nodes if node.tells_quorum}
    reaches_arbiter = any(node.reaches_arbiter for node in nodes)
    if len(memberships) > 1 and (reaches_arbiter or _is_vote_presumed(cluster, nodes)):
        return expected
    cast = max((node.quorum.get("qdevice_votes") or 0 for node in nodes), default=0)
    return min(cast, expected)


def _is_vote_presumed(cluster: Cluster, nodes: list[Node]) -> bool:
    """Return whether to assume the arbiter's vote for a majority of nodes that is now split up.

    A console does not learn whether its peers reach the arbiter. A missing vote proves nothing either,
    because a working arbiter gives none while no membership has half of the nodes.
    """
    votes = cluster.votes()
    is_lms = cluster.view.device.get("net.algorithm") == "lms"
    if is_lms or any(2 * len(node.members) >= len(votes) for node in nodes):
        return False
    is_unknown = any(node.quorum.get("qdevice_votes") == 0 and node.reaches_arbiter is None for node in nodes)
    return is_unknown and 2 * sum(votes.get(node.name, 0) for node in nodes) > sum(votes.values())


def list_heirs(cluster: Cluster, leaving: str = "") -> list[str]:
    """Return the offline members if they could get quorum by themselves after the device is removed.

    The offline members keep the device in their corosync.conf, so the arbiter can vote for them once the
    other nodes have disconnected from it. The algorithm lms votes even for a single node (qnetd-algo-lms.c).
    The list is empty if their votes and the device's are no majority.

    :param leaving: A node that is being removed, and stays off.
    """
    connected = set[int]().union(*(node.members for node in cluster.members.values()))
    offline = []
    for name, row in cluster.nodelist.items():
        if name != leaving and row["nodeid"] not in connected and name not in cluster.reinstalled:
            offline.append(name)
    votes = cluster.votes()
    expected = count_expected(cluster)
    own = sum(votes[name] for name in offline)
    return offline if expected and 2 * own + expected > sum(votes.values()) else []
