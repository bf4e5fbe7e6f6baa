"""The choice of the failover that fits the networks that are down. Pure.

A layout fits if it moves everything off those networks, and nothing off a healthy one. The pillar's layouts
that fit come first, then the derived ones, and last the pillar's that move too much: quorum is worth that.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from pve_corosync.cluster import reach
from pve_corosync.cluster.usage import Usage, find_usage
from pve_corosync.diagnosis.case import Diagnosis
from pve_corosync.diagnosis.failover import Failover, Reason
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout


def choose_failover(case: Diagnosis, first: str, force: Iterable[str] = ()) -> Failover:
    """Return the failover that connects the nodes again.

    :param first: the layout that counts before its equals. :param force: codes that refuse nothing.
    """
    spelled = {first: case.layouts[first]} | case.layouts
    if not case.dead:
        return case.search(spelled, first, force)
    return _Choice(case, case.dead).search(spelled, first, force)


def choose_move(case: Diagnosis, down: Collection[str]) -> Failover:
    """Return the failover that moves names, migration and replication off some networks, while quorum lasts.

    It is one to the active layout if that fits: its links were moved, and the rest was not.
    """
    choice = _Choice(case, down)
    if case.other and choice.moves_enough(case.layout):
        return Failover(case.other, skip=tuple(case.skip))
    spelled = {name: layout for name, layout in case.layouts.items() if choice.moves_enough(layout)}
    return choice.search(spelled, case.wanted)


def has_traffic_on(case: Diagnosis, networks: Collection[str]) -> bool:
    """Tell whether names, migration or replication are on one of these networks."""
    usage = find_usage(case.view.cluster)
    return any(usage[name].has_movable_users for name in networks if name in usage)


def list_candidates(case: Diagnosis, first: str) -> list[Layout]:
    """Return the layouts for the links that are down, in the order in which they are tried."""
    spelled = dict(sorted(case.layouts.items(), key=lambda item: item[0] != first))
    layouts: list[Layout] = []
    for group in _Choice(case, case.dead).list_groups(spelled):
        layouts += group.values()
    return layouts


class _Choice:
    """The networks that are down, and what uses each network now."""

    def __init__(self, case: Diagnosis, down: Collection[str]) -> None:
        self.case = case
        self.cluster = case.view.cluster
        self.down = set(down)
        self.usage = find_usage(self.cluster)

    def search(self, spelled: dict[str, Layout], first: str, force: Iterable[str] = ()) -> Failover:
        """Return the first failover that brings all nodes back by reloads, else the closest one."""
        has_fitting = any(map(self.fits, spelled.values()))
        ways = []
        reasons: dict[str, tuple[Reason, ...]] = {}
        for layouts in self.list_groups(spelled):
            way = self.case.search(layouts, first, force)
            if way.layout and way.strategy == "live" and way.complete and not way.price and not way.gaps:
                return way
            if way.layout:
                ways.append(way)
            elif layouts.keys() <= spelled.keys() or not (has_fitting or reasons):
                reasons |= way.reasons
        return min(ways, key=_rank_way, default=Failover(reasons=reasons))

    def list_groups(self, spelled: dict[str, Layout]) -> Iterator[dict[str, Layout]]:
        """Yield the layouts in groups of equals, the best first."""
        fitting = {name: layout for name, layout in spelled.items() if self.fits(layout)}
        yield fitting
        for layout in self.list_derived():
            if layout.name not in spelled:
                yield {layout.name: layout}
        yield {name: layout for name, layout in spelled.items() if name not in fitting}

    def fits(self, layout: Layout) -> bool:
        return self.moves_enough(layout) and not self._moves_too_much(layout)

    def moves_enough(self, layout: Layout) -> bool:
        """Tell whether names, migration and replication are on no network that is down with a layout."""
        pinned = [usage for usage in self.usage.values() if usage.network in self.down and _has_data(usage)]
        return layout.primary not in self.down and all(row.names or _leaves(layout, row) for row in pinned)

    def _moves_too_much(self, layout: Layout) -> bool:
        for name, usage in self.usage.items():
            if name in self.down:
                continue
            if layout.primary != name if usage.names else _has_data(usage) and _leaves(layout, usage):
                return True
        if any(usage.links for name, usage in self.usage.items() if name in self.down):
            return False
        return not self.cluster.runs_links_of(layout)

    def list_derived(self) -> list[Layout]:
        """Return the derived layouts, the best first.

        A network that an earlier failover has left is still avoided if possible, unless it is known to be up.
        """
        case = self.case
        if not case.may_derive:
            return []
        left = {
            name
            for name, usage in self.usage.items()
            if _leaves(case.layout, usage) and not self._is_up(name)
        }
        home = case.layouts[case.wanted]
        layouts = derived_layouts.derive_layouts(home, self.down | left) or derived_layouts.derive_layouts(
            home, self.down
        )
        usable = [layout for layout in layouts if self._can_step_in(layout.via)]
        return sorted(usable, key=lambda layout: self._rank_layout(layout, home))

    def _is_up(self, network: str) -> bool:
        pings = reach.read_pings(self.cluster, self.usage[network])
        return network in self.case.up() or (bool(pings) and all(pings.values()))

    def _can_step_in(self, network: str) -> bool:
        return not network or all(reach.can_replace(self.cluster, network, failed) for failed in self.down)

    def _rank_layout(self, layout: Layout, home: Layout) -> tuple[bool, ...]:
        """Return what speaks against the network that steps in, the worst first.

        Bulk traffic delays Corosync's token, so a network that is Corosync's alone is the last for the names.
        One that is in use is known to connect the nodes.
        """
        usage = self.usage.get(layout.via) or Usage("")
        is_dedicated = bool(usage.links) and not (usage.has_movable_users or usage.has_fixed_users)
        return (
            not usage.is_used and not (layout.via and self._is_up(layout.via)),
            is_dedicated and layout.primary != home.primary,
            not usage.names,
            not _has_data(usage),
            usage.ceph,
        )


def _rank_way(way: Failover) -> tuple:
    return way.strategy != "live", len(way.skip), way.gaps, not way.complete


def _has_data(usage: Usage) -> bool:
    return usage.migration or usage.replication


def _leaves(layout: Layout, usage: Usage) -> bool:
    return not set(layout.left).isdisjoint(usage.addresses.values())
