"""The position of a cluster: which layouts its daemons run, and which failover lasts. Pure.

Several layouts can have the same links, so the evidence is weighed in one order (:class:`LayoutEvidence`).
The pillar's ``layout`` is a wish and no evidence: it only breaks a tie.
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
    """The result of :func:`locate`. A run changes it, so each observation needs its own."""

    layouts: Layouts  #: with the base for derived ones
    active: list[str]  #: the layouts that the daemons run; several if nothing tells them apart
    record: LayoutRecord | None  #: the newest of the nodes that answer, with its layout's present name

    @property
    def pin(self) -> LayoutRecord | None:
        """The record of the run that left the pillar's layout, while that failover lasts.

        Changing ``layout`` in the pillar ends it. So does a failback that left no record, by hand or by a
        master with older code: another layout is active then.
        """
        record = self.record
        if not record or record.wanted != self.layouts.wanted or record.layout == record.wanted:
            return None
        if self.active:
            return record if record.layout in self.active else None
        return record if self.layouts.has(record.layout) else None

    @property
    def enforced(self) -> str:
        """The layout that highstate applies."""
        return self.pin.layout if self.pin else self.layouts.wanted

    @property
    def current(self) -> str:
        """The layout of a command that names none: an active one, or else the enforced one."""
        return self.enforced if self.enforced in self.active or not self.active else self.active[0]

    @property
    def layout(self) -> Layout:
        return self.layouts[self.current]


class LayoutEvidence(NamedTuple):
    """What speaks for a layout whose links run, the weightiest first."""

    is_just_recorded: bool  #: by a record of the version that runs, or of a run that changed no link
    is_exact: bool  #: no link is kept or added; a recorded layout may have such links
    is_preferred: bool  #: the daemons prefer the same link
    is_recorded: bool


def locate(cluster: Cluster, layouts: Layouts) -> Position:
    """Return the position of a cluster among the pillar's layouts and the recorded derived one."""
    layouts = rebase_layouts(layouts, cluster)
    record = find_record(cluster, layouts)
    names = [*layouts]
    if record and record.layout not in layouts and layouts.has(record.layout):
        names.append(record.layout)
    running = {}
    for name in names:
        if evidence := _weigh(cluster, layouts[name], record):
            running[name] = evidence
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
    """Return whether the evidence speaks for a layout; for a rule, which does not see the others."""
    record = cluster.find_newest_note(layout.cluster_name)
    is_described = record.can_describe(layout) if record else not layout.avoids
    evidence = _weigh(cluster, layout, record) if is_described else None
    if not evidence:
        return False
    # a failover layout whose left link is preferred has no evidence; the pillar's layout leaves none
    return evidence.is_just_recorded or evidence.is_preferred or layout.name != layout.home


def prefers_other_link(cluster: Cluster, layout: Layout) -> bool:
    """Return whether all daemons prefer another link than the layout does."""
    preferred = rank_links({number: link.options for number, link in layout.links.items()})[:1]
    return _list_preferred_links(cluster, layout).isdisjoint(preferred)


def _weigh(cluster: Cluster, layout: Layout, record: LayoutRecord | None) -> LayoutEvidence | None:
    """Return the evidence for a layout; None if it does not run."""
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
        # without some node, a failover keeps the links that it can, and may move only the names or migration
        may_run = evidence.is_preferred and not _has_left(record, layout)
    else:
        may_run = evidence.is_preferred or _may_be_edited(cluster, matched, record)
    return evidence if may_run else None


def _has_left(record: LayoutRecord | None, layout: Layout) -> bool:
    """Return whether a record is of a failover from this layout to another one of the pillar."""
    return bool(record and record.derived is False and record.wanted == layout.name != record.layout)


def _may_be_edited(cluster: Cluster, layout: Layout, record: LayoutRecord | None) -> bool:
    """Return whether an edit of a layout's priorities may explain why the daemons prefer another link."""
    preferred = [layout.links[number] for number in _list_preferred_links(cluster, layout)]
    if any(layout.abandons(link) for link in preferred):
        return False
    if record and record.derived and record.wanted == layout.name != record.layout:
        return False  # a failover has set the priorities, and the next one may have died without a record
    if record and _has_left(record, layout):
        return any(link.network in record.list_left(layout.networks) for link in preferred)
    return True


def _is_twin(layout: Layout, recorded: Layout, record: LayoutRecord) -> bool:
    """Return whether a record does not tell its layout from another one with the same links."""
    return not recorded.avoids and layout.primary == recorded.primary and layout.name != record.wanted


def _list_preferred_links(cluster: Cluster, layout: Layout) -> set[int]:
    """Return those of a layout's link numbers that some daemon ranks first."""
    preferred = set()
    for node in cluster.answered.values():
        if node.runs:
            options = {number: node.interfaces.get(number, {}) for number in layout.links}
            preferred.update(rank_links(options)[:1])
    return preferred
