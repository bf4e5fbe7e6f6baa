"""The input of the watch's decisions: the diagnosis that status makes, plus the links' recent history. Pure.

The history comes from the nodes' beacons. It is part of each node's *look*, which is what
``corosync_look.look`` reports of the node's Corosync daemon.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from pve_corosync.cluster import ha, response_schemas
from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.layouts.active_layout import list_regained_networks
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.cluster.majority import is_held_back
from pve_corosync.cluster.networks import load, quality, stability
from pve_corosync.cluster.networks.network_usage import Usage
from pve_corosync.cluster.networks.reach import NetworkView
from pve_corosync.cluster.responses import extract_error
from pve_corosync.diagnosis.diagnosis import Diagnosis
from pve_corosync.diagnosis.failover_search import Failover, search_failover
from pve_corosync.diagnosis.network_users import list_users
from pve_corosync.findings import Finding
from pve_corosync.messages import format_message
from pve_corosync.pillar.layout import Layout

#: one link between two nodes: the pair of node names, and the link's number.
Link = tuple[Pair, int]


@dataclass(frozen=True)
class Fault:
    """The networks that are down or unstable, and whether that affects quorum or the primary network."""

    #: ``quorum``: two nodes have no link left, or writes stall. ``primary``: node names, migration or
    #: replication are cut off. ``backup``: any other fault, such as that of a standby link. None if nothing
    #: is wrong.
    kind: str | None
    networks: dict[str, list[Pair]]


@dataclass(frozen=True)
class WatchedCluster:
    """A cluster at one check of the watch."""

    diagnosis: Diagnosis
    layout: str | None  #: the name of the active layout; None if the cluster matches no layout
    #: ``{node: what corosync_look.look returned}``, with the age of that report in seconds under ``ago``.
    #: Nodes without a valid answer are missing.
    looks: dict[str, dict[str, Any]] = field(default_factory=dict)
    held: Collection[str] = ()  #: the nodes on which a run holds the lock
    locked: bool = False  #: whether a run of this master is under way
    #: whether a failover in an outage may take the lock from a run that is under way
    may_displace: bool = False
    skipped: tuple[str, ...] = ()  #: the nodes that the watch goes on without
    #: ``{"layout", "until", "why"}`` of the planned failover that the nodes have recorded, even if its time
    #: is over; else None
    planned: dict[str, Any] | None = None
    pin: LayoutRecord | None = None  #: the nodes' record of the current failover; None if there is none
    #: the layout that the watch has chosen for a failover; None if no layout suits, or the watch may not
    #: choose the layout
    chosen_layout: str | None = None

    @property
    def view(self) -> NetworkView:
        return self.diagnosis.networks

    @cached_property
    def daemons(self) -> dict[str, dict[str, Any]]:
        """``{node: its report of its Corosync daemon}``, for the members that answer and are not skipped.

        A daemon that was running at first, but did not answer when the node then gathered its facts, gets the
        state ``busy``.
        """
        looks = {name: self.looks[name] for name in sorted(self.diagnosis.members) if name in self.looks}
        for name, look in looks.items():
            if look["state"] == "running" and not self.diagnosis.observed.node(name).runs:
                looks[name] = look | {"state": "busy"}
        return looks

    @cached_property
    def presumed_networks(self) -> list[str]:
        """The networks that are suspected only because writes hang, with no lost pings or resent messages."""
        if any(node.is_resending or node.lost_pings for node in self.diagnosis.nodes.values()):
            return []
        return [name for name in self.view.disturbing if self.view.quality(name).stalls]

    @cached_property
    def left_networks(self) -> list[str]:
        """The networks that the failover has left and the failback needs, with or without a link on them."""
        home = self.diagnosis.layouts[self.diagnosis.wanted]
        left = list_regained_networks(self.diagnosis.observed.as_seen_by(*self.daemons).toward(home))
        return left if self.diagnosis.layout.primary == home.primary else [*left, home.primary]

    def list_usages(self, networks: Collection[str]) -> list[Usage]:
        return [usage for name, usage in self.view.usage.items() if name in networks]

    def list_stopped(self, networks: Collection[str]) -> list[Usage]:
        return self.list_usages([name for name in networks if not self.view.list_blocked_ports(name)])

    def find_fault(self, layout: Layout | None, may_choose: bool) -> Fault:
        """Return the failed networks, and whether they cost quorum, the primary network or neither.

        The last case, such as a failed standby link, has the kind ``backup``. Packet loss that congestion
        explains does not count as a fault.

        :param layout: The active layout, or None if the running links match no layout.
        :param may_choose: Whether the watch chooses the failover layout itself. If so, a network that carries
            node names, migration or replication counts as primary. Otherwise only the layout's primary
            network does, and only if it has a Corosync link.
        """
        view, apart = self.view, self.diagnosis.separated_pairs
        cut = view.select_cut(view.topology.dead())
        if (apart or view.disturbing) and not load.is_congested(view):
            cut = {name: pairs for name, pairs in cut.items() if apart.intersection(pairs)}
            return Fault("quorum", cut | view.disturbing)
        if not layout:
            return Fault("backup" if cut else None, cut)
        needed = {link.network for link in layout.links.values() if not link.optional}
        needed.update(name for name, usage in view.usage.items() if list_users(usage))
        down = {name: pairs for name, pairs in view.unstable.items() if name in needed} | view.failed
        for name in load.list_full(view):
            down.pop(name, None)
        usages = self.list_usages(down.keys() - view.tolerated)
        urgent = [usage for usage in usages if usage.network == layout.primary and usage.links]
        if not urgent and may_choose:
            urgent = [usage for usage in usages if usage.has_movable_users]
        if urgent:
            return Fault("primary", {usage.network: down[usage.network] for usage in urgent})
        return Fault("backup" if down else None, down)

    def describe(self, networks: dict[str, list[Pair]]) -> str:
        """Describe networks that are down or unstable, as status does."""
        return "; ".join(self.diagnosis.describe_down_networks(networks)) or format_message("cause/no-link")

    def describe_outage(self, networks: dict[str, list[Pair]]) -> str:
        """Describe the failed networks, and add their effect: stalled writes, or which nodes lack quorum.

        If no link is connected at all, quorum counts as lost, although the nodes report it for some seconds
        more.
        """
        cause = self.describe(networks)
        if self.view.disturbing:
            hangs = any(node.write_hangs for node in self.diagnosis.nodes.values())
            return format_message("cause/stalls" if hangs else "cause/may-stall", cause=cause)
        lost = [name for name, look in self.daemons.items() if not look.get("quorate")]
        if 0 < len(lost) < len(self.diagnosis.members):
            return format_message("cause/quorum-of", cause=cause, nodes=lost)
        is_lost = lost or not any(self.view.topology.connected.values())
        return format_message("cause/quorum", cause=cause) if is_lost else cause

    def list_links(self, networks: Mapping[str, Collection[Pair]] | None = None) -> list[Link]:
        """Return ``(pair of nodes, link number)`` of the running links.

        :param networks: ``{network: pairs}`` to which the result is limited; by default there is no limit.
        """
        rows = self.view.list_links()
        return sorted(
            (pair, n) for name, pair, n in rows if networks is None or pair in networks.get(name, ())
        )

    def read_ends(self, link: Link, key: str) -> list[Any]:
        """Return what each of the two nodes of a link reports of it under a key, such as ``pongs``.

        The value is None for a node that does not report it.
        """
        pair, number = link
        values = []
        for name, peer in itertools.permutations(pair):
            by_peer = self.looks.get(name, {}).get(key) or {}
            values.append(by_peer.get(peer, {}).get(str(number)))
        return values

    def measure_downtime(self, link: Link) -> list[float | None]:
        """Return for how long each end of a link has had no answer; None if its beacon does not know."""
        ages = (self.looks.get(name, {}).get("ago") or 0 for name in link[0])
        times = zip(self.read_ends(link, "dead_for"), ages)
        return [None if seconds is None else seconds + ago for seconds, ago in times]

    def extend_stable_period(
        self, kept: stability.StablePeriod | None, networks: Collection[str], now: float
    ) -> stability.StablePeriod:
        """Return the period for which some networks that are up now have been stable.

        :param kept: The period that the previous check has saved. It continues unless the counters of the
            networks' links show a fault since then; otherwise a new period begins now.
        """
        links = self.list_links({name: self.view.linked.get(name, ()) for name in networks})
        marks = [[*link[0], str(link[1]), self.read_ends(link, "downs")] for link in links]
        pings = []  # [sent, lost] at each end of each link
        for link in links:
            for sent, answered in zip(self.read_ends(link, "pings"), self.read_ends(link, "pongs")):
                pings.append([0, 0] if None in (sent, answered) else [sent, sent - answered])
        booted = stability.date_boots(self.diagnosis.nodes.values(), now)
        fresh = stability.StablePeriod(since=now, marks=marks, pings=pings, booted=booted)
        return stability.extend_period(kept, fresh)


@dataclass(frozen=True)
class Answers:
    """What the nodes reported at one check of the watch.

    It is used to decide what to do, to schedule the next check, and to start the run that was decided.
    """

    asked: float  #: when the nodes were asked, in epoch seconds
    change_mark: float  #: the value of ``WatchStore.read_change_mark`` when the nodes were asked
    facts: WatchedCluster  #: the cluster as ``cycle.decide`` sees it when it chooses the watch's action
    observed: Cluster
    #: like ``observed``, but still with the locks that killed runs have left. A new run must take these over.
    with_dead_locks: Cluster
    findings: list[Finding]
    #: the master's run journals when the nodes were asked, which show whether a run has begun since; None if
    #: a run was under way
    runs: list[str] | None
    #: the failover that status would recommend; empty unless the watch may choose the layout
    failover: Failover


def parse_responses(answers: dict) -> tuple[dict, dict]:
    """Split the nodes' responses into their reports of the Corosync daemon (*looks*), and their facts.

    :param answers: ``{node: return event}`` of ``corosync.watch_facts``.
    :returns: ``{node: look}`` of the valid responses, and ``{node: return event}`` of all responses, in the
        form that ``corosync.facts`` would have returned.
    """
    looks = {}
    facts = dict(answers)
    for name, event in sorted(answers.items()):
        if not extract_error(event):
            value, error = response_schemas.checked(event.get("return"), response_schemas.WATCHED)
            facts[name] = event | {"return": value["facts"] if value else error}
            if value:
                looks[name] = value["look"] | {"ago": value.get("ago") or 0}
    return looks, facts


def choose_nodes_to_skip(
    cluster: Cluster, layout: Layout, skip: list[str], looks: Iterable[dict]
) -> list[str]:
    """Return the further nodes to skip so that the others can fail over to a layout.

    These are the nodes that have stepped back, and those that ``search_failover`` chooses. The others keep
    more than half of all votes, which rules out split brain. The list is empty while any node can write,
    while a Corosync is briefly busy, or if the failover would have to restart Corosync.

    :param skip: The nodes that are skipped anyway.
    :param looks: The nodes' reports of their Corosync daemons, from :func:`parse_responses`.
    """
    # Skip no node while a Corosync is busy: it is busy for about a second after each change of the
    # membership.
    busy = any(look["state"] == "busy" for look in looks)
    # Do not wait for a busy Corosync if it sends on a lossy network, because it can then stay busy for as
    # long as the loss lasts.
    is_disturbed = bool(quality.list_disturbing_paths(cluster))
    if busy and not is_disturbed:
        return []
    writing = {*cluster.with_quorum} - {*ha.list_stalled_nodes(cluster)}
    if writing:
        return []
    left = [name for name in cluster.answered if name not in skip and is_held_back(cluster, name)]
    failover = search_failover({layout.name: layout}, cluster, layout.name, skip=[*skip, *left])
    if not failover.layout or failover.strategy != "live":
        return []
    return [*left, *failover.skip_reasons]
