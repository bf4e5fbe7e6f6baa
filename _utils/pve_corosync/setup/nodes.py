"""Surveys the nodes before they have this project's code, and groups them into clusters.

Salt's built-in functions report each node's cluster, environments, pillar and states.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from pve_corosync.pillar import reader
from pve_corosync.texts import parse_integer
from pve_corosync.tools import corosync

#: The Salt call that asks a node for its name, cluster, quorum, Salt environments and ``corosync`` pillar. It
#: renders a template, because a template, unlike a plain call, can compile the pillar afresh and return one
#: key of it with the real values, which Salt would otherwise mask as secrets (``wrap_tmpl_func`` in
#: salt/utils/templates.py). corosync.conf may hold the cluster's secret key, so only the names of the cluster
#: and its nodes, and the version, are read from that file.
QUESTION = (
    "slsutil.renderer",
    "default_renderer=jinja|json",
    "string={% set items = salt['pillar.items']() %}{{ dict("
    "host=grains['nodename'],"
    "names=salt['cmd.run_stdout']("
    "['grep', '-E', '^[[:space:]]*((cluster_)?name|config_version):', '/etc/corosync/corosync.conf'],"
    "ignore_retcode=True),"
    "quorum=salt['cmd.run_stdout'](['timeout', '5', 'corosync-quorumtool', '-s'], ignore_retcode=True),"
    "saltenv=opts['saltenv'],"
    "pillarenv=opts['pillarenv'] or (opts['saltenv'] if opts['pillarenv_from_saltenv'] else none),"
    "pillar=items.get('corosync'),"
    "is_broken='_errors' in items"
    ") | tojson }}",
)
#: the Salt call that asks a node which states its top files assign. It also works during a highstate.
TOP_QUESTION = ("state.show_top", "concurrent=True", "queue=False")


@dataclass(frozen=True)
class NodeSurvey:
    """One node, as Salt's own functions report it."""

    minion: str
    name: str
    #: the ``cluster_name`` in the node's corosync.conf; None if the node has no such file
    cluster: str | None = None
    members: tuple[str, ...] = ()  #: the names of all nodes in its corosync.conf
    version: int = 0  #: the ``config_version`` of its corosync.conf
    quorate_ring: str | None = None  #: the ring id of its membership, if that has quorum
    saltenv: str | None = None
    pillarenv: str | None = None
    pillar: Any = None  #: the value of the pillar key ``corosync`` that a highstate would get now
    top: dict[str, list[str]] = field(default_factory=dict)  #: ``{environment: states assigned to the node}``

    @property
    def states(self) -> set[str]:
        """The names of the states that the top files assign to the node, in all environments."""
        return {name for names in self.top.values() for name in names}

    @property
    def environment(self) -> str:
        """The environment in which to assign this project's states to the node.

        It is an environment from which the node's highstate syncs, so that the node also gets the code.
        """
        assigning = [name for name, states in self.top.items() if "corosync" in states]
        return self.saltenv or min(assigning or self.top or ["base"], key=lambda name: (name != "base", name))


@dataclass(frozen=True)
class ClusterSurvey:
    """The nodes of one cluster that answer."""

    name: str
    nodes: tuple[NodeSurvey, ...]

    @property
    def minions(self) -> list[str]:
        return [node.minion for node in self.nodes]

    def list_absent(self) -> list[str]:
        """Return the names of the members that did not answer.

        The list is empty if as many machines have answered as the cluster has members, whatever their names.
        """
        members = _list_members(self.nodes)
        return sorted(members - {node.name for node in self.nodes}) if len(members) > len(self.nodes) else []

    def is_named_in(self, pillar: Any) -> bool:
        """Return whether a pillar ``corosync`` has one of these minions among its nodes."""
        return not set(reader.map_minions(pillar).values()).isdisjoint(self.minions)

    def list_lacking(self) -> list[NodeSurvey]:
        """Return the nodes that get no pillar ``corosync``, or get that of another cluster.

        A pillar that is merely invalid counts as this cluster's.
        """
        return [node for node in self.nodes if node.pillar is None or self._is_foreign(node.pillar)]

    def _is_foreign(self, pillar: Any) -> bool:
        if not (name := read_cluster_name(pillar)):
            return False
        return not self.is_named_in(pillar) if reader.map_minions(pillar) else name != self.name


def parse_node(
    minion: str, answer: dict[str, Any], top: dict[str, list[str]], opts: Mapping[str, Any]
) -> NodeSurvey:
    """Return a node from its answers to :data:`QUESTION` and :data:`TOP_QUESTION`.

    :param opts: The master's configuration. It decides the pillar environment of a node that sets no
        ``pillarenv`` (salt/pillar/__init__.py).
    """
    default = answer["saltenv"] if opts.get("pillarenv_from_saltenv") else opts.get("pillarenv")
    pillarenv = answer["pillarenv"] or default
    names = re.findall(r"(?m)^\s*(\w+):[ \t]*(.*?)\s*$", answer["names"])
    return NodeSurvey(
        minion=minion,
        name=answer["host"].partition(".")[0],
        cluster=dict(names).get("cluster_name"),
        members=tuple(value for key, value in names if key == "name"),
        version=parse_integer(dict(names).get("config_version", "")) or 0,
        quorate_ring=_read_quorate_ring(answer.get("quorum", "")),
        saltenv=answer["saltenv"] and str(answer["saltenv"]),
        pillarenv=pillarenv and str(pillarenv),
        pillar=answer["pillar"],
        top=top,
    )


