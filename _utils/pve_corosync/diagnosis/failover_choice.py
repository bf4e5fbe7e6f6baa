"""The choice of the failover that fits the networks that are down. Pure.

A layout fits if it moves everything off those networks, and nothing off a healthy one. The pillar's layouts
that fit come first, then the derived ones, and last the pillar's that move too much: quorum is worth that.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from pve_corosync.cluster import reach, substitutes
from pve_corosync.cluster.active_layout import runs_links_of
from pve_corosync.cluster.network_usage import Usage, find_usage
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failover_search import Failover, Reason
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout


def choose_failover(diagnosis: Diagnosis, first: str, force: Iterable[str] = ()) -> Failover:
    """Return the failover that connects the nodes again.

    :param first: the layout that wins a tie. :param force: error codes to override.
    """
    defined = {first: diagnosis.layouts[first]} | diagnosis.layouts
    if not diagnosis.down_networks:
        return diagnosis.search(defined, first, force)
    return _Choice(diagnosis, diagnosis.down_networks).search(defined, first, force)


def choose_move(diagnosis: Diagnosis, down: Collection[str]) -> Failover:
    """Return the failover that moves names, migration and replication off some networks, while quorum lasts.

    It is one to the active layout if that fits: its links were moved, and the rest was not.
    """
    choice = _Choice(diagnosis, down)
    if diagnosis.active_layout and choice.is_sufficient(diagnosis.layout):
        return Failover(diagnosis.active_layout, skip=tuple(diagnosis.skip))
    defined = {name: layout for name, layout in diagnosis.layouts.items() if choice.is_sufficient(layout)}
    return choice.search(defined, diagnosis.wanted)


def has_traffic_on(diagnosis: Diagnosis, networks: Collection[str]) -> bool:
    """Return whether names, migration or replication are on one of these networks."""
    usage = find_usage(diagnosis.topology.cluster)
    return any(usage[name].has_movable_users for name in networks if name in usage)


def list_candidates(diagnosis: Diagnosis, first: str) -> list[Layout]:
    """Return the layouts for the links that are down, in the order in which they are tried."""
    defined = dict(sorted(diagnosis.layouts.items(), key=lambda item: item[0] != first))
    layouts: list[Layout] = []
    for group in _Choice(diagnosis, diagnosis.down_networks).list_groups(defined):
        layouts += group.values()
    return layouts


class _Choice:
    """The networks that are down, and what uses each network now."""

    def __init__(self, diagnosis: Diagnosis, down: Collection[str]) -> None:
        self.diagnosis = diagnosis
        self.cluster = diagnosis.topology.cluster
        self.down = set(down)
        self.usage = find_usage(self.cluster)

    def search(self, defined: dict[str, Layout], first: str, force: Iterable[str] = ()) -> Failover:
        """Return the first failover that brings all nodes back by reloads, else the closest one."""
        has_fitting = any(map(self.is_suitable, defined.values()))
        candidates = []
        reasons: dict[str, tuple[Reason, ...]] = {}
        for layouts in self.list_groups(defined):
            failover = self.diagnosis.search(layouts, first, force)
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
            elif layouts.keys() <= defined.keys() or not (has_fitting or reasons):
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
        return self.is_sufficient(layout) and not self._is_excessive(layout)

    def is_sufficient(self, layout: Layout) -> bool:
        """Return whether names, migration and replication are on no network that is down with a layout."""
        pinned = [
            usage for usage in self.usage.values() if usage.network in self.down and _has_data_traffic(usage)
        ]
        return layout.primary not in self.down and all(
            row.names or _is_abandoned(layout, row) for row in pinned
        )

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

        A network that an earlier failover has left is still avoided if possible, unless it is known to be up.
        """
        diagnosis = self.diagnosis
        if not diagnosis.may_derive:
            return []
        abandoned = {
            name
            for name, usage in self.usage.items()
            if _is_abandoned(diagnosis.layout, usage) and not self._is_up(name)
        }
        base = diagnosis.layouts[diagnosis.wanted]
        layouts = derived_layouts.derive_layouts(
            base, self.down | abandoned
        ) or derived_layouts.derive_layouts(base, self.down)
        usable = [layout for layout in layouts if self._can_substitute(layout.via)]
        return sorted(usable, key=lambda layout: self._rank_layout(layout, base))

    def _is_up(self, network: str) -> bool:
        pings = reach.read_pings(self.cluster, self.usage[network])
        return network in self.diagnosis.list_up_networks() or (bool(pings) and all(pings.values()))

    def _can_substitute(self, network: str) -> bool:
        return not network or all(
            substitutes.can_replace(self.cluster, network, failed) for failed in self.down
        )

    def _rank_layout(self, layout: Layout, base: Layout) -> tuple[bool, ...]:
        """Return the drawbacks of the substitute network, the worst first.

        Bulk traffic delays Corosync's token, so a network that is Corosync's alone is the last for the names.
        One that is in use is known to connect the nodes.
        """
        usage = self.usage.get(layout.via) or Usage("")
        is_dedicated = bool(usage.links) and not (usage.has_movable_users or usage.has_fixed_users)
        return (
            not usage.is_used and not (layout.via and self._is_up(layout.via)),
            is_dedicated and layout.primary != base.primary,
            not usage.names,
            not _has_data_traffic(usage),
            usage.ceph,
        )


def _rank_failover(failover: Failover) -> tuple:
    return failover.strategy != "live", len(failover.skip), failover.gaps, not failover.complete


def _has_data_traffic(usage: Usage) -> bool:
    return usage.migration or usage.replication


def _is_abandoned(layout: Layout, usage: Usage) -> bool:
    return not set(layout.abandoned_addresses).isdisjoint(usage.addresses.values())
