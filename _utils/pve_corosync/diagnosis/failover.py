"""The search for a failover: to which layout, by which strategy, and without whom. Pure.

An error about a node is a price, not a veto: the layout is tried again without that node, until it works or
the votes run out. Of several ways the one that skips the fewest nodes wins. A reload comes before a restart.

Nobody is skipped where that could end with quorum on two sides: neither a node that has quorum now, nor any
node of a cluster in which less than a majority of all votes can be enough.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.topology import Topology
from pve_corosync.conf.start import switched_on
from pve_corosync.findings import Finding, errors
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import whole
from pve_corosync.plan import planner
from pve_corosync.plan.plan import Plan

#: errors that do not go away without the nodes that they name.
OF_ALL = (
    "absent-cut goal-cannot-carry primary-dead quorate-halves run-busy skip-no-quorum skip-runs skip-unknown"
).split()
#: switches of votequorum with which a minority can have quorum (votequorum(5)).
LOOSE = {"two_node", "last_man_standing", "allow_downscale"}
#: reasons that are no findings: the layout is active already; it connects too few votes.
ACTIVE = "layout-active"
TOO_FEW = "votes-too-few"


@dataclass(frozen=True)
class Reason:
    """Why a node is skipped, or a layout does not help."""

    code: str
    data: dict[str, Any] = field(default_factory=dict)
    #: the finding that has this code and data, if one has.
    finding: Finding | None = None


@dataclass(frozen=True)
class Failover:
    layout: str = ""  #: none if no layout helps
    strategy: str = "live"
    skip: tuple[str, ...] = ()  #: all nodes to skip, those that were given first
    price: dict[str, Reason] = field(default_factory=dict)  #: why each of the others is skipped
    gaps: int = 0  #: pairs of nodes that will not see each other directly
    complete: bool = False  #: whether the layout is reached at the end
    #: ``{layout: what is in its way}``, if none helps
    reasons: dict[str, tuple[Reason, ...]] = field(default_factory=dict)


def search(
    layouts: dict[str, Layout],
    cluster: Cluster,
    first: str,
    *,
    skip: Sequence[str] = (),
    force: Collection[str] = (),
    fast: dict[str, Any] | None = None,
) -> Failover:
    """Return the best failover.

    :param layouts: ``{name: layout}``, resolved. :param first: the one that counts before its equals.
    :param skip: nodes that are skipped anyway.
    :param force: codes that refuse nothing. :param fast: as for ``plan.planner.plan``.
    """
    rest = cluster.without(skip)
    lost = {name for name, node in rest.answered.items() if not (node.quorate or node.fresh)}
    free = _skippable(rest)
    reasons = dict[str, tuple[Reason, ...]]()
    for strategy in ("live", "restart") if _may_restart(rest) else ("live",):
        ways = []
        how = {"force": force, "fast": fast}
        for name in sorted(layouts, key=lambda name: name != first):
            way = _with_most(cluster.toward(layouts[name], skip, strategy), free, lost, how)
            if way.layout:
                ways.append(way)
            else:
                reasons = way.reasons | reasons
        if ways:
            return min(ways, key=lambda way: _cost(way, layouts[way.layout]))
    return Failover(reasons=reasons)


def _cost(way: Failover, layout: Layout) -> tuple:
    """Return what speaks against a way, the worst first; if nodes stay apart, more links are better."""
    return len(way.skip), way.gaps, not way.complete, -len(layout.links) if way.gaps else 0


def _may_restart(cluster: Cluster) -> bool:
    """Tell whether a restart of all can help: a daemon is stopped, nobody has quorum to lose, and no HA
    watchdog waits for it."""
    nodes = cluster.nodes.values()
    stopped = any(not node.runs and not node.fresh for node in nodes)
    return stopped and not any(node.quorate or node.armed and node.lost_quorum for node in nodes)


def _skippable(cluster: Cluster) -> set[str]:
    """Return the nodes that may be skipped."""
    quorum = cluster.view.quorum
    total = sum(cluster.votes().values())
    expected = [node.quorum.get("expected") for node in cluster.nodes.values()]
    expected.append(whole(quorum.get("expected_votes")))
    if LOOSE & switched_on(quorum) or any(votes is not None and votes < total for votes in expected):
        return set()
    return {*cluster.silent, *(name for name, node in cluster.nodes.items() if not node.quorate)}


def _with_most(cluster: Cluster, free: set[str], lost: set[str], how: dict[str, Any]) -> Failover:
    """Return the failover to the cluster's layout that skips the fewest nodes, else what is in its way.

    :param free: the nodes that may be skipped. :param lost: those without quorum. :param how: more for the
        plan.
    """
    name = cluster.layout.name
    price = dict[str, Reason]()
    first: tuple[Reason, ...] = ()
    while True:
        plan = planner.plan(cluster, **how)
        refused = errors(plan.findings, how["force"])
        reasons = tuple(Reason(item["code"], item["data"], item) for item in refused)
        first = first or reasons
        left = free - {*cluster.skip}
        more = {}
        for reason in reasons:
            more.update({node: reason for node in named(reason) if node in left})
        if not more:
            break
        price |= more
        cluster = cluster.toward(cluster.layout, [*cluster.skip, *more], cluster.strategy)
    if reasons:
        return Failover(reasons={name: first})
    view = Topology(planner.aimed(cluster))
    view = view.started() if plan.strategy == "restart" else view
    if useless := _useless(plan, view, lost):
        return Failover(reasons={name: first or (useless,)})
    gaps = len(view.apart(view.goal))
    return Failover(name, plan.strategy, cluster.skip, price, gaps, plan.complete)


def named(reason: Reason) -> list[str]:
    """Return the nodes without which an error goes away.

    It is the one that the error is about; those that have a file; all groups of nodes but the largest; the
    node that most pairs have in common; or those that a skipped node keeps from the others.
    """
    data = reason.data
    if reason.code in OF_ALL:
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


def _useless(plan: Plan, view: Topology, lost: set[str]) -> Reason | None:
    """Return why a plan that nothing refuses brings quorum to none of those without, None if it does."""
    # a derived layout may move names or migration, and no link
    moves_more = view.layout.avoids and view.joined and not view.cluster.is_active(view.layout)
    if not plan.steps and not moves_more:
        return Reason(ACTIVE)
    have = {name for name, node in view.members.items() if node.quorate}
    # who does not see all of those with quorum cannot be a member beside them
    apart = set[str]().union(*(pair for pair in view.apart(view.goal) if have.intersection(pair)))
    groups = view.quorate_groups(view.goal)
    return None if any(not lost or (lost - apart) & {*group} for group in groups) else Reason(TOO_FEW)
