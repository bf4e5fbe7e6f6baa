"""The position of a cluster: which layout is active, and whether a failover is still in effect. Pure.

Several layouts can have the same links, so the evidence is weighed in a fixed order
(:class:`LayoutEvidence`). The pillar's ``layout`` says what is wanted, not what runs, so it only breaks a
tie.

``active_layout.py`` compares the running links with each layout, and finds the newest record of a run
(``layout_record.py``). For that comparison, ``effective_layout.py`` adapts a layout to the nodes that exist,
and ``base_layout.py`` provides the configuration from which a failover's layout was derived.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import find_record, match_links, rebase_layouts, runs_exactly
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import rank_links


@dataclass(frozen=True)
class Position:
    """A cluster's active layouts and its layout record, as :func:`locate` returns them.

    A run changes the position, so call :func:`locate` again whenever the nodes have reported new facts.
    """

    #: the pillar's layouts, with the configuration before a failover, from which further layouts are derived
    layouts: Layouts
    #: the layouts that Corosync runs: several if nothing tells them apart, and none if no layout matches
    active: list[str]
    #: the newest layout record of the nodes that answer, which names the layout that the last run reached;
    #: None if they have none. If the pillar has renamed networks since, a derived layout's name is updated to
    #: match.
    record: LayoutRecord | None

    @property
    def pin(self) -> LayoutRecord | None:
        """The record of the failover that is still in effect; None if there is no such failover.

        A change of ``layout`` in the pillar ends the failover. So does a failback that wrote no record,
        because it was made by hand or by a master with older code. Another layout is active then.
        """
        record = self.record
        if not record or record.wanted != self.layouts.wanted or record.layout == record.wanted:
            return None
        if self.active:
            return record if record.layout in self.active else None
        return record if self.layouts.has(record.layout) else None

    @property
    def is_off_home(self) -> bool:
        """Whether another layout is active than the pillar's.

        That needs no failover: the operator may have just changed ``layout`` in the pillar. It is False if no
        layout is active, as after an edit of the links.
        """
        return bool(self.active) and self.layouts.wanted not in self.active

    @property
    def enforced(self) -> str:
        """The layout that highstate applies."""
        return self.pin.layout if self.pin else self.layouts.wanted

    @property
    def current(self) -> str:
        """The default layout of a command: the one that highstate applies (:attr:`enforced`).

        If that layout is not active and others are, it is the first of :attr:`active` instead.
        """
        return self.enforced if self.enforced in self.active or not self.active else self.active[0]

    @property
    def layout(self) -> Layout:
        return self.layouts[self.current]


class LayoutEvidence(NamedTuple):
    """The evidence that a layout is active, given that its links run. The strongest evidence comes first."""

    #: the nodes' layout record names the layout, and its run did not stop halfway. The record also has the
    #: running ``config_version``, or says that the run left the links unchanged (``keeps_links``).
    is_just_recorded: bool
    #: exactly the layout's links run, or the nodes' layout record names the layout. In the second case the
    #: links may differ from the layout's, because the run may have kept or added some.
    is_exact: bool
    is_preferred: bool  #: a daemon prefers the same link as the layout does
    is_recorded: bool


def locate(cluster: Cluster, layouts: Layouts) -> Position:
    """Return which layouts a cluster runs, together with the nodes' newest layout record.

    The candidates are the pillar's layouts, and the derived layout that the record names, if any.
    """
    layouts = rebase_layouts(layouts, cluster)
    record = find_record(cluster, layouts)
    names = [*layouts]
    if record and record.layout not in layouts and layouts.has(record.layout):
        names.append(record.layout)
    running = {name: evidence for name in names if (evidence := _weigh(cluster, layouts[name], record))}
    if not running:
        return Position(layouts, [], record)
    best = max(running, key=running.__getitem__)
    active = []
    for name, evidence in running.items():
        is_twin = record and best == record.layout and _is_twin(layouts[name], layouts[best], record)
        if evidence == running[best] or (is_twin and evidence.is_exact and evidence.is_preferred):
            active.append(name)
    return Position(layouts, active, record)


def is_active(cluster: Cluster, layout: Layout) -> bool:
    """Return whether a layout is active, judged without comparing it with the pillar's other layouts.

    The rules use this function, because they get only one layout.
    """
    record = cluster.find_newest_note(layout.cluster_name)
    is_described = record.can_describe(layout) if record else not layout.avoids
    evidence = _weigh(cluster, layout, record) if is_described else None
    if not evidence:
        return False
    # The pillar's layout is active only if the nodes' layout record names it and is up to date, or if
    # Corosync prefers the link that the layout prefers. For a failover layout, ``_weigh``'s check is enough:
    # Corosync prefers no link on a network that the layout leaves. That check proves nothing for the pillar's
    # layout, which leaves no network.
    return evidence.is_just_recorded or evidence.is_preferred or layout.name != layout.home


def prefers_other_link(cluster: Cluster, layout: Layout) -> bool:
    """Return whether all daemons prefer another link than the layout does."""
    return _list_preferred_links(cluster, layout).isdisjoint(layout.ranked[:1])


def _weigh(cluster: Cluster, layout: Layout, record: LayoutRecord | None) -> LayoutEvidence | None:
    """Return how well the running links and the layout record show that a layout is active.

    The result is None if the layout's links do not run. Unless an up-to-date record names the layout, it is
    also None if the daemons prefer another link and no edit of the pillar explains that, or if the record has
    the running ``config_version`` and shows a failover from this layout to another of the pillar.
    """
    matched = match_links(cluster, layout)
    if not matched:
        return None
    is_recorded = is_latest = is_fresh = False
    if record:
        is_recorded = record.layout == layout.name or (bool(layout.avoids) and record.can_describe(layout))
        is_latest = all(node.version == record.version for node in cluster.answered.values() if node.runs)
        is_fresh = (is_latest or bool(record.keeps_links)) and not record.halfway
    evidence = LayoutEvidence(
        is_just_recorded=is_recorded and is_fresh,
        is_exact=is_recorded or runs_exactly(cluster, layout),
        is_preferred=not prefers_other_link(cluster, matched),
        is_recorded=is_recorded,
    )
    if evidence.is_just_recorded:
        return evidence
    if is_latest:
        # Rule out a layout that the recorded failover has left, even though its links still run. While a node
        # is missing, a failover can leave the links as they are, and just move the node names or migration.
        may_run = evidence.is_preferred and not _has_left(record, layout)
    else:
        may_run = evidence.is_preferred or _may_be_edited(cluster, matched, record)
    return evidence if may_run else None


def _has_left(record: LayoutRecord | None, layout: Layout) -> bool:
    """Return whether the record is of a failover from ``layout`` to another layout of the pillar."""
    return bool(record and record.derived is False and record.wanted == layout.name != record.layout)


def _may_be_edited(cluster: Cluster, layout: Layout, record: LayoutRecord | None) -> bool:
    """Return whether the layout may be active, with link priorities that were since edited in the pillar.

    That would explain why the daemons prefer another link than the layout does.
    """
    preferred = [layout.links[number] for number in _list_preferred_links(cluster, layout)]
    if any(layout.abandons(link) for link in preferred):
        return False
    if record and record.derived and record.wanted == layout.name != record.layout:
        # The layout record shows a failover from this layout to a derived one. So whichever link the daemons
        # prefer, a failover has set the running priorities, and no pillar edit explains them. That includes a
        # later failover that may have changed them again, and died without a record.
        return False
    if record and _has_left(record, layout):
        return any(link.network in record.list_left(layout.networks) for link in preferred)
    return True


def _is_twin(layout: Layout, recorded: Layout, record: LayoutRecord) -> bool:
    """Return whether the layout record, which names ``recorded``, could equally stand for ``layout``.

    Both layouts have the same links. They must also have the same primary network, and ``recorded`` must not
    be a derived layout. Nor may ``layout`` have been the pillar's layout when the record was written, because
    the record then shows a failover away from it.
    """
    return not recorded.avoids and layout.primary == recorded.primary and layout.name != record.wanted


def _list_preferred_links(cluster: Cluster, layout: Layout) -> set[int]:
    """Return those of a layout's link numbers that some daemon ranks first."""
    running = [node for node in cluster.answered.values() if node.runs]
    options = [{number: node.interfaces.get(number, {}) for number in layout.links} for node in running]
    return {number for by_link in options for number in rank_links(by_link)[:1]}