def _read_quorate_ring(output: str) -> str | None:
    try:
        quorum = corosync.quorum(output)
    except corosync.OutputError:
        # corosync-quorumtool printed no status, because Corosync is stopped or hangs. Count that as no
        # quorum.
        return None
    return quorum["ring_id"] if quorum["quorate"] else None


def list_outsiders(nodes: Sequence[NodeSurvey]) -> list[NodeSurvey]:
    """Return the machines that are no cluster members, and that setup must leave out.

    These are removed nodes, clones, and freshly installed machines that have the name of no absent member. A
    machine is not listed if it gets its cluster's pillar, or a pillar names it, because it may be about to
    join.
    """
    clusters = group_clusters(nodes)
    grouped = {minion for cluster in clusters for minion in cluster.minions}
    absent = {name for cluster in clusters for name in cluster.list_absent()}
    fresh = [node for node in nodes if node.minion not in grouped and node.pillar is None]
    outsiders = [node for node in fresh if node.name not in absent] if clusters else []
    for cluster in clusters:
        quorate = [node for node in cluster.nodes if node.quorate_ring]
        # Collect in `taken` the node names that real members hold. A clone or a twin cluster can have quorum
        # too. So a machine counts as real only if its quorate Corosync membership (ring id) includes a node
        # whose name no other machine has.
        names = [node.name for node in cluster.nodes]
        rings = {node.quorate_ring for node in quorate if names.count(node.name) == 1}
        taken = {node.name for node in quorate if node.quorate_ring in rings}
        for node in cluster.list_lacking():
            if is_disowned(node, quorate) or (node.name in taken and not node.quorate_ring):
                outsiders.append(node)
    named = {minion for node in nodes for minion in reader.map_minions(node.pillar).values()}
    return [node for node in outsiders if node.minion not in named]


def is_disowned(node: NodeSurvey, witnesses: Sequence[NodeSurvey]) -> bool:
    """Return whether the corosync.conf of another node (a *witness*) shows that this machine is no member.

    The witness's file must lack the machine, and be newer than the machine's own. An equal version is enough
    if only the witness has quorum. An older file shows nothing, since the machine may have joined later.
    """
    if node.quorate_ring and sum(other.quorate_ring == node.quorate_ring for other in witnesses) > 1:
        # The machine has quorum together with another node, so it counts as a member.
        return False
    for witness in witnesses:
        is_outvoted = bool(witness.quorate_ring) and not node.quorate_ring
        is_ahead = witness.version > node.version or (witness.version == node.version and is_outvoted)
        if is_ahead and witness.members and node.name not in witness.members:
            return True
    return False


def exclude_minions(target: str, minions: Iterable[str]) -> str:
    """Return a compound target without some minions."""
    return f"{enclose(target)} and not L@{','.join(minions)}"


def enclose(pattern: str) -> str:
    return f"( {pattern} )" if " " in pattern else pattern


def group_clusters(nodes: Sequence[NodeSurvey]) -> list[ClusterSurvey]:
    """Group the nodes into clusters. Two clusters with the same name stay apart if they share no member.

    A node without a corosync.conf, as after a reinstallation, is added to the cluster that misses a member of
    its name, if exactly one cluster does.
    """
    groups: list[list[NodeSurvey]] = []
    for node in (node for node in nodes if node.cluster):
        if group := next((group for group in groups if _are_peers(group[0], node)), None):
            group.append(node)
        else:
            groups.append([node])
    for node in (node for node in nodes if not node.cluster):
        lacking = [group for group in groups if _lacks_member(group, node.name)]
        if len(lacking) == 1:
            lacking[0].append(node)
    return [ClusterSurvey(str(group[0].cluster), tuple(group)) for group in groups]


def _list_members(group: Sequence[NodeSurvey]) -> set[str]:
    """Return the node names in a group's newest corosync.conf; an older file may list a removed node."""
    newest = max(node.version for node in group)
    return {name for node in group if node.version == newest for name in node.members}


def _lacks_member(group: Sequence[NodeSurvey], name: str) -> bool:
    return name in _list_members(group) - {node.name for node in group}


def _are_peers(one: NodeSurvey, other: NodeSurvey) -> bool:
    are_unnamed = not (one.members and other.members)
    return one.cluster == other.cluster and (are_unnamed or not {*one.members}.isdisjoint(other.members))


def read_cluster_name(pillar: Any) -> str | None:
    """Return the cluster that a pillar ``corosync`` names; the pillar may be invalid."""
    return str(pillar["cluster_name"]) if isinstance(pillar, dict) and "cluster_name" in pillar else None
