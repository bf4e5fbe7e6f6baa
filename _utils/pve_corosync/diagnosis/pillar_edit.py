"""Detection of a pillar edit that adds, removes or moves a link, and is not applied yet. Pure.

After such an edit, the running links match no layout. The verdict must not mistake that state for a failover,
and must not advise a failback.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from typing import Literal

from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import effective_layout
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.messages import format_message, join_names
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.plan import phases


@dataclass(frozen=True)
class LinkChange:
    """One link that differs between the running cluster and a layout."""

    action: Literal["add", "remove", "move"]
    link: int
    old: str = ""  #: the link's present network, or its addresses if the pillar has no such network
    new: str = ""  #: the link's network in the layout


@dataclass(frozen=True)
class PillarEdit:
    """The difference between the running links and the layout that the cluster should keep."""

    layout: str
    changes: list[LinkChange]
    moves_names: bool  #: whether the node names must move too; if not, ``corosync.apply`` is enough

    def describe(self) -> str:
        """Return the changes as a part of a sentence: ``adds link 1 on public``."""
        return join_names(format_message(f"edit/{change.action}", **vars(change)) for change in self.changes)

    def describe_keeping(self, networks: Collection[str]) -> list[str]:
        """Return a note on how to keep each link that would be removed: another tool may have added it.

        :param networks: The pillar's networks.
        """
        notes = []
        for change in self.changes:
            if change.action == "remove":
                key = "edit/keep" if change.old in networks else "edit/keep-unlisted"
                notes.append(format_message(key, layout=self.layout, link=change.link, old=change.old))
        return notes


@dataclass(frozen=True)
class FailoverEdit:
    """An edit of the layout from which the active failover was derived."""

    #: the configuration in which layouts are derived from the pillar's layout as it is now, and not as it was
    #: when the cluster failed over.
    config: ClusterConfig
    #: the name of the active failover's layout, derived again from the edited pillar; "" if the pillar edit
    #: needs a network that the failover has left.
    layout: str
    avoids: tuple[str, ...]

    def describe(self) -> str:
        return format_message("edit/pending" if self.layout else "edit/waits", networks=self.avoids)


def find_failover_edit(config: ClusterConfig, observed: Cluster) -> FailoverEdit | None:
    """Return the pillar edit that the active derived layout does not include yet.

    Return None if there is no such edit, or if no derived layout is active.
    """
    config = rebase_config(config, observed)
    layouts = config.layouts
    position = locate(observed, layouts)
    pin = position.pin
    base, edited = layouts.base, layouts[layouts.base.name]
    if not pin or not pin.base or base is edited or not position.active:
        return None
    active = layouts[pin.layout]
    rebased = layouts.with_base(edited)
    target = rebased.derive(active.avoids, active.via) or rebased.derive(active.avoids, "")
    running = {(number, link.network) for number, link in base.links.items()}
    added = {link.network for number, link in edited.links.items() if (number, link.network) not in running}
    name = target.name if target and added.isdisjoint(active.avoids) else ""
    return FailoverEdit(replace(config, layouts=rebased), name, active.avoids)


def find_pillar_edit(config: ClusterConfig, observed: Cluster, skip: Iterable[str] = ()) -> PillarEdit | None:
    """Return how the pillar was edited, if the links that run match none of its layouts; otherwise None.

    The running links are compared with the layout that highstate enforces. Return None if a node lacks
    quorum.

    Also return None if both the links and the node names differ from that layout, and no run has recorded
    that layout on the nodes. Someone may then have failed over by hand to another network of the pillar. But
    if a link runs on addresses that the pillar lacks, as after renumbering, it was no such failover, and the
    edit is returned.
    """
    position = locate(observed, config.layouts)
    if position.active:
        return None
    layouts, pinned, record = position.layouts, position.enforced, position.record
    effective = effective_layout.adapt_layout(observed.toward(layouts[pinned], skip), layouts[pinned])
    cluster = observed.toward(effective, skip)
    if not all(node.quorate for node in cluster.members.values()):
        return None
    changes = _find_link_changes(cluster)
    moves_names = bool(phases.movers(cluster))
    is_renumbered = any(change.old and change.old not in cluster.layout.networks for change in changes)
    is_recorded = record and record.layout == pinned
    may_be_manual_failover = moves_names and not is_renumbered and not is_recorded
    if not changes or may_be_manual_failover:
        return None
    return PillarEdit(pinned, changes, moves_names)


def _find_link_changes(cluster: Cluster) -> list[LinkChange]:
    """Return the changes from the running links to the layout's links.

    Return an empty list if the nodes run different links. That state comes from an interrupted run, and not
    from an edit.
    """
    layout = cluster.layout
    running = [node.running for node in cluster.members.values()]
    if not running or any(links != running[0] for links in running):
        return []
    changes = []
    for number in sorted(running[0].keys() | layout.links.keys()):
        wanted = layout.links.get(number)
        if number not in running[0]:
            changes.append(LinkChange("add", number, new=layout.links[number].network))
            continue
        addresses = {name: address for name, address in running[0][number].items() if name in layout.nodes}
        old = effective_layout.name_network(layout, addresses)
        if wanted is None:
            changes.append(LinkChange("remove", number, old=old))
        elif not addresses.items() <= wanted.addresses.items():
            changes.append(LinkChange("move", number, old=old, new=wanted.network))
    return changes
