"""A quorum that somebody has restored by hand, and the plans that would end it. Pure.

At each reload, Corosync forgets ``pvecm expected``, and takes the votes and ``two_node`` from the file
(corosync exec/votequorum.c: votequorum_refresh_config, calculate_quorum).
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import Any

from pve_corosync.cluster import conf_copies, device_votes
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.conf_copies import View
from pve_corosync.cluster.node import Node, Presence
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.startup_settings import list_enabled_options, waits_for_all
from pve_corosync.findings import Finding, found
from pve_corosync.messages import format_message
from pve_corosync.rules.conf_copies import in_file
from pve_corosync.texts import parse_integer

ENDS_QUORUM = "ends-quorum"
#: the settings whose manual edit in a local corosync.conf does not keep a rebuild from joining a node.
#: The operator need not repeat such an edit in /etc/pve/corosync.conf first.
DROPPED_BY_JOIN = ("expected_votes", "nodelist")


def check_plan(view: Topology, text: str) -> Finding | None:
    """Return an error if some partition has quorum now, and none would have it after a plan.

    There is no error during a rollback, or if :func:`find_forced_quorum` finds no cause for the loss.

    :param text: The text of the last corosync.conf that the plan loads.
    """
    cluster = view.cluster
    if cluster.is_rolling_back:
        return None
    file = conf_copies.read(text)[0]
    starts = cluster.strategy == "restart" and not view.outage()[1]["kept"]
    if any(_has_quorum(cluster, file, group, starts) for group in view.predict_memberships(view.goal)):
        return None
    return find_forced_quorum(cluster, file, starts)


def is_loss_accepted(force: Collection[str]) -> bool:
    """Return whether the operator has accepted with ``force=`` that the run leaves no quorum."""
    return ENDS_QUORUM in force or "skip-no-quorum" in force


def check_join(cluster: Cluster, joining: str) -> Finding | None:
    """Return an error if a node's join would end a quorum that was restored by hand.

    The join makes Corosync reload, and so forget a manual override such as ``pvecm expected``. There is no
    error if the joining node's vote is expected to restore the quorum.
    """
    if not (forced := find_forced_quorum(cluster)):
        return None
    file = cluster.view
    if joining not in cluster.nodelist:
        file = replace(file, nodes=[*file.nodes, {"name": joining, "votes": 1}])
    nodes = forced["data"]["nodes"]
    away = [name for name in forced["data"]["away"] if name != joining]
    # If a node outside the quorate partition runs Corosync, a network has split the cluster. That network is
    # unlikely to connect the joining node either, so the joining node's vote is not counted.
    is_split = any(cluster.node(name).runs for name in away)
    if not away or (not is_split and _has_quorum(cluster, file, [*nodes, joining])):
        return None
    words = {"cause": format_message("forced-quorum", **forced["data"]), "joining": joining}
    return found(ENDS_QUORUM, "join", nodes=nodes, away=away, setting=forced["data"]["setting"], words=words)


def find_forced_quorum(cluster: Cluster, file: View | None = None, starts: bool = False) -> Finding | None:
    """Return an error if no partition that has quorum now would keep it after loading a corosync.conf.

    The error names the cause: ``wait_for_all`` at a restart, or a setting with which the running Corosync has
    quorum more easily. If no such cause is found, or no node is missing from the partition, return None.

    :param file: The corosync.conf to load. The default is the file that a run starts from.
    :param starts: Whether Corosync loads the file by a restart, instead of a reload.
    """
    file = file or cluster.view
    quorate = [node for node in cluster.members.values() if node.quorate and node.members]
    if not quorate or not file:
        return None
    for node in quorate:
        members = [row["name"] for row in file.nodes if row["nodeid"] in node.members]
        if not members or _has_quorum(cluster, file, members, starts):
            return None
    away = [row["name"] for row in file.nodes if row["name"] not in members]
    if not away:
        return None
    if _has_quorum(cluster, file, members):
        return found(ENDS_QUORUM, "restart", nodes=members, away=away, setting="wait_for_all")
    if not (setting := _name_setting(node, file)):
        return None
    variant = "edit" if node.conf and _has_quorum(cluster, node.conf, members) else ""
    data: dict[str, Any] = {"nodes": members, "away": away, "setting": setting}
    words = {"cause": format_message("forced-quorum", **data), "in_file": in_file(cluster)}
    reinstalled = [name for name in away if cluster.presence(name) is Presence.FRESH]
    if variant == "edit" and reinstalled and setting not in DROPPED_BY_JOIN:
        return found(ENDS_QUORUM, "reinstalled", reinstalled=reinstalled, words=words, **data)
    return found(ENDS_QUORUM, variant, words=words, **data)


def _has_quorum(cluster: Cluster, file: View, group: Collection[str], starts: bool = False) -> bool:
    """Return whether a group of nodes that all see each other would have quorum with a corosync.conf."""
    votes = sum(row["votes"] for row in file.nodes if row["name"] in group)
    if file.qdevice:
        votes += device_votes.predict(cluster, group)
    expected = _count_expected(file)
    options = list_enabled_options(file.quorum)
    if starts and waits_for_all(file.quorum):
        return votes >= expected
    if "auto_tie_breaker" in options and 2 * votes == expected:
        return any(cluster.node(name).quorate for name in group)
    return 2 * votes > expected or ("two_node" in options and len(group) <= 2)


def _count_expected(file: View) -> int:
    listed = sum(row["votes"] for row in file.nodes) + device_votes.count_in_file(file)
    return parse_integer(file.quorum.get("expected_votes")) or listed


def _name_setting(node: Node, file: View) -> str:
    """Return the setting that lets a node's running Corosync have quorum more easily than ``file`` would.

    Return "" if there is no such setting.
    """
    votes = {int(nodeid): count for nodeid, count in (node.quorum.get("votes") or {}).items()}
    expected = node.quorum.get("expected")
    if "2Node" in (node.quorum.get("flags") or ()):
        return "two_node"
    if any(votes.get(row["nodeid"], 0) > row["votes"] for row in file.nodes):
        return "quorum_votes"
    if not expected or expected >= _count_expected(file):
        return ""
    if len(node.nodelist) < len(file.nodes):
        return "nodelist"
    if node.conf.qdevice != file.qdevice:
        return device_votes.SECTION
    for key in ("expected_votes", "last_man_standing"):
        if parse_integer(node.conf.quorum.get(key)):
            return key
    return format_message("forced-quorum/command", votes=expected)
