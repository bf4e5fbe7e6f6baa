"""The majority that can write while other nodes are cut off, and whether it can do without them. Pure.

Corosync's token passes every member. So one node with a bad path stalls the writes of all nodes, and HA then
resets them all. :mod:`pve_corosync.run.step_back` takes such a node out.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection
from typing import TypedDict

from pve_corosync.cluster import device_votes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.networks import quality
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.startup_settings import list_enabled_options


class WriteTest(TypedDict, total=False):
    """The result of ``corosync.try_write``. It says nothing of Corosync if that is off, or a write passes."""

    can_write: bool
    reaches: list[str]  #: the peers with a connected link; if Corosync is busy, those that answer a ping
    has_met: list[str]  #: the peers to which Corosync has sent during a run's test, so that a link was up
    reaches_arbiter: bool
    membership: list[str]  #: empty while Corosync synchronizes a new one, because it answers no query then
    is_contested: bool  #: another master was first to test for a stop, and means other nodes
    busy_cards: list[str]  #: the interfaces that have moved much traffic meanwhile


def find_majority(cluster: Cluster) -> list[str]:
    """Return the nodes that can write; [] unless they are one partition, whose own votes give it quorum.

    The votes are counted because a node that was just cut off still reports quorum for some seconds.
    """

    topology = Topology(cluster)
    groups = []
    for group in topology.partitions:
        nodes = [*map(cluster.node, group)]
        unseen = [name for name in topology.unseen_members if cluster.list_live_links(group[0], name)]
        has_device = all(node.quorum.get("qdevice_votes") for node in nodes)
        can_write = all(node.quorate and node.writable for node in nodes)
        if can_write and has_votes(cluster, [*group, *unseen], has_device):
            groups.append([*group, *unseen])
    if len(groups) != 1:
        return []
    # No UDP test may have run yet. Lost echoes that a filter can explain must not count as a stall.
    tested = cluster.with_nodes(*(node.with_facts(lacks_exchange=True) for node in cluster.answered.values()))
    return [] if quality.is_quorum_disturbed(tested) else groups[0]


def has_votes(cluster: Cluster, group: Collection[str], has_device: bool) -> bool:
    """Return whether a group has quorum by the votes of corosync.conf, which ``pvecm expected`` ignores."""
    votes = cluster.votes()
    device = device_votes.count_expected(cluster)
    own = sum(votes.get(name, 0) for name in group)
    if "two_node" in list_enabled_options(cluster.view.quorum) and len(votes) == 2 and not device:
        return own > 0
    return own > 0 and 2 * (own + device * has_device) > sum(votes.values()) + device


def has_quorum_alone(cluster: Cluster, tests: dict[str, WriteTest], silent: Collection[str] = ()) -> bool:
    """Return whether the nodes of these failed test writes are known to have quorum without any other node.

    Their membership does not show that, because it keeps changing while a member's path loses packets.

    :param silent: Members that count without an answer of their own, if all that have answered reach them.
    """
    running = {name: test for name, test in tests.items() if test.get("reaches") is not None}
    are_connected = all(two in running[one]["reaches"] for one, two in itertools.permutations(running, 2))
    has_device = all(test.get("reaches_arbiter") for test in running.values())
    reached = [name for name in silent if running and all(name in row["reaches"] for row in running.values())]
    return are_connected and has_votes(cluster, [*running, *reached], has_device)


def can_leave(cluster: Cluster, members: Collection[str], own: WriteTest, pinging: Collection[str]) -> bool:
    """Return whether a joiner's own failed test write shows that the earlier members have quorum without it.

    A node whose Corosync has met no member during the test stalls none, and stays. If its membership has
    quorum, only the members in it count. Other joiners never do, because they may leave at the same moment. A
    member must also answer now, because a membership outlasts a dead node.

    :param pinging: The nodes that answer a ping. At 30 % loss, a link is down for half of the time.
    """
    has_device = bool(own.get("reaches_arbiter"))
    reaches, membership = {*(own.get("reaches") or ())}, {*(own.get("membership") or ())}
    others = reaches.union(pinging).intersection(members)
    if has_votes(cluster, membership, has_device):
        others &= membership
    if not others & (reaches | membership):  # a ping does not show that a member's Corosync runs
        others &= {*(own.get("has_met") or ())}
    return has_votes(cluster, others, has_device)


def is_held_back(cluster: Cluster, name: str) -> bool:
    """Return whether a node has stepped back, and other nodes have quorum without it.

    Such a node may join again only over paths for which :func:`is_measured_sound` holds.
    """
    others = cluster.with_quorum
    return cluster.node(name).has_stepped_back and bool(others) and name not in others


def is_measured_sound(cluster: Cluster, ends: dict[str, str]) -> bool:
    measured = quality.measure_path(cluster, ends)
    return measured is not None and not measured.is_failing
