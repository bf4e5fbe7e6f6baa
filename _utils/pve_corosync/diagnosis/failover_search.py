"""The search for a failover among given layouts: which layout, which strategy, which nodes to skip. Pure.

A caller such as ``failover_choice.py`` supplies the layouts, and this file runs the planner on each. If the
planner reports an error about a node, the layout is planned again with that node skipped. This repeats until
the plan works, or too few votes remain. The failover that skips the fewest nodes wins. A reload of Corosync
is preferred to a restart.

No node is skipped if that could cause a split brain: neither a node that has quorum now, nor any member of a
cluster in which a minority of the votes can have quorum. In such a cluster, only a freshly installed node may
be skipped.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.startup_settings import list_enabled_options
from pve_corosync.findings import Finding, errors
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import FastPing
from pve_corosync.plan import planner
from pve_corosync.texts import parse_integer

#: codes of the errors that cannot be resolved by skipping a node.
CLUSTER_WIDE_ERRORS = (
    "absent-cut goal-cannot-carry primary-dead quorate-halves run-busy skip-no-quorum skip-runs skip-unknown"
).split()
#: options in corosync.conf's section ``quorum`` with which a minority can have quorum (votequorum(5)). If one
#: is on, a skipped node could become one side of a split brain.
MINORITY_QUORUM_SWITCHES = {"two_node", "last_man_standing", "allow_downscale"}
# The following codes are reasons that the search gives itself, without a finding from the planner.
ACTIVE = "layout-active"  #: the layout is active already
TOO_FEW = "votes-too-few"  #: the layout connects too few votes for quorum
CUT_OFF = "cut-off"  #: a node is skipped because no layout connects it to the others


@dataclass(frozen=True)
class Reason:
    """The reason for skipping a node or rejecting a layout."""

    code: str
    data: dict[str, Any] = field(default_factory=dict)
    #: the finding with this code and data, if any.
    finding: Finding | None = None


@dataclass(frozen=True)
class Failover:
    """The result of a search: a failover that would work, or the reasons why no layout helps."""

    layout: str = ""  #: empty if no layout helps
    strategy: str = "live"
    skip: tuple[str, ...] = ()  #: all nodes to skip, the requested ones first
    #: ``{node: reason}`` of the nodes that the search has added to ``skip``.
    skip_reasons: dict[str, Reason] = field(default_factory=dict)
    gaps: int = 0  #: the number of node pairs that will have no working link between them
    #: whether the layout is reached at the end of the plan. A plan can stop short of it, for example while
    #: Corosync is stopped on a node.
    complete: bool = False
    #: ``{layout: obstacles}``, if no layout helps
    reasons: dict[str, tuple[Reason, ...]] = field(default_factory=dict)


def search_failover(
    layouts: dict[str, Layout],
    cluster: Cluster,
    first: str,
    *,
    skip: Sequence[str] = (),
    force: Collection[str] = (),
    fast: FastPing | None = None,
    needs_steps: bool = True,
) -> Failover:
    """Return the best failover to one of these layouts, or else the obstacles of each layout.

    :param layouts: The candidate layouts, by name.
    :param first: The name of the layout that wins a tie.
    :param skip: The nodes that are skipped in any case.
    :param force: The error codes to override.
    :param fast: The fast ping settings, as for ``plan.planner.plan``.
    :param needs_steps: Whether to reject a layout that changes no link. Pass False if it helps to move only
        the node names, migration or replication.
    """
    included = cluster.without(skip)
    inquorate = {name for name, node in included.answered.items() if not (node.quorate or node.fresh)}
    skippable = find_skippable(included)
    reasons = dict[str, tuple[Reason, ...]]()
    strategies = ("live", "restart") if _can_restart_help(included) else ("live",)
    for strategy in strategies:
        candidates = []
        planner_args = {"force": force, "fast": fast}
        for name in sorted(layouts, key=lambda name: name != first):
            toward_layout = cluster.toward(layouts[name], skip, strategy)
            failover = _plan_with_fewest_skips(toward_layout, skippable, inquorate, planner_args, needs_steps)
            if failover.layout:
                candidates.append(failover)
            else:
                reasons = failover.reasons | reasons
        if candidates:
            return min(candidates, key=lambda failover: _rank_failover(failover, layouts[failover.layout]))
    return Failover(reasons=reasons)


def _rank_failover(failover: Failover, layout: Layout) -> tuple:
    """Return the sort key of a failover; the best failover has the lowest key.

    Among failovers that leave some pairs of nodes unconnected, a layout with more links wins a tie.
    """
    links = len(layout.links) if failover.gaps else 0
    return len(failover.skip), failover.gaps, not failover.complete, -links


def _can_restart_help(cluster: Cluster) -> bool:
    """Return whether it is useful and safe to restart Corosync on all nodes.

    This requires that Corosync is stopped on some node, that no node has quorum to lose, and that no node's
    HA watchdog is waiting for quorum.
    """
    nodes = cluster.nodes.values()
    stopped = any(not node.runs and not node.fresh for node in nodes)
    return stopped and not any(node.quorate or (node.armed and node.lost_quorum) for node in nodes)


def find_skippable(cluster: Cluster) -> set[str]:
    """Return the nodes that a failover can skip without risking a split brain."""
    quorum = cluster.view.quorum
    total = sum(cluster.votes().values())
    expected = [node.quorum.get("expected") for node in cluster.nodes.values()]
    expected.append(parse_integer(quorum.get("expected_votes")))
    expects_fewer = any(votes is not None and votes < total for votes in expected)
    if expects_fewer or MINORITY_QUORUM_SWITCHES & list_enabled_options(quorum):
        # With these settings a minority can have quorum, so a skipped node could gain quorum apart from the
        # rest. Allow skipping only freshly installed nodes, which cannot become one side of a split brain.
        return {name for name, node in cluster.nodes.items() if node.fresh}
    return {*cluster.silent, *(name for name, node in cluster.nodes.items() if not node.quorate)}


def _plan_with_fewest_skips(
    cluster: Cluster,
    skippable: set[str],
    inquorate: set[str],
    planner_args: dict[str, Any],
    needs_steps: bool,
) -> Failover:
    """Return the failover to ``cluster.layout`` that skips the fewest nodes, or else the layout's obstacles.

    :param skippable: The nodes that may be skipped.
    :param inquorate: The nodes without quorum.
    :param planner_args: Further arguments of the planner.
    """
    name = cluster.layout.name
    skip_reasons = dict[str, Reason]()
    first_reasons: tuple[Reason, ...] = ()
    while True:
        plan = planner.plan(cluster, **planner_args)
        refused = errors(plan.findings, planner_args["force"])
        reasons = tuple(Reason(item["code"], item["data"], item) for item in refused)
        first_reasons = first_reasons or reasons
        remaining = skippable - {*cluster.skip}
        new_skips = {node: why for why in reasons for node in _list_nodes_to_skip(why) if node in remaining}
        if not new_skips:
            break
        skip_reasons |= new_skips
        cluster = cluster.toward(cluster.layout, [*cluster.skip, *new_skips], cluster.strategy)
    if reasons:
        return Failover(reasons={name: first_reasons})
    view = Topology(planner.aimed(cluster))
    view = view.started() if plan.strategy == "restart" else view
    obstacle = Reason(ACTIVE) if needs_steps and not plan.steps else _check_restores_quorum(view, inquorate)
    if obstacle:
        return Failover(reasons={name: first_reasons or (obstacle,)})
    gaps = len(view.apart(view.goal))
    return Failover(name, plan.strategy, cluster.skip, skip_reasons, gaps, plan.complete)


def _list_nodes_to_skip(reason: Reason) -> list[str]:
    """Return the nodes to skip to resolve an error.

    The error's data decides. If it lists groups of nodes, all groups but the largest are skipped. If it lists
    pairs, the node in the most pairs is skipped. Otherwise the nodes that it names are skipped, such as those
    with a faulty corosync.conf. The list is empty for the codes of :data:`CLUSTER_WIDE_ERRORS`.

    If a skipped node is connected to only some nodes (``skip-between``), the nodes that it is connected to
    are skipped too, because they cannot form one cluster with the rest.
    """
    data = reason.data
    if reason.code in CLUSTER_WIDE_ERRORS:
        return []
    if reason.code == "skip-between":
        return list(data["with"])
    if groups := data.get("groups"):
        return sorted(set().union(*groups).difference(max(groups, key=len)))
    if pairs := data.get("pairs"):
        counts = collections.Counter(itertools.chain.from_iterable(pairs))
        most_frequent, _count = counts.most_common(1)[0]
        return [most_frequent]
    if places := data.get("places"):
        return sorted({node for node, _file in places})
    named = data.get("node") or data.get("viewer")
    return [named] if named else []


def _check_restores_quorum(view: Topology, inquorate: set[str]) -> Reason | None:
    """Return why an error-free plan restores quorum on no node; None if it does restore it.

    If no node lacks quorum now, it is enough that some group of nodes has quorum afterwards.
    """
    quorate = {name for name, node in view.members.items() if node.quorate}
    # Collect the nodes that will lack a working link to some quorate node. They cannot join the quorate
    # nodes' membership.
    disconnected = set[str]().union(*(pair for pair in view.apart(view.goal) if quorate.intersection(pair)))
    groups = view.quorate_groups(view.goal)
    if any(not inquorate or (inquorate - disconnected) & {*group} for group in groups):
        return None
    return Reason(TOO_FEW)
