"""Which failover status names now, and why. Pure.

Every failover that is named has been planned on the cluster as it is. The watch and ``corosync.failover``
without a layout ask the same function, so they cannot disagree with status.
"""

from __future__ import annotations

import collections
import itertools
from dataclasses import dataclass, replace
from typing import Literal

from pve_corosync.cluster import absent_members
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.quorum_loss import predict_loss
from pve_corosync.diagnosis import failover_choice
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failover_search import CUT_OFF, Failover, Reason, find_skippable
from pve_corosync.messages import format_message


@dataclass(frozen=True)
class Advice:
    """What a failover has to restore, and the failover that does."""

    #: ``traffic`` stands for names, migration and replication; "" if no failover is needed.
    need: Literal["quorum", "traffic", ""] = ""
    down: tuple[str, ...] = ()  #: the networks that are down and in use
    failover: Failover = Failover()  #: without a layout if none is needed, or none helps
    #: the unstable networks that Corosync sends on, if no other is better: only their repair helps.
    irreplaceable: tuple[str, ...] = ()

    def describe(self) -> str:
        """Return the reason, as part of a sentence."""
        if self.down:
            return format_message("advice/down", networks=list(self.down))
        return format_message("advice/quorum" if self.need else "advice/none")


def advise_failover(diagnosis: Diagnosis) -> Advice:
    """Return the failover for all nodes; if none joins them all, that for the largest group with quorum."""
    advice = _advise_all(diagnosis)
    joined = _count_joined(diagnosis, advice.failover)
    if advice.need != "quorum" or advice.irreplaceable or joined == len(diagnosis.nodes):
        return advice
    for lost in _list_minorities(diagnosis):
        rest = _advise_all(diagnosis.without(lost))
        failover = rest.failover
        # between the same nodes it is as good, and may use a network that only the others have lost
        is_as_good = set(failover.skip) == set(advice.failover.skip) and joined
        is_better = _count_joined(diagnosis, failover) > joined
        if failover.layout and failover.strategy == "live" and (is_better or is_as_good):
            known = {node: why for node, why in advice.failover.skip_reasons.items() if node in lost}
            reasons = {node: _explain_loss(diagnosis, node) for node in lost} | known | failover.skip_reasons
            return replace(rest, failover=replace(failover, skip_reasons=reasons))
    return advice


def _advise_all(diagnosis: Diagnosis) -> Advice:
    down = tuple(diagnosis.failed_networks)
    if diagnosis.is_split():
        position = locate(diagnosis.observed.as_seen_by(*diagnosis.with_quorum), diagnosis.layouts)
        first = position.current if position.active else diagnosis.wanted
        return Advice("quorum", down, failover_choice.choose_failover(diagnosis, first))
    if diagnosis.networks.disturbing:  # writes stall, so even a move of the names would hang
        return Advice("quorum", down, irreplaceable=tuple(diagnosis.networks.disturbing))
    # what is down only toward a node that does not answer needs a failover from that node's console
    if failover_choice.has_traffic_on(diagnosis, diagnosis.networks.failed):
        # the nodes refuse to move their names out of the reach of an absent member
        faults = absent_members.find_faults(diagnosis.networks)
        failover = failover_choice.choose_move(diagnosis, [*down, *faults])
        if faults and not failover.layout:
            failover = failover_choice.choose_move(diagnosis, down)
        return Advice("traffic", down, failover)
    return Advice("", down)


def find_stalling_minority(diagnosis: Diagnosis) -> list[str]:
    """Return the nodes without which the others keep quorum, on paths that were measured as sound."""
    view = diagnosis.networks
    minority = _cover_pairs([*itertools.chain(*view.disturbing.values())], {*diagnosis.nodes})
    loss = predict_loss(view.cluster, *map(view.cluster.node, minority))
    if not loss or loss.losers or len(loss.others) < 2:
        return []
    paths = itertools.product(view.disturbing, itertools.combinations(loss.others, 2))
    return minority if all(view.is_up(*path) and view.measure(*path) for path in paths) else []


def _explain_loss(diagnosis: Diagnosis, node: str) -> Reason:
    return Reason("corosync-stopped" if node in diagnosis.stopped_on else CUT_OFF)


def _count_joined(diagnosis: Diagnosis, failover: Failover) -> int:
    """Return how many of the nodes that answer have quorum after a failover; 0 if gaps remain."""
    if not failover.layout or failover.gaps:
        return 0
    return len(diagnosis.nodes.keys() - set(failover.skip))


def _list_minorities(diagnosis: Diagnosis) -> list[list[str]]:
    """Return the groups of nodes without which some network connects the others, the smallest first."""
    skippable = find_skippable(diagnosis.observed.without(diagnosis.skip))
    groups = [_cover_pairs(pairs, skippable) for pairs in diagnosis.networks.down.values()]
    if diagnosis.quorate:
        for lost in (diagnosis.list_inquorate(), diagnosis.list_outsiders()):
            groups.append([name for name in lost if name in skippable])
    votes = diagnosis.topology.votes
    minorities = []
    for group in sorted(groups, key=len):
        remaining = sum(votes.get(name, 0) for name in diagnosis.nodes if name not in group)
        if group and group not in minorities and (diagnosis.quorate or 2 * remaining > sum(votes.values())):
            minorities.append(group)
    return minorities


def _cover_pairs(pairs: list[tuple[str, str]], skippable: set[str]) -> list[str]:
    """Return few skippable nodes such that each pair has one of them; none if that is impossible."""
    chosen: list[str] = []
    while pairs:
        counts = collections.Counter(name for name in itertools.chain(*pairs) if name in skippable)
        if not counts:
            return []
        chosen.append(max(sorted(counts, reverse=True), key=counts.__getitem__))
        pairs = [pair for pair in pairs if chosen[-1] not in pair]
    return sorted(chosen)
