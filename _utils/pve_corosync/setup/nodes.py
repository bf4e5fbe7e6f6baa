"""What the nodes report before they have this project's code: cluster, environments, pillar and states."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from pve_corosync.pillar import reader

#: The arguments of the one job that asks for all but the states. Unlike a plain call, a template can compile
#: the pillar afresh and return one key of it, unmasked (``wrap_tmpl_func`` in salt/utils/templates.py).
#: corosync.conf may hold the cluster's key, so only its names are read.
QUESTION = (
    "slsutil.renderer",
    "default_renderer=jinja|json",
    "string={% set items = salt['pillar.items']() %}{{ dict("
    "host=grains['nodename'],"
    "names=salt['cmd.run_stdout']("
    "['grep', '-E', '^[[:space:]]*(cluster_)?name:', '/etc/corosync/corosync.conf'], ignore_retcode=True),"
    "is_running=salt['service.status']('corosync'),"
    "saltenv=opts['saltenv'],"
    "pillarenv=opts['pillarenv'] or (opts['saltenv'] if opts['pillarenv_from_saltenv'] else none),"
    "pillar=items.get('corosync'),"
    "is_broken='_errors' in items"
    ") | tojson }}",
)
#: the call for the states. It also answers during a highstate.
TOP_QUESTION = ("state.show_top", "concurrent=True", "queue=False")


@dataclass(frozen=True)
class NodeSurvey:
    """One node, as Salt's own functions report it."""

    minion: str
    name: str
    cluster: str | None = None  #: None without a corosync.conf
    members: tuple[str, ...] = ()  #: the names of all nodes in that file
    is_running: bool = True  #: its Corosync
    saltenv: str | None = None
    pillarenv: str | None = None
    pillar: Any = None  #: the key ``corosync`` that a highstate would get now
    top: dict[str, list[str]] = field(default_factory=dict)  #: ``{environment: its states}``

    @property
    def states(self) -> set[str]:
        """The states of its highstate."""
        return {name for names in self.top.values() for name in names}

    @property
    def environment(self) -> str:
        """The environment for this project's states: one from which its highstate syncs the code."""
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
        """Return the names of the members that did not answer."""
        members = {name for node in self.nodes for name in node.members}
        return sorted(members - {node.name for node in self.nodes}) if len(members) > len(self.nodes) else []

    def is_named_in(self, pillar: Any) -> bool:
        """Return whether a pillar ``corosync`` has one of these minions among its nodes."""
        return not set(reader.map_minions(pillar).values()).isdisjoint(self.minions)

    def list_lacking(self) -> list[NodeSurvey]:
        """Return the nodes that get no pillar, or that of another cluster. An invalid one is theirs."""
        return [node for node in self.nodes if node.pillar is None or self._is_foreign(node.pillar)]

    def _is_foreign(self, pillar: Any) -> bool:
        if not (name := read_cluster_name(pillar)):
            return False
        return not self.is_named_in(pillar) if reader.map_minions(pillar) else name != self.name


def parse_node(
    minion: str, answer: dict[str, Any], top: dict[str, list[str]], opts: Mapping[str, Any]
) -> NodeSurvey:
    """Return a node from its answers to :data:`QUESTION` and :data:`TOP_QUESTION`.

    :param opts: the master's, which decide if a node has no ``pillarenv`` (salt/pillar/__init__.py).
    """
    default = answer["saltenv"] if opts.get("pillarenv_from_saltenv") else opts.get("pillarenv")
    pillarenv = answer["pillarenv"] or default
    names = re.findall(r"(?m)^\s*(\w+):[ \t]*(.*?)\s*$", answer["names"])
    return NodeSurvey(
        minion=minion,
        name=answer["host"].partition(".")[0],
        cluster=dict(names).get("cluster_name"),
        members=tuple(value for key, value in names if key == "name"),
        is_running=answer["is_running"],
        saltenv=answer["saltenv"] and str(answer["saltenv"]),
        pillarenv=pillarenv and str(pillarenv),
        pillar=answer["pillar"],
        top=top,
    )


def group_clusters(nodes: Iterable[NodeSurvey]) -> list[ClusterSurvey]:
    """Return the clusters of these nodes. Two of one name are told apart if they share no member."""
    groups: list[list[NodeSurvey]] = []
    for node in (node for node in nodes if node.cluster):
        if group := next((group for group in groups if _are_peers(group[0], node)), None):
            group.append(node)
        else:
            groups.append([node])
    return [ClusterSurvey(str(group[0].cluster), tuple(group)) for group in groups]


def _are_peers(one: NodeSurvey, other: NodeSurvey) -> bool:
    are_unnamed = not (one.members and other.members)
    return one.cluster == other.cluster and (are_unnamed or not {*one.members}.isdisjoint(other.members))


def read_cluster_name(pillar: Any) -> str | None:
    """Return the cluster that a pillar ``corosync`` names; the pillar may be invalid."""
    return str(pillar["cluster_name"]) if isinstance(pillar, dict) and "cluster_name" in pillar else None
