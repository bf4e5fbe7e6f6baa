"""The operator's request: a layout of a cluster, and the options of the run that applies it. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from pve_corosync import timespec
from pve_corosync.api.errors import RunError, bad_argument
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts import effective_layout
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.commands import FAILOVER, Console
from pve_corosync.findings import CODES
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.pillar.layout import Layout
from pve_corosync.plan.backup_choice import BackupPolicy

RequestT = TypeVar("RequestT", bound="Request")
#: in place of a layout's name, which it cannot be: the run chooses the layout (``run.layout_choice``).
BEST_FAILOVER = "*"


@dataclass(frozen=True, kw_only=True)
class Request:
    """The validated arguments of a run; :func:`build_request` creates it."""

    config: ClusterConfig = field(repr=False)
    layout: Layout
    #: ``live`` or ``restart``.
    strategy: str
    #: for the strategy ``restart``: restart even if the layout is active already.
    restart_all: bool = False
    #: the codes of the errors to override.
    force: list[str]
    #: the nodes that the operator or the pillar skips.
    skip: list[str]
    #: the skipped nodes, and the cluster's members that the pillar does not list.
    excluded: list[str]
    #: the nodes that the run works on.
    nodes: list[str]
    #: ``{node: minion id}`` of all nodes in the pillar.
    minions: dict[str, str]
    #: the end of a planned failover in seconds since the epoch, and its reason.
    until: float | None = None
    why: str | None = None
    #: where the operator types the commands of a masterless run; None on a master.
    console: Console | None = None
    #: the operator named no layout for a failover, so the run may replace :attr:`layout`.
    chooses_layout: bool = False
    #: the command is no failover: if its layout is derived and active, it takes over the pillar's edits.
    applies_edits: bool = False
    #: the layout's links run already, and keep their options: corosync.conf stays as a skipped node has it.
    keeps_links: bool = False
    is_rollback: bool = False  #: it undoes a run
    #: a further link is not kept for the skipped nodes, because they have stalled the others over it.
    shuts_out: bool = False
    backup: BackupPolicy = BackupPolicy.REMOVE_LAST
    #: the relapses that the watch has counted; with them in the record, all wait equally long to fail back.
    relapses: int = 0

    @property
    def options(self) -> dict[str, Any]:
        """The arguments besides the layout, as keywords for ``commands.call``; without unknown codes."""
        force = [code for code in self.force if code in CODES]
        return {"skip": self.skip, "force": force, "strategy": self.strategy}

    @property
    def purpose(self) -> dict[str, Any]:
        """``until`` and ``why`` as keywords, as far as the operator gave them."""
        arguments = {"until": self.until, "why": self.why}
        return {key: value for key, value in arguments.items() if value is not None}

    def view(self, observed: Cluster) -> Cluster:
        """Return a cluster as seen from the requested layout, with the excluded nodes skipped."""
        return observed.toward(self.layout, self.excluded)

    def with_layout(self: RequestT, name: str) -> RequestT:
        """Return a request for a live, unplanned change to another layout."""
        layout = self.config.get_layout(name)
        return replace(self, layout=layout, strategy="live", restart_all=False, until=None, why=None)

    def with_chosen_layout(self: RequestT, name: str) -> RequestT:
        """Return the request for the layout that its run has chosen; the pillar's layout needs no end.

        :raises reader.LayoutError: unknown layout.
        """
        until = None if name == self.config.default_layout else self.until
        return replace(self, layout=self.config.get_layout(name), until=until)

    def with_base(self: RequestT, observed: Cluster, anew: bool = False) -> RequestT:
        """Return the request with derived layouts that start from what ran; see ``layouts.base_layout``.

        :param anew: replace the base of an earlier observation.
        :raises reader.LayoutError: its layout cannot be derived from that.
        """
        if self.config.layouts.observed_base and not anew:
            return self
        name = self.layout.name
        config = rebase_config(self.config, observed, anew)
        if self.applies_edits and self.layout.avoids and name in locate(observed, config.layouts).active:
            edited = config.layouts.with_base(config.layouts[config.layouts.base.name])
            config = replace(config, layouts=edited) if edited.has(name) else config
        is_corrected = config.networks != self.config.networks
        layout = config.get_layout(name) if self.layout.avoids or is_corrected else self.layout
        return replace(self, config=config, layout=layout)

    def with_effective_layout(self: RequestT, observed: Cluster) -> RequestT:
        """Return the request with its layout adapted to the cluster; see ``layouts.effective_layout``.

        A node of the pillar that has not joined has no vote, and is not called.
        """
        config = self.with_base(observed).config
        configured = config.get_layout(self.layout.name)
        layout = effective_layout.adapt_layout(observed.toward(configured, self.skip), configured)
        if self.shuts_out and len(layout.links) > len(configured.links):
            links = {number: replace(link, kept=True) for number, link in configured.links.items()}
            layout = replace(layout, links=links)
        if self.keeps_links:
            layout = effective_layout.keep_running_options(observed.without(self.skip), layout)
        unknown = [name for name, member in layout.nodes.items() if member.unknown]
        nodes = list_participants(layout, self.skip, self.console)
        return replace(self, config=config, layout=layout, excluded=[*self.skip, *unknown], nodes=nodes)

    def with_settings(self: RequestT, settings: dict[str, str | None]) -> RequestT:
        """Return the request with additional settings of corosync.conf in its layout."""
        return replace(self, layout=replace(self.layout, settings=settings))

    def with_skipped(self: RequestT, names: Collection[str]) -> RequestT:
        """Return the request with more skipped nodes; :meth:`with_effective_layout` then excludes them."""
        return replace(self.without_nodes(names), skip=[*self.skip, *names])

    def without_nodes(self: RequestT, names: Collection[str]) -> RequestT:
        """Return the request without nodes that are unusable for now; they do not count as skipped."""
        return replace(self, nodes=[name for name in self.nodes if name not in names])


def build_request(
    config: ClusterConfig,
    layout: str | None = None,
    strategy: str = "live",
    skip: Iterable[str] = (),
    force: Iterable[str] = (),
    until: float | None = None,
    why: str | None = None,
) -> Request:
    """Validate the arguments of a run, and return its request.

    :param layout: a name or :data:`BEST_FAILOVER`; by default the pillar's.
    :param skip: nodes to skip besides those that the pillar skips.
    :raises reader.LayoutError: unknown layout.
    :raises RunError: ``until`` is given for the pillar's layout.
    """
    force = list(force)
    if "address-absent" in force:
        config = replace(config, layouts=config.layouts.as_verbatim())
    chooses_layout = layout == BEST_FAILOVER
    if chooses_layout:
        layout = FAILOVER if FAILOVER in config.layouts else None
    target = config.get_layout(layout)
    if until is not None and target.name == config.default_layout and not (chooses_layout and not layout):
        text = f": {target.name} is the pillar's layout, and needs no end"
        remedy = "name another layout, or leave until= out; nothing was done"
        raise RunError(bad_argument("until", timespec.format_argument(until), text, remedy))
    skipped = list(dict.fromkeys([*skip, *config.skip]))
    return Request(
        config=config,
        layout=target,
        strategy=strategy,
        force=force,
        skip=skipped,
        excluded=skipped,
        nodes=list_participants(target, skipped),
        minions={name: member.minion for name, member in target.nodes.items()},
        until=until,
        why=why,
        chooses_layout=chooses_layout,
    )


def list_participants(layout: Layout, skip: Collection[str], console: Console | None = None) -> list[str]:
    """Return the nodes that a run works on, by name; the node of a masterless run comes first."""
    local = console.node if console else None
    names = [name for name, member in layout.nodes.items() if name not in skip and not member.unknown]
    return sorted(names, key=lambda name: (name != local, name))
