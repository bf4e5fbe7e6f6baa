"""The choice of the layout that fits the networks that are down. Pure.

Several layouts may end an outage, but a failover should move no more than it must. A layout *fits* if it
moves everything off the failed networks, and nothing off a healthy network. ``advice.py`` asks this file for
a failover, and this file hands the layouts to ``failover_search.py`` in this order:

- the pillar's layouts that fit;
- the derived layouts;
- the pillar's other layouts, because quorum is worth moving too much. This group also has the layouts that
  would apply an edit of the pillar, or return to a network that the operator has left for maintenance.

In an outage, a layout that leaves Corosync on a slow network comes after the layouts with a stable network.
A layout that needs a link whose port has failed its last test comes after all others, but is still tried.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable, Iterator
from functools import cached_property

from pve_corosync.cluster.layouts.active_layout import runs_links_of
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.cluster.networks import reach, substitutes
from pve_corosync.cluster.networks.network_usage import Usage
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failover_search import Failover, Reason
from pve_corosync.history.journal import find_unfinished_run
from pve_corosync.pillar import derived_layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.report import PastRun
from pve_corosync.tools import datacenter

#: seconds after which a network whose port test has failed ranks before those that have failed just now, so
#: that the watch tries each of them again.
RETEST_S = 120


def choose_failover(diagnosis: Diagnosis, first: str, force: Iterable[str] = ()) -> Failover:
    """Return the failover that connects the nodes again, or else the obstacles that prevent it.

    :param first: The name of the layout that wins a tie.
    :param force: The error codes to override.
    """
    defined = {first: diagnosis.layouts[first]} | diagnosis.layouts
    if not diagnosis.failed_networks:
        return diagnosis.search(defined, first, force)
    choice = _Choice(diagnosis, diagnosis.failed_networks)
    return choice.search(choice.list_groups(defined), first, force)


def choose_move(diagnosis: Diagnosis, down: Collection[str], force: Iterable[str] = ()) -> Failover:
    """Return the failover that moves names, migration and replication off some networks, while quorum lasts.

    The layout whose links run is tried first if it avoids these networks. In that case an earlier run has
    moved the links, but not the rest. The exception is the pillar's layout with an edit, which may avoid them
    only by a ``primary`` that nobody has applied.

    :param down: The networks to leave.
    """
    choice = _Choice(diagnosis, down)
    sufficient = {name: layout for name, layout in diagnosis.layouts.items() if choice.is_sufficient(layout)}
    groups = choice.list_groups(sufficient)
    running = find_running_layout(diagnosis)
    is_edit = running is diagnosis.layouts.home and diagnosis.layouts.is_edited
    if running and not is_edit and choice.is_sufficient(running):
        groups = itertools.chain([{running.name: running}], groups)
    helpful = ({name: row for name, row in group.items() if choice.is_helpful(row)} for group in groups)
    return choice.search(helpful, diagnosis.wanted, force, needs_steps=False)


def find_running_layout(diagnosis: Diagnosis) -> Layout | None:
    """Return the active layout, or else that of a failover that was stopped in its link change; or None.

    The journal names that layout. Its intermediate links may happen to match another one, so they are only
    the second choice: a derived layout shows in a link on the spare network that the pillar's layout lacks.
    """
    if diagnosis.active_layouts:
        return diagnosis.layout
    choice = _Choice(diagnosis, diagnosis.failed_networks)
    name = (find_unfinished_run(diagnosis.past_runs, diagnosis.now) or PastRun()).get("layout", "")
    if name != diagnosis.wanted and diagnosis.layouts.has(name) and choice.is_safe(diagnosis.layouts[name]):
        return diagnosis.layouts[name]
    added = {*diagnosis.topology.alive()}.difference(diagnosis.list_networks(diagnosis.wanted))
    derived = [layout for layout in choice.list_derived() if layout.via in added]
    return next((layout for layout in derived if runs_links_of(choice.cluster, layout)), None)


def can_help(diagnosis: Diagnosis, down: Collection[str]) -> bool:
    """Return whether any layout moves names, migration or replication off the networks in ``down``.

    A layout counts even if the planner would refuse it now.
    """
    choice = _Choice(diagnosis, down)
    return any(map(choice.is_helpful, [*diagnosis.layouts.values(), *choice.list_derived()]))


def is_sufficient(diagnosis: Diagnosis, layout: str) -> bool:
    """Return whether a layout keeps names, migration and replication off all networks that are down."""
    return _Choice(diagnosis, diagnosis.failed_networks).is_sufficient(diagnosis.layouts[layout])


def try_layout(diagnosis: Diagnosis, layout: str, force: Iterable[str] = ()) -> Failover:
    """Plan a change to one layout on the cluster as it is now, and return the result.

    The result has no layout if the change would be refused, or would leave names, migration or replication on
    a network that is down.
    """
    if not diagnosis.layouts.has(layout) or not is_sufficient(diagnosis, layout):
        return Failover()
    needs_steps = bool(diagnosis.list_inquorate())
    return diagnosis.search({layout: diagnosis.layouts[layout]}, layout, force, needs_steps)


def ends_outage(diagnosis: Diagnosis, layout: str, force: Iterable[str] = ()) -> bool:
    """Return whether a failover to this layout would restore quorum, names, migration and replication.

    The failover must need no restart of Corosync, skip no further node, and have no side effect such as
    applying an edit of the pillar.
    """
    failover = try_layout(diagnosis, layout, force)
    if not failover.layout or failover.strategy != "live" or failover.skip_reasons or failover.gaps:
        return False
    return _Choice(diagnosis, diagnosis.failed_networks).is_safe(diagnosis.layouts[layout])


def has_traffic_on(diagnosis: Diagnosis, networks: Collection[str]) -> bool:
    """Return whether names, migration or replication are on one of these networks."""
    usage = diagnosis.networks.usage
    return any(usage[name].has_movable_users for name in networks if name in usage)


def list_candidates(diagnosis: Diagnosis, first: str) -> list[Layout]:
    """Return the layouts that a failover would try for the networks that are down, in that order.

    :param first: The name of the layout that wins a tie.
    """
    defined = dict(sorted(diagnosis.layouts.items(), key=lambda item: item[0] != first))
    groups = _Choice(diagnosis, diagnosis.failed_networks).list_groups(defined)
    return [layout for group in groups for layout in group.values()]


class _Choice:
    """Rates and orders the layouts for one failure, by what uses each network now.

    :param down: Networks to treat as down, in addition to the networks that the diagnosis has found down.
    """

    def __init__(self, diagnosis: Diagnosis, down: Collection[str]) -> None:
        self.diagnosis = diagnosis
        self.cluster = diagnosis.topology.cluster
        self.networks = diagnosis.networks
        self.usage = self.networks.usage
        self.down = {*down, *self.networks.down}
        self.down_usage = [usage for name, usage in self.usage.items() if name in self.down]
        self.base = diagnosis.layouts.base
        # The layout from which others are derived (``base``) may have a network that the pillar lacks. The
        # diagnosis names such a network by its subnet. If it is down, find its name in ``base`` by address,
        # and mark that name as down too.
        lost = {at for usage in self.down_usage for at in usage.addresses.values()}
        unlisted = self.base.networks.keys() - self.usage.keys()
        self.down |= {name for name in unlisted if not lost.isdisjoint(self.base.networks[name].values())}
        self.suspect = self.down | self.networks.unanswered
        #: the usage of each network that is down, and to which datacenter.cfg sends migration or replication.
        self.pinned = [usage for usage in self.down_usage if self._is_pinned(usage)]

    @cached_property
    def record(self) -> LayoutRecord | None:
        """The layout record that the last run left on the nodes; None if another layout is active now."""
        diagnosis = self.diagnosis
        record = diagnosis.position.record
        if record and diagnosis.active_layouts and record.layout not in diagnosis.active_layouts:
            return None
        return record

    @cached_property
    def announced(self) -> set[str]:
        """The networks that the operator has left on purpose, for maintenance."""
        return set(self.record.list_announced(self.base.networks, self.diagnosis.now) if self.record else ())

    @cached_property
    def too_slow(self) -> set[str]:
        """The networks that a failover should avoid because they are slow and have a Corosync link.

        The set has members only during an outage in which another network may work instead. A new link is up
        within seconds, while forming a membership over a slow network can take longer than HA waits.
        """
        view = self.networks
        slow = {name for name in view.slow if self.usage[name].links}
        others = self.base.networks.keys() - self.suspect - view.unstable.keys()
        return slow if slow and view.is_outage and any(map(self._can_substitute, others)) else set()

    def search(
        self,
        groups: Iterable[dict[str, Layout]],
        first: str,
        force: Iterable[str] = (),
        needs_steps: bool = True,
    ) -> Failover:
        """Search the groups of layouts in order, and return the first failover without any drawback.

        Such a failover needs no restart, skips no further node, connects all nodes and reaches its layout. If
        there is none, return the failover with the mildest drawbacks, or else the obstacles.

        :param groups: Sets of candidates as ``{name: layout}``, the preferred set first.
        :param first: The name of the layout that wins a tie.
        :param needs_steps: Whether to reject a layout that changes no link.
        """
        defined = self.diagnosis.layouts
        has_fitting = any(map(self.is_suitable, defined.values()))
        candidates = []
        reasons: dict[str, tuple[Reason, ...]] = {}
        for group in groups:
            layouts = {name: layout for name, layout in group.items() if not self._is_in_vain(layout)}
            failover = self.diagnosis.search(layouts, first, force, needs_steps)
            connects_all = not failover.skip_reasons and not failover.gaps
            if failover.layout and failover.strategy == "live" and failover.complete and connects_all:
                return failover
            if failover.layout:
                candidates.append(failover)
            elif layouts.keys() <= {*defined, first} or not (has_fitting or reasons):
                # Collect why each layout cannot be used, for the case that no failover is found. Always do so
                # for the pillar's layouts. Do so for a derived layout only if no layout of the pillar passes
                # ``is_suitable``, and no obstacle is known yet.
                reasons |= failover.reasons
        return min(candidates, key=_rank_failover, default=Failover(reasons=reasons))

    def list_groups(self, defined: dict[str, Layout]) -> Iterator[dict[str, Layout]]:
        """Yield groups of equally good layouts, the best group first.

        :param defined: The pillar's layouts to consider. The derived layouts are added here.
        """
        postponed: dict[bool, list[dict[str, Layout]]] = {False: [], True: []}
        for group in self._list_groups_by_fit(defined):
            failed = {name: self.diagnosis.find_failed_ports(layout) for name, layout in group.items()}
            yield {name: layout for name, layout in group.items() if not failed[name]}
            for name in filter(failed.get, group):
                postponed[min(failed[name].values()) < RETEST_S].append({name: group[name]})
        yield from postponed[False] + postponed[True]

    def _list_groups_by_fit(self, defined: dict[str, Layout]) -> Iterator[dict[str, Layout]]:
        fitting = {name: layout for name, layout in defined.items() if self.is_suitable(layout)}
        yield fitting
        for layout in self.list_derived():
            if layout.name not in defined:
                yield {layout.name: layout}
        yield {name: layout for name, layout in defined.items() if name not in fitting}

    def is_suitable(self, layout: Layout) -> bool:
        """Return whether a layout is safe, and moves nothing that the failure does not affect."""
        return self.is_safe(layout) and not self._is_excessive(layout)

    def is_safe(self, layout: Layout) -> bool:
        """Return whether a layout avoids the failed networks, and has no side effect.

        A side effect is, for example, applying a pillar edit or returning to a network under maintenance; see
        :meth:`has_side_effects`. The layout must also have a usable link between any two nodes; see
        :meth:`has_sound_link`.
        """
        ends_fault = self.is_sufficient(layout) and self.has_sound_link(layout)
        return ends_fault and not self.has_side_effects(layout)

    def has_side_effects(self, layout: Layout) -> bool:
        """Return whether a failover to a layout would do more than the failure requires.

        The side effects are: applying an edit of the pillar, returning to a network under maintenance, and
        changing links while writes stall, although new priorities would be enough.
        """
        return (
            self.diagnosis.layouts.applies_edit(layout) or self._ends_work(layout) or self._is_detour(layout)
        )

    def _is_detour(self, layout: Layout) -> bool:
        """Return whether a layout adds or removes links while writes stall, although a working link exists.

        Giving that link the highest priority would be enough to end the stall.
        """
        has_spare = any(self.networks.is_up(link.network) for link in self.base.links.values())
        return bool(self.networks.disturbing) and has_spare and not runs_links_of(self.cluster, layout)

    def _ends_work(self, layout: Layout) -> bool:
        """Return whether a layout returns to a network that the operator has left for maintenance."""
        abandoned = set(layout.abandoned_addresses)
        return any(abandoned.isdisjoint(self.base.networks[name].values()) for name in self.announced)

    def has_sound_link(self, layout: Layout) -> bool:
        """Return whether a layout has, between any two nodes, a link on a network that has failed no test.

        Return False if the layout's preferred link is on an unstable or slow network while a better network
        exists. Corosync would send on the preferred link, so the other links would not help.
        """
        preferred = layout.preferred.network
        if preferred in self.networks.unstable and preferred in self.networks.down:
            return False
        if preferred in self.networks.slow and any(map(self.networks.is_up, self.base.networks)):
            return False
        networks = {link.network for link in layout.links.values()} - self.networks.unanswered
        networks -= self.too_slow
        return all(
            any(pair not in self.networks.down.get(name, ()) for name in networks)
            for pair in self.diagnosis.topology.pairs
        )

    def is_sufficient(self, layout: Layout) -> bool:
        """Return whether a layout keeps names, migration and replication off all networks that are down."""
        if layout.name == self.diagnosis.wanted and self.down.intersection(self.networks.left):
            # Reject the pillar's layout while a network that the failover has left is still down, because the
            # failback would return to that network.
            return False
        if self._list_restored(layout):
            return False
        return layout.primary not in self.suspect and all(row.is_left_by(layout) for row in self.pinned)

    def _list_restored(self, layout: Layout) -> set[str]:
        """Return the networks that are down, and to which a layout would return migration or replication.

        A failover has taken their subnets out of datacenter.cfg. A return to the layout that was the pillar's
        at that time puts them back.
        """
        records = [row for node in self.cluster.members.values() for row in node.replaced_for.items()]
        subnets = [subnet for subnet, owner in records if owner == layout.name]
        return {usage.network for usage in self.down_usage if _is_in_subnets(usage, subnets)}

    def is_helpful(self, layout: Layout) -> bool:
        """Return whether a layout moves any of names, migration and replication off a failed network."""
        if layout.primary in self.suspect or self._list_restored(layout):
            return False
        has_names = any(usage.names for usage in self.down_usage)
        return has_names or any(row.is_left_by(layout) for row in self.pinned)

    def _is_in_vain(self, layout: Layout) -> bool:
        """Return whether a layout relies on a new link over a routed network on which SSH did not answer.

        While the cluster is whole and has quorum, that silence is taken to mean that the link would not
        connect. But a firewall that drops SSH and pings may still pass Corosync's UDP packets. So while a
        node lacks quorum, such a network is ruled out only if it is known to be down or to drop UDP. The run
        tests the link's port before it risks quorum.
        """
        silent = self.networks.unanswered
        if self.diagnosis.is_split() or not self.diagnosis.quorate:
            silent = silent & (self.down | self.networks.filtered)
        new = [self.usage[link.network] for link in layout.links.values() if link.network in silent]
        return any(self._is_new(usage) and not usage.is_left_by(layout) for usage in new)

    def _is_new(self, usage: Usage) -> bool:
        """Return whether a link on a network would be new to some node.

        That is so if the network has no link yet, or if a node outside the quorum reaches no peer on it.
        """
        lost = self.diagnosis.list_inquorate() if self.diagnosis.quorate else []
        return not usage.links or any(self.networks.is_cut_off(usage.network, name) for name in lost)

    def _is_pinned(self, usage: Usage) -> bool:
        """Return whether migration or replication use a network because datacenter.cfg names its subnet."""
        if not usage.names:
            return _has_data_traffic(usage)
        subnets = [datacenter.data_networks(node.datacenter) for node in self.cluster.members.values()]
        return _is_in_subnets(usage, itertools.chain(*subnets))

    def _is_excessive(self, layout: Layout) -> bool:
        """Return whether a layout moves more than the failure requires.

        Such a layout takes names, migration or replication off a working network, or changes the links
        although no failed network has a link.
        """
        for name, usage in self.usage.items():
            if name in self.down:
                continue
            if usage.names:
                is_moved = layout.primary != name
            else:
                is_moved = _has_data_traffic(usage) and usage.is_left_by(layout)
            if is_moved:
                return True
        has_failed_link = any(usage.links for usage in self.down_usage)
        return not has_failed_link and not runs_links_of(self.cluster, layout)

    def list_derived(self) -> list[Layout]:
        """Return the derived layouts that avoid the failed networks, the best first.

        A failed network that nothing uses is not avoided, because the failback waits for the repair of each
        avoided network. A network that an earlier failover has left preferably stays avoided. The list also
        has layouts that return to such a network, in case the cluster needs that network now.

        If only the spare network of the active failover has failed, no layout is derived, because the remedy
        is a failback. But if the pillar has a pending edit, a failback would also apply that edit, which the
        failure does not require. Layouts that avoid the spare network are then derived after all.
        """
        if not self.diagnosis.may_derive:
            return []
        base = self.base
        left = set(self.networks.left)
        avoided = self.down & (base.used_networks | left)
        avoided |= {usage.network for usage in self.pinned}
        avoided |= self._list_restored(base)
        # No network of the normal layout has failed, so a failback would help. But it would also apply a
        # pending pillar edit. As an alternative, derive layouts that avoid the active failover's spare
        # network, if that is down.
        if not avoided and self.diagnosis.layouts.is_edited:
            avoided = self.down & {self.diagnosis.layout.via}
        if not avoided & base.networks.keys():
            return []
        doubtful = {name for name in left if not self._is_up(name)}
        earlier = set(self.record.list_avoided(base.networks) if self.record else ())
        layouts: dict[str, Layout] = {}
        # First derive layouts that also avoid every network which was left earlier. Then allow a return to
        # more and more of those networks: the ones that the layout record avoids, the ones under announced
        # maintenance, and last the ones that are not seen to be up.
        for kept in (doubtful | self.announced | earlier, doubtful | self.announced, doubtful, set()):
            candidates = derived_layouts.derive_layouts(base, avoided | kept)
            if any(layout.preferred.network in self.too_slow for layout in candidates):
                candidates += derived_layouts.derive_layouts(base, avoided | kept | self.too_slow)
            for layout in candidates:
                if self._can_substitute(layout.via):
                    layouts.setdefault(layout.name, layout)
        return sorted(layouts.values(), key=lambda layout: self._rank_layout(layout, doubtful))

    def _is_up(self, network: str) -> bool:
        """Return whether a network does not count as down, and was seen to be up or merely slow.

        One tested pair of nodes is enough, because a node without a master can test only its own paths.
        """
        states = self.networks.pairs.get(network, {}).values()
        return network not in self.down and (reach.NetworkState.UP in states or network in self.networks.slow)

    def _can_substitute(self, network: str) -> bool:
        """Return whether a network can be a failover's spare network; "" means that no spare is needed."""
        if not network or self._is_up(network):
            return True
        is_apart = all(substitutes.can_replace(self.cluster, network, failed) for failed in self.down)
        return is_apart and network not in self.down

    def _rank_layout(self, layout: Layout, doubtful: set[str]) -> tuple[bool, ...]:
        """Return the sort key of a derived layout: a flag for each drawback, the worst drawback first.

        :param doubtful: The networks that an earlier failover has left, and that are not known to be up.
        """
        rank = (
            layout.via in self.suspect,
            layout.via in self.networks.slow,
            layout.preferred.network in self.too_slow,
            self._ends_work(layout),
            not doubtful.issubset(layout.avoids),
            self._leaves_working_network(layout),
        )
        if not layout.via:
            return rank
        usage = self.usage.get(layout.via) or Usage("")
        takes_names = layout.primary != self.base.primary
        is_up = self._is_up(layout.via)
        drawbacks = substitutes.rank_substitute(self.cluster, usage, self.down, takes_names, is_up)
        return *rank, not self._is_begun(usage), *drawbacks

    def _leaves_working_network(self, layout: Layout) -> bool:
        """Return whether a layout takes a link or the names from a network that it need not avoid."""
        linked = {link.network for link in layout.links.values()}
        known = self.base.networks.keys() & self.usage.keys()
        working = known - self.down - set(layout.avoids)
        return any(
            (self.usage[name].links and name not in linked)
            or (self.usage[name].names and name != layout.primary)
            for name in working
        )

    def _is_begun(self, usage: Usage) -> bool:
        """Return whether a network has a link while all link networks of the pillar's layout are down.

        A failover, perhaps on another console, has then put that link there.
        """
        linked = {link.network for link in self.diagnosis.layouts.home.links.values()}
        return bool(usage.links) and linked <= self.down


def _rank_failover(failover: Failover) -> tuple:
    return failover.strategy != "live", len(failover.skip), failover.gaps, not failover.complete


def _is_in_subnets(usage: Usage, subnets: Iterable[str]) -> bool:
    """Return whether a network has an address in one of these subnets of datacenter.cfg."""
    return any(datacenter.leads_to(subnet, usage.addresses.values()) for subnet in subnets)


def _has_data_traffic(usage: Usage) -> bool:
    return usage.migration or usage.replication
