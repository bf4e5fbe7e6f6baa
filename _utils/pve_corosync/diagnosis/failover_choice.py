"""The choice of the failover that fits the networks that are down. Pure.

A layout fits if it moves everything off those networks, and nothing off a healthy one. The pillar's layouts
that fit come first, then the derived ones, and last the pillar's that move too much: quorum is worth that.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable, Iterator

from pve_corosync.cluster import reach, substitutes
from pve_corosync.cluster.active_layout import runs_links_of
from pve_corosync.cluster.network_usage import Usage
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failover_search import Failover, Reason
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import rank_links
from pve_corosync.tools import datacenter


def choose_failover(diagnosis: Diagnosis, first: str, force: Iterable[str] = ()) -> Failover:
    """Return the failover that connects the nodes again.

    :param first: the layout that wins a tie. :param force: error codes to override.
    """
    defined = {first: diagnosis.layouts[first]} | diagnosis.layouts
    if not diagnosis.failed_networks:
        return diagnosis.search(defined, first, force)
    choice = _Choice(diagnosis, diagnosis.failed_networks)
    return choice.search(choice.list_groups(defined), first, force)


def choose_move(diagnosis: Diagnosis, down: Collection[str], force: Iterable[str] = ()) -> Failover:
    """Return the failover that moves names, migration and replication off some networks, while quorum lasts.

    It is one to the active layout if that fits: its links were moved, and the rest was not.
    """
    choice = _Choice(diagnosis, down)
    sufficient = {name: layout for name, layout in diagnosis.layouts.items() if choice.is_sufficient(layout)}
    groups = choice.list_groups(sufficient)
    if diagnosis.active_layouts and choice.is_sufficient(diagnosis.layout):
        groups = itertools.chain([{diagnosis.layout.name: diagnosis.layout}], groups)
    helpful = ({name: row for name, row in group.items() if choice.is_helpful(row)} for group in groups)
    return choice.search(helpful, diagnosis.wanted, force, needs_steps=False)


def is_sufficient(diagnosis: Diagnosis, layout: str) -> bool:
    """Return whether a layout has names, migration and replication on no network that is down."""
    return _Choice(diagnosis, diagnosis.failed_networks).is_sufficient(diagnosis.layouts[layout])


def try_layout(diagnosis: Diagnosis, layout: str, force: Iterable[str] = ()) -> Failover:
    """Return the run to a layout as it would be now; none if it is refused, or leaves traffic stranded."""
    if not diagnosis.layouts.has(layout) or not is_sufficient(diagnosis, layout):
        return Failover()
    needs_steps = bool(diagnosis.list_inquorate())
    return diagnosis.search({layout: diagnosis.layouts[layout]}, layout, force, needs_steps)


def ends_outage(diagnosis: Diagnosis, layout: str, force: Iterable[str] = ()) -> bool:
    """Return whether reloads to a layout restore quorum and traffic, with no more nodes skipped."""
    failover = try_layout(diagnosis, layout, force)
    if not failover.layout or failover.strategy != "live" or failover.skip_reasons or failover.gaps:
        return False
    return _Choice(diagnosis, diagnosis.failed_networks).has_sound_link(diagnosis.layouts[layout])


def has_traffic_on(diagnosis: Diagnosis, networks: Collection[str]) -> bool:
    """Return whether names, migration or replication are on one of these networks."""
    usage = diagnosis.networks.usage
    return any(usage[name].has_movable_users for name in networks if name in usage)


def list_candidates(diagnosis: Diagnosis, first: str) -> list[Layout]:
    """Return the layouts for the networks that are down, in the order in which they are tried."""
    defined = dict(sorted(diagnosis.layouts.items(), key=lambda item: item[0] != first))
    layouts: list[Layout] = []
    for group in _Choice(diagnosis, diagnosis.failed_networks).list_groups(defined):
        layouts += group.values()
    return layouts


class _Choice:
    """The networks that are down, and what uses each network now."""

    def __init__(self, diagnosis: Diagnosis, down: Collection[str]) -> None:
        self.diagnosis = diagnosis
        self.cluster = diagnosis.topology.cluster
        self.networks = diagnosis.networks
        self.usage = self.networks.usage
        self.down = {*down, *self.networks.down}
        self.suspect = self.down | self.networks.unanswered
        #: the networks that are down, and to which datacenter.cfg sends migration or replication.
        self.pinned = [
            usage for name, usage in self.usage.items() if name in self.down and self._is_pinned(usage)
        ]

    def search(
        self,
        groups: Iterable[dict[str, Layout]],
        first: str,
        force: Iterable[str] = (),
        needs_steps: bool = True,
    ) -> Failover:
        """Return the first failover that brings all nodes back by reloads, else the closest one."""
        defined = self.diagnosis.layouts
        has_fitting = any(map(self.is_suitable, defined.values()))
        candidates = []
        reasons: dict[str, tuple[Reason, ...]] = {}
        for group in groups:
            layouts = {name: layout for name, layout in group.items() if not self._is_in_vain(layout)}
            failover = self.diagnosis.search(layouts, first, force, needs_steps)
            if (
                failover.layout
                and failover.strategy == "live"
                and failover.complete
                and not failover.skip_reasons
                and not failover.gaps
            ):
                return failover
            if failover.layout:
                candidates.append(failover)
            elif layouts.keys() <= {*defined, first} or not (has_fitting or reasons):
                reasons |= failover.reasons
        return min(candidates, key=_rank_failover, default=Failover(reasons=reasons))

    def list_groups(self, defined: dict[str, Layout]) -> Iterator[dict[str, Layout]]:
        """Yield the layouts in groups of equals, the best first."""
        fitting = {name: layout for name, layout in defined.items() if self.is_suitable(layout)}
        yield fitting
        for layout in self.list_derived():
            if layout.name not in defined:
                yield {layout.name: layout}
        yield {name: layout for name, layout in defined.items() if name not in fitting}

    def is_suitable(self, layout: Layout) -> bool:
        return self.is_sufficient(layout) and self.has_sound_link(layout) and not self._is_excessive(layout)

    def has_sound_link(self, layout: Layout) -> bool:
        """Return whether, between any two nodes, a layout has a link on a network that has failed no test.

        That is no use if Corosync prefers an unstable one.
        """
        preferred = layout.links[rank_links({n: link.options for n, link in layout.links.items()})[0]].network
        if preferred in self.networks.unstable and preferred in self.networks.down:
            return False
        networks = {link.network for link in layout.links.values()} - self.networks.unanswered
        return all(
            any(pair not in self.networks.down.get(name, ()) for name in networks)
            for pair in self.diagnosis.topology.pairs
        )

    def is_sufficient(self, layout: Layout) -> bool:
        """Return whether names, migration and replication are on no network that is down with a layout."""
        if layout.name == self.diagnosis.wanted and self.down.intersection(self.networks.left):
            return False
        return layout.primary not in self.suspect and all(_is_abandoned(layout, row) for row in self.pinned)

    def is_helpful(self, layout: Layout) -> bool:
        """Return whether a layout moves at least one of them off a network that is down."""
        if layout.primary in self.suspect:
            return False
        has_names = any(usage.names for name, usage in self.usage.items() if name in self.down)
        return has_names or any(_is_abandoned(layout, row) for row in self.pinned)

    def _is_in_vain(self, layout: Layout) -> bool:
        """Return whether a layout relies on a new link over a routed network that did not answer.

        A firewall may block only ssh there. That is worth a try without any quorum, unless ssh once worked.
        """
        silent = self.networks.unanswered if self.diagnosis.quorate else self.networks.unanswered & self.down
        new = [self.usage[link.network] for link in layout.links.values() if link.network in silent]
        return any(self._is_new(usage) and not _is_abandoned(layout, usage) for usage in new)

    def _is_new(self, usage: Usage) -> bool:
        """Return whether a link on a network would be new: to all, or to a node that is cut off there."""
        lost = self.diagnosis.list_inquorate() if self.diagnosis.quorate else []
        return not usage.links or any(self.networks.is_cut_off(usage.network, name) for name in lost)

    def _is_pinned(self, usage: Usage) -> bool:
        if not usage.names:
            return _has_data_traffic(usage)
        subnets = [datacenter.data_networks(node.datacenter) for node in self.cluster.members.values()]
        return any(datacenter.leads_to(row, usage.addresses.values()) for row in itertools.chain(*subnets))

    def _is_excessive(self, layout: Layout) -> bool:
        for name, usage in self.usage.items():
            if name in self.down:
                continue
            if (
                layout.primary != name
                if usage.names
                else _has_data_traffic(usage) and _is_abandoned(layout, usage)
            ):
                return True
        if any(usage.links for name, usage in self.usage.items() if name in self.down):
            return False
        return not runs_links_of(self.cluster, layout)

    def list_derived(self) -> list[Layout]:
        """Return the derived layouts, the best first.

        They avoid only networks that the pillar's layout uses, since the failback waits for their repair. One
        that an earlier failover has left is still avoided if possible, unless it is known to be up.
        """
        diagnosis = self.diagnosis
        if not diagnosis.may_derive:
            return []
        base = diagnosis.layouts[diagnosis.wanted]
        used = {base.primary, *(link.network for link in base.links.values()), *self.networks.left}
        avoided = self.down & used | {usage.network for usage in self.pinned}
        doubtful = {name for name in self.networks.left if not self._is_up(name)}
        for networks in (avoided | doubtful, avoided):
            layouts = derived_layouts.derive_layouts(base, networks)
            if usable := [layout for layout in layouts if self._can_substitute(layout.via)]:
                return sorted(usable, key=lambda layout: self._rank_layout(layout, base))
        return []

    def _is_up(self, network: str) -> bool:
        """Return whether a network is up wherever it was tested; a console tests only its own paths."""
        states = self.networks.pairs.get(network, {}).values()
        return network not in self.down and reach.NetworkState.UP in states

    def _can_substitute(self, network: str) -> bool:
        if not network or self._is_up(network):
            return True
        is_apart = all(substitutes.can_replace(self.cluster, network, failed) for failed in self.down)
        return is_apart and network not in self.down

    def _rank_layout(self, layout: Layout, base: Layout) -> tuple[bool, ...]:
        """Return the drawbacks of the substitute network, the worst first."""
        usage = self.usage.get(layout.via) or Usage("")
        takes_names = layout.primary != base.primary
        is_up = self._is_up(layout.via)
        drawbacks = substitutes.rank_substitute(self.cluster, usage, self.down, takes_names, is_up)
        return layout.via in self.suspect, *drawbacks


def _rank_failover(failover: Failover) -> tuple:
    return failover.strategy != "live", len(failover.skip), failover.gaps, not failover.complete


def _has_data_traffic(usage: Usage) -> bool:
    return usage.migration or usage.replication


def _is_abandoned(layout: Layout, usage: Usage) -> bool:
    return not set(layout.abandoned_addresses).isdisjoint(usage.addresses.values())
