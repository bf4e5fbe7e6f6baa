"""Which failover helps now, and why. Pure.

The failover that helps depends on which networks have failed, and a suggested command must not be refused
when the operator types it. So each failover is planned on the observed cluster before it is suggested. This
file decides what must be restored: quorum, or only node names, migration and replication. If no failover
reconnects all nodes, it tries again without a minority of them. ``failover_choice.py`` sorts the pillar's
layouts and the derived layouts into groups, by how well they fit the failure. ``failover_search.py`` runs the
planner on each layout of a group, and finds the nodes that must be skipped.

Status and the watch with ``failover: auto`` both get their failover from :func:`advise_failover`.
``corosync.failover`` without a layout prefers the usual layout, and takes this advice only if that layout
would not end the outage; see ``run/layout_choice.py``.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Collection
from dataclasses import dataclass, replace
from typing import Literal

from pve_corosync.cluster import absent_members
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.majority import has_votes
from pve_corosync.cluster.networks.reach import NetworkView
from pve_corosync.diagnosis import failover_choice
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failover_search import CUT_OFF, Failover, Reason, find_skippable
from pve_corosync.messages import format_message


@dataclass(frozen=True)
class Advice:
    """What a failover has to restore, and the failover that restores it."""

    #: what a failover must restore: ``quorum``, or only the ``traffic`` of node names, migration and
    #: replication; "" if no failover is needed.
    need: Literal["quorum", "traffic", ""] = ""
    down: tuple[str, ...] = ()  #: the networks that are down and in use
    failover: Failover = Failover()  #: its ``layout`` is "" if no failover is needed, or no failover helps
    #: the unstable networks on which Corosync sends, if no other network is better. Only a repair helps then.
    irreplaceable: tuple[str, ...] = ()

    def describe(self) -> str:
        """Return why a failover is needed or not, as part of a sentence."""
        if self.down:
            return format_message("advice/down", networks=list(self.down))
        return format_message("advice/quorum" if self.need else "advice/none")


def advise_failover(diagnosis: Diagnosis) -> Advice:
    """Return what the cluster needs, and the failover that helps.

    If no failover gives quorum to all nodes, the advice is the failover for the largest group that can have
    quorum.
    """
    advice = _advise_all(diagnosis)
    joined = _count_joined(diagnosis, advice.failover)
    if advice.need != "quorum" or advice.irreplaceable or joined == len(diagnosis.nodes):
        # Below, a failover is sought that skips a minority of the nodes to give quorum to the rest. That is
        # useless if quorum is not the problem, if only repairing the network helps, or if the failover for
        # the whole cluster already connects all nodes.
        return advice
    for lost in _list_minorities(diagnosis):
        rest = _advise_all(diagnosis.without(lost))
        failover = rest.failover
        # ``failover`` was searched with the nodes ``lost`` left out from the start, ``advice.failover`` with
        # them. If both end up skipping the same nodes, prefer ``failover``: it may use a network that is down
        # only toward the skipped nodes.
        is_as_good = set(failover.skip) == set(advice.failover.skip) and joined
        is_better = _count_joined(diagnosis, failover) > joined
        if failover.layout and failover.strategy == "live" and (is_better or is_as_good):
            known = {node: why for node, why in advice.failover.skip_reasons.items() if node in lost}
            reasons = {node: _explain_loss(diagnosis, node) for node in lost} | known | failover.skip_reasons
            return replace(rest, failover=replace(failover, skip_reasons=reasons))
    return advice


def _advise_all(diagnosis: Diagnosis) -> Advice:
    """Return the advice for all nodes of a diagnosis.

    If that advice leaves nodes without quorum, :func:`advise_failover` may call this again for diagnoses that
    each leave out a minority of the nodes.
    """
    down = tuple(diagnosis.failed_networks)
    if diagnosis.is_split():
        position = locate(diagnosis.observed.as_seen_by(*diagnosis.with_quorum), diagnosis.layouts)
        first = position.current if position.active else diagnosis.wanted
        failover = failover_choice.choose_failover(diagnosis, first)
        if not _delays_stop(diagnosis, failover):
            return Advice("quorum", down, failover)
    # Corosync sends on an unstable network, and no other network is better. Advise no failover: writes stall,
    # so even a move of the node names would hang.
    if diagnosis.networks.disturbing:
        return Advice("quorum", down, irreplaceable=tuple(diagnosis.networks.disturbing))
    # Advise a move if names, migration or replication are on a failed network. A network that is down only
    # toward an unreachable node does not count, because that fault needs a failover from the node's console.
    if failover_choice.has_traffic_on(diagnosis, diagnosis.networks.failed):
        # Also avoid the networks that are down toward a skipped or unreachable member. The nodes refuse to
        # move their names to such a network.
        faults = absent_members.find_faults(diagnosis.networks)
        failover = failover_choice.choose_move(diagnosis, [*down, *faults])
        if faults and not failover.layout:
            failover = failover_choice.choose_move(diagnosis, down)
        return Advice("traffic", down, failover)
    return Advice("", down)


def _delays_stop(diagnosis: Diagnosis, failover: Failover) -> bool:
    """Return whether a failover has no better link for the stalling paths, and a minority can be stopped."""
    view = diagnosis.networks
    if not failover.layout or not view.disturbing:
        return False
    stalling = {*itertools.chain(*view.disturbing.values())}
    for name in diagnosis.list_networks(failover.layout):
        if stalling.isdisjoint([*view.cut.get(name, ()), *view.unstable.get(name, ())]):
            return False
    return _can_do_without(view, _cover_pairs([*stalling], {*diagnosis.nodes}))


def find_stalling_minority(diagnosis: Diagnosis, silent: Collection[str] = ()) -> list[str]:
    """Return the few nodes whose unstable paths stall the writes of the whole cluster.

    If the paths of too many nodes are unstable, return the few that have no stable link to move to, provided
    that the other nodes can fail over after the stop of these.

    Return an empty list unless at least two other nodes would keep quorum without these nodes, over paths
    that were measured as stable.

    :param silent: Members that do not answer, and are at one end of such a path.
    """
    view = diagnosis.networks
    paths = [*view.disturbing.values(), *(absent_members.find_stalling(view).values() if silent else ())]
    stalling = [*itertools.chain(*paths)]
    if _can_do_without(view, minority := _cover_pairs(stalling, {*diagnosis.nodes, *silent})):
        return minority
    served = {pair for name, pairs in view.linked.items() for pair in pairs if view.is_up(name, pair)}
    stuck = _cover_pairs([pair for pair in stalling if pair not in served], {*diagnosis.nodes})
    if _can_do_without(view, stuck) and _can_fail_over(diagnosis.without(stuck)):
        return stuck
    return []


def _can_fail_over(diagnosis: Diagnosis) -> bool:
    """Return whether a failover helps that needs no restart of Corosync."""
    failover = advise_failover(diagnosis).failover
    return bool(failover.layout) and failover.strategy == "live"


def needs_failover(diagnosis: Diagnosis, stopped: Collection[str]) -> bool:
    """Return whether Corosync would still send on an unstable path after the stop of these nodes."""
    return any(map(set(stopped).isdisjoint, itertools.chain(*diagnosis.networks.disturbing.values())))


def _can_do_without(view: NetworkView, minority: list[str]) -> bool:
    # Count the votes, because the daemons report no membership while the loss keeps changing it.
    others = [name for name in view.topology.running if name not in minority]
    has_device = all(view.cluster.node(name).quorum.get("qdevice_votes") for name in others)
    for pair in itertools.combinations(sorted(others), 2):
        # The other nodes may have left the unstable network, so any link of theirs counts.
        measured = {name for name, pairs in view.linked.items() if pair in pairs and view.measure(name, pair)}
        if not measured >= view.disturbing.keys() or not any(view.is_up(name, pair) for name in measured):
            return False
    return bool(minority) and len(others) > 1 and has_votes(view.cluster, others, has_device)


def _explain_loss(diagnosis: Diagnosis, node: str) -> Reason:
    return Reason("corosync-stopped" if node in diagnosis.stopped_on else CUT_OFF)


def _count_joined(diagnosis: Diagnosis, failover: Failover) -> int:
    """Return how many of the answering nodes take part in a failover, and so have quorum afterwards.

    Return 0 if the failover has no layout, or leaves some pair of nodes without a working link.
    """
    if not failover.layout or failover.gaps:
        return 0
    return len(diagnosis.nodes.keys() - set(failover.skip))


def _list_minorities(diagnosis: Diagnosis) -> list[list[str]]:
    """Return the groups of nodes that a failover could skip to connect the rest, the smallest group first."""
    skippable = find_skippable(diagnosis.observed.without(diagnosis.skip))
    groups = [_cover_pairs(pairs, skippable) for pairs in diagnosis.networks.down.values()]
    if diagnosis.quorate:
        for lost in (diagnosis.list_inquorate(), diagnosis.list_outsiders()):
            groups.append([name for name in lost if name in skippable])
    votes = diagnosis.topology.votes
    minorities = []
    for group in sorted(groups, key=len):
        remaining = sum(votes.get(name, 0) for name in diagnosis.nodes if name not in group)
        can_rest_have_quorum = diagnosis.quorate or 2 * remaining > sum(votes.values())
        if group and group not in minorities and can_rest_have_quorum:
            minorities.append(group)
    return minorities


def _cover_pairs(pairs: list[tuple[str, str]], skippable: set[str]) -> list[str]:
    """Return a small set of skippable nodes that includes a node of each pair; [] if there is no such set."""
    chosen: list[str] = []
    while pairs:
        counts = collections.Counter(name for name in itertools.chain(*pairs) if name in skippable)
        if not counts:
            return []
        # On a tie, the last name in alphabetical order wins.
        most_frequent = max(sorted(counts, reverse=True), key=counts.__getitem__)
        chosen.append(most_frequent)
        pairs = [pair for pair in pairs if most_frequent not in pair]
    return sorted(chosen)
