"""Failover search: the layout, the strategy and the nodes to skip. Pure.

An error about a node is a cost, not a veto: the layout is tried again without that node, until it works or
the votes run out. The failover that skips the fewest nodes wins. A reload is preferred to a restart.

No node is skipped if that could cause a split brain: neither a node that has quorum now, nor any member of a
cluster in which a minority of the votes can have quorum.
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

#: errors that skipping the nodes they name does not resolve.
CLUSTER_WIDE_ERRORS = (
    "absent-cut goal-cannot-carry primary-dead quorate-halves run-busy skip-no-quorum skip-runs skip-unknown"
).split()
#: switches of votequorum with which a minority can have quorum (votequorum(5)).
MINORITY_QUORUM_SWITCHES = {"two_node", "last_man_standing", "allow_downscale"}
#: reasons without a finding: the layout is already active; it connects too few votes; none connects a node.
ACTIVE = "layout-active"
TOO_FEW = "votes-too-few"
CUT_OFF = "cut-off"


@dataclass(frozen=True)
class Reason:
    """The reason for skipping a node or rejecting a layout."""

    code: str
    data: dict[str, Any] = field(default_factory=dict)
    #: the finding with this code and data, if any.
    finding: Finding | None = None


@dataclass(frozen=True)
class Failover:
    layout: str = ""  #: empty if no layout helps
    strategy: str = "live"
    skip: tuple[str, ...] = ()  #: all nodes to skip, the requested ones first
    skip_reasons: dict[str, Reason] = field(
        default_factory=dict
    )  #: the reason for each additional skipped node
    gaps: int = 0  #: pairs of nodes that will have no direct connection
    complete: bool = False  #: whether the layout is reached at the end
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
    """Return the best failover.

    :param layouts: ``{name: layout}``, resolved. :param first: the layout that wins a tie.
    :param skip: nodes that are skipped anyway.
    :param force: error codes to override. :param fast: as for ``plan.planner.plan``.
    :param needs_steps: False if a layout also helps with the links that run, by what follows them.
    """
    included = cluster.without(skip)
    inquorate = {name for name, node in included.answered.items() if not (node.quorate or node.fresh)}
    skippable = find_skippable(included)
    reasons = dict[str, tuple[Reason, ...]]()
    for strategy in ("live", "restart") if _can_restart_help(included) else ("live",):
        candidates = []
        planner_args = {"force": force, "fast": fast}
        for name in sorted(layouts, key=lambda name: name != first):
            failover = _plan_with_fewest_skips(
                cluster.toward(layouts[name], skip, strategy), skippable, inquorate, planner_args, needs_steps
            )
            if failover.layout:
                candidates.append(failover)
            else:
                reasons = failover.reasons | reasons
        if candidates:
            return min(candidates, key=lambda failover: _rank_failover(failover, layouts[failover.layout]))
    return Failover(reasons=reasons)


def _rank_failover(failover: Failover, layout: Layout) -> tuple:
    """Return the sort key of a failover, worst drawback first; if gaps remain, more links are better."""
    links = len(layout.links) if failover.gaps else 0
    return len(failover.skip), failover.gaps, not failover.complete, -links


def _can_restart_help(cluster: Cluster) -> bool:
    """Return whether restarting all nodes can help: a daemon is stopped, no node has quorum to lose, and no
    HA watchdog is waiting for quorum.
    """
    nodes = cluster.nodes.values()
    stopped = any(not node.runs and not node.fresh for node in nodes)
    return stopped and not any(node.quorate or node.armed and node.lost_quorum for node in nodes)


def find_skippable(cluster: Cluster) -> set[str]:
    """Return the nodes that may be skipped."""
    quorum = cluster.view.quorum
    total = sum(cluster.votes().values())
    expected = [node.quorum.get("expected") for node in cluster.nodes.values()]
    expected.append(parse_integer(quorum.get("expected_votes")))
    expects_fewer = any(votes is not None and votes < total for votes in expected)
    if expects_fewer or MINORITY_QUORUM_SWITCHES & list_enabled_options(quorum):
        return {name for name, node in cluster.nodes.items() if node.fresh}  # it can form no second side
    return {*cluster.silent, *(name for name, node in cluster.nodes.items() if not node.quorate)}


def _plan_with_fewest_skips(
    cluster: Cluster,
    skippable: set[str],
    inquorate: set[str],
    planner_args: dict[str, Any],
    needs_steps: bool,
) -> Failover:
    """Return the failover to the cluster's layout that skips the fewest nodes, or else its obstacles.

    :param skippable: the nodes that may be skipped. :param inquorate: the nodes without quorum.
    :param planner_args: further arguments of the planner.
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
        new_skips = {}
        for reason in reasons:
            new_skips.update({node: reason for node in _list_nodes_to_skip(reason) if node in remaining})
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

    Depending on the error: the node it names, the nodes with a given file, all groups but the largest, the
    node common to most pairs, or the nodes that a skipped node separates from the others.
    """
    data = reason.data
    if reason.code in CLUSTER_WIDE_ERRORS:
        return []
    if reason.code == "skip-between":
        return list(data["with"])
    if groups := data.get("groups"):
        return sorted(set().union(*groups).difference(max(groups, key=len)))
    if pairs := data.get("pairs"):
        return [collections.Counter(itertools.chain.from_iterable(pairs)).most_common(1)[0][0]]
    if places := data.get("places"):
        return sorted({node for node, _file in places})
    return [node for node in [data.get("node") or data.get("viewer")] if node]


def _check_restores_quorum(view: Topology, inquorate: set[str]) -> Reason | None:
    """Return why an error-free plan restores quorum on no node; None if it does restore it."""
    quorate = {name for name, node in view.members.items() if node.quorate}
    # a node must reach all quorate nodes to join their membership
    disconnected = set[str]().union(*(pair for pair in view.apart(view.goal) if quorate.intersection(pair)))
    groups = view.quorate_groups(view.goal)
    if any(not inquorate or (inquorate - disconnected) & {*group} for group in groups):
        return None
    return Reason(TOO_FEW)
