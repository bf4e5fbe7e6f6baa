"""The cluster snapshot on which the watch decides, built from the status of the nodes' daemons."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from typing import Any

from pve_corosync import addresses as ip
from pve_corosync.cluster import absent_members, ha, response_schemas
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import find_active_layouts, list_regained_networks
from pve_corosync.cluster.layouts.layout_record import LayoutRecord
from pve_corosync.cluster.networks import quality, reach
from pve_corosync.cluster.networks.network_usage import Usage
from pve_corosync.cluster.node import Node
from pve_corosync.cluster.responses import extract_error
from pve_corosync.cluster.run_locks import is_stranded
from pve_corosync.diagnosis.failover_search import search_failover
from pve_corosync.diagnosis.node_faults import NodeFault, find_pauses, find_refused_writes, find_slow_writes
from pve_corosync.pillar.layout import Layout
from pve_corosync.rules.networks import describe_instability

#: values by peer and link number; both keys are strings, as in the beacon's data.
LinkValues = dict[str, dict[str, Any]]


@dataclass(frozen=True)
class DaemonStatus:
    """The reported status of one node's Corosync daemon."""

    state: str  #: ``running``, ``busy``, ``stopped``, …
    age: float | None = None  #: in seconds
    quorate: bool = False
    ago: float = 0.0  #: seconds since it was queried
    busy: str = ""  #: the run that locks the node
    armed: bool = False  #: whether HA is armed
    links: LinkValues = field(default_factory=dict)  #: whether each link is connected
    downs: LinkValues = field(default_factory=dict)  #: how often each link went down
    pings: LinkValues = field(default_factory=dict)  #: how many pings were sent
    pongs: LinkValues = field(default_factory=dict)  #: how many were answered
    dead_for: LinkValues = field(default_factory=dict)  #: seconds that each link is known to be down
    disturbed_for: LinkValues = field(default_factory=dict)  #: seconds of lost pings or resent messages
    interval: dict[str, float] = field(default_factory=dict)  #: seconds between two pings, by link

    @classmethod
    def from_response(cls, row: dict, dead_runs: Collection[str]) -> DaemonStatus:
        """Build the status from one value of :func:`parse_responses`; ``dead_runs`` has run IDs."""
        node = Node("", row["facts"])
        status = row["look"]
        ago = row.get("ago") or 0
        run = node.busy.get("txn") or ""
        dead_for = {
            peer: {number: seconds + ago for number, seconds in links.items()}
            for peer, links in (status.get("dead_for") or {}).items()
        }
        return cls(
            state=status["state"],
            age=status.get("age"),
            quorate=bool(status.get("quorate")),
            ago=ago,
            busy="" if run in dead_runs or is_stranded(node) else run,
            armed=node.armed,
            dead_for=dead_for,
            disturbed_for=status.get("disturbed_for") or {},
            **{key: status.get(key) or {} for key in ("links", "downs", "pings", "pongs", "interval")},
        )

    def get_link_values(self, peer: str, number: str) -> list[Any]:
        """Return a link's connected, downs, pongs and dead_for; None for each that is not reported."""
        return [
            table.get(peer, {}).get(number) for table in (self.links, self.downs, self.pongs, self.dead_for)
        ]


@dataclass(frozen=True)
class WatchedLink:
    """A link between two nodes; each list has one value per end, None if that end did not report it.

    A path on an unstable network, or on one without a link, has this form too, with "" as its number.
    """

    pair: tuple[str, str]
    number: str
    network: str | None
    interval: float  #: seconds between two pings
    connected: list[bool]
    downs: list[int | None]  #: how often it went down
    pongs: list[int | None]  #: how many pings were answered
    dead_for: list[float | None]  #: seconds that it is known to be down

    @classmethod
    def from_failed_ping(cls, pair: tuple[str, str], network: str) -> WatchedLink:
        return cls(pair, "", network, 0, [False, False], [None, None], [None, None], [None, None])


@dataclass(frozen=True)
class UnstableNetwork:
    """A network that loses packets, drops large ones or keeps failing (``cluster/networks/reach.py``)."""

    pairs: list[tuple[str, str]]
    text: str  #: the figure and the place, as status has them
    stalls_writes: bool = False  #: Corosync sends on it
    has_better: bool = True  #: some other network is clearly better


@dataclass(frozen=True)
class ClusterSnapshot:
    """The state of a cluster at one check of the watch."""

    layout: str | None  #: the active layout
    networks: dict[str, str | None]  #: by running link; None for addresses that the pillar does not know
    nodes: dict[str, DaemonStatus | None]  #: the nodes that the layouts need; None if unreachable
    locked: bool = False  #: whether a run of this master is under way
    may_displace: bool = False  #: whether that run loses its lock in an outage
    skipped: tuple[str, ...] = ()  #: skipped nodes
    upgraded: tuple[str, ...] = ()  #: nodes on which this extension is being upgraded
    planned: dict[str, Any] | None = None  #: ``{"layout", "until", "why"}`` of a planned failover
    pin: LayoutRecord | None = None  #: the record of the failover that the cluster is on
    usage: dict[str, Usage] = field(default_factory=dict)  #: by network
    chosen_layout: str | None = None  #: the layout that suits the outage, if the watch may choose
    #: the paths that are down on networks in use without a link.
    failed_pings: tuple[WatchedLink, ...] = ()
    pinged: dict[str, bool] = field(default_factory=dict)  #: whether each network without a link is up
    left: tuple[str, ...] = ()  #: the networks that a failback needs again, besides those of its links
    unstable: dict[str, UnstableNetwork] = field(default_factory=dict)  #: by network
    avoided: tuple[str, ...] = ()  #: the networks that are down, or worse than another
    stalled_by_skipped: str = ""  #: the unstable paths on which Corosync sends to skipped members, in words
    tolerated: frozenset[str] = frozenset()  #: the unstable networks that are only a warning
    slow_writes: NodeFault | None = None  #: the nodes whose timed write has not ended, or was refused
    pauses: NodeFault | None = None  #: the nodes whose Corosync stands still at times
    #: ``(network, pair)`` of the links that are excused for being down, as one end has just paused.
    excused: frozenset[tuple[str, tuple[str, str]]] = frozenset()
    blamed: list[str] = field(default_factory=list)  #: the networks against which only hanging writes speak

    @property
    def needs_polling(self) -> bool:
        """Whether a network is in use that has no link: no beacon reports its failure."""
        return any(usage.is_used and not usage.links for usage in self.usage.values())

    @property
    def stalling(self) -> list[str]:
        """The unstable networks that Corosync sends on."""
        return [name for name, row in self.unstable.items() if row.stalls_writes]

    def list_unstable_paths(self, networks: Collection[str | None]) -> list[WatchedLink]:
        """Return the paths on which some networks are unstable."""
        rows = [(name, row) for name, row in self.unstable.items() if name in networks]
        return [WatchedLink.from_failed_ping(pair, name) for name, row in rows for pair in row.pairs]

    def count_pings(self, links: list[WatchedLink]) -> list[list[int]]:
        """Return ``[sent, lost]`` of knet's pings at each end of some links; zeros if not reported."""
        counts = []
        for link in links:
            for (name, peer), answered in zip((link.pair, link.pair[::-1]), link.pongs):
                sent = self.answered[name].pings.get(peer, {}).get(link.number)
                counts.append([0, 0] if sent is None or answered is None else [sent, sent - answered])
        return counts

    def with_status(
        self, values: dict[str, dict], locked: bool = False, dead_runs: Collection[str] = ()
    ) -> ClusterSnapshot:
        """Return a copy with the current daemon status; ``dead_runs`` has run IDs.

        :param values: ``{node: value}``, from :func:`parse_responses`.
        """
        nodes = {
            name: DaemonStatus.from_response(values[name], dead_runs) if name in values else None
            for name in self.nodes
        }
        return replace(self, nodes=nodes, locked=locked)

    @property
    def answered(self) -> dict[str, DaemonStatus]:
        return {name: row for name, row in self.nodes.items() if row}

    def get_usage(self, links: list[WatchedLink]) -> list[Usage]:
        """Return the users of the networks of some links."""
        networks = {link.network for link in links}
        return [usage for name, usage in self.usage.items() if name in networks]

    @functools.cached_property
    def links(self) -> list[WatchedLink]:
        """The links between running daemons that both ends report."""
        rows = {name: row for name, row in self.answered.items() if row.state == "running"}
        links = []
        for one, two in itertools.combinations(sorted(rows), 2):
            ends = ((rows[one], two), (rows[two], one))
            for number in sorted(rows[one].links.get(two, {}).keys() & rows[two].links.get(one, {}).keys()):
                interval = max(end.interval.get(number, 0) for end, _peer in ends)
                values_by_field = map(list, zip(*(end.get_link_values(peer, number) for end, peer in ends)))
                links.append(
                    WatchedLink((one, two), number, self.networks.get(number), interval, *values_by_field)
                )
        return links

    @functools.cached_property
    def cut_pairs(self) -> set[tuple[str, str]]:
        """The pairs of nodes that have no link left, unless a pause explains that."""
        up = {link.pair for link in self.links if all(link.connected)} | {pair for _, pair in self.excused}
        return set(itertools.combinations(sorted(self.nodes), 2)) - up


def parse_responses(answers: dict) -> tuple[dict, dict]:
    """Return ``{node: value}`` for the valid responses, and all responses in the form of corosync.facts.

    :param answers: ``{node: return event}`` of corosync.watch_facts.
    """
    values = {}
    facts = {}
    for name, event in sorted(answers.items()):
        value, error = _validate(event, response_schemas.WATCHED)
        if value:
            values[name] = value
        facts[name] = event | {"return": value["facts"] if value else error or event.get("return")}
    return values, facts


def refresh_status(values: dict, status_events: dict) -> dict | None:
    """Return the nodes' values with fresh daemon status; None if their other facts are outdated.

    A node's facts stay valid while its running configuration, local file and links are unchanged. A node that
    is now unreachable or busy is shown as such. A run that locks a node blocks other runs by itself.

    :param values: from :func:`parse_responses`.
    :param status_events: the current ``{node: return event}`` of corosync_look.look.
    """
    fresh = {}
    for name, old in values.items():
        if status := _validate(status_events.get(name), response_schemas.LOOK)[0]:
            if status["state"] != "busy" and not _is_unchanged(old, status):
                return None
            fresh[name] = old | {"look": status, "ago": 0}
    return fresh


def _is_unchanged(old: dict, status: dict) -> bool:
    copies = Node("", old["facts"]).copies
    links = status.get("links")
    versions = status.get("version"), status.get("local")
    return (
        status["state"] == "running"
        and versions == (copies["runtime"].version, copies["local"].version)
        and links == (old["look"].get("links") or links)
    )


def _validate(event: dict | None, shape: Any) -> tuple[Any, str]:
    """Validate a node's return value against a shape; return ``(value, "")`` or ``(None, error)``."""
    if not event or extract_error(event):
        return None, ""
    return response_schemas.checked(event.get("return"), shape)


def choose_nodes_to_skip(
    cluster: Cluster, layout: Layout, skip: list[str], values: Iterable[dict]
) -> list[str]:
    """Return the nodes to skip so that the others can fail over to a layout; none while a node can write.

    The failover search chooses them. The others keep more than half of all votes, which rules out split
    brain.

    :param skip: nodes that are skipped anyway. :param values: from :func:`parse_responses`.
    """
    busy = any(row["look"]["state"] == "busy" for row in values)  # lasts a second after a membership change
    is_disturbed = bool(quality.list_disturbing_paths(cluster))  # then it can last as long as the loss
    if (busy and not is_disturbed) or {*cluster.with_quorum} - {*ha.list_stalled_nodes(cluster)}:
        return []
    failover = search_failover({layout.name: layout}, cluster, layout.name, skip=skip)
    if failover.strategy != "live":
        return []
    return [*failover.skip_reasons]


def build_snapshot(
    layouts: dict[str, Layout], preferred: list[str], nodes: list[str], cluster: Cluster
) -> ClusterSnapshot:
    """Return a snapshot without daemon status, which :meth:`ClusterSnapshot.with_status` adds.

    :param layouts: all layouts of the pillar, resolved.
    :param preferred: the layouts to prefer if several are active, the pillar's first.
    :param nodes: the nodes that the layouts need, without skipped nodes.
    """
    cluster = cluster.as_seen_by(*nodes)
    names = find_active_layouts(cluster, layouts)
    layout = next((name for name in [*preferred, *names] if name in names), None)
    networks = _map_links_to_networks(next(iter(layouts.values())), cluster.answered.values())
    home = layouts[preferred[0]]
    active = layouts[layout] if layout else home
    view = reach.view_networks(cluster.toward(active, home.nodes.keys() - set(nodes)))
    states = {name: view.state(name) for name, usage in view.usage.items() if not usage.links}
    failed_pings = []
    for name in [name for name in states if name not in view.unstable]:
        failed_pings += [WatchedLink.from_failed_ping(pair, name) for pair in view.failed.get(name, ())]
    left = list_regained_networks(cluster.toward(home))
    if active.primary != home.primary:
        left.append(home.primary)
    return ClusterSnapshot(
        layout,
        networks,
        dict.fromkeys(nodes),
        usage=view.usage,
        failed_pings=tuple(failed_pings),
        pinged={
            name: state is reach.NetworkState.UP
            for name, state in states.items()
            if state is not reach.NetworkState.UNKNOWN
        },
        left=tuple(left),
        unstable={
            name: UnstableNetwork(
                view.down.get(name, pairs),
                describe_instability(view, name),
                stalls_writes=name in view.disturbing,
                has_better=name in view.down,
            )
            for name, pairs in view.unstable.items()
        },
        tolerated=frozenset(view.tolerated),
        slow_writes=find_slow_writes(view.cluster) or find_refused_writes(view.cluster),
        pauses=find_pauses(view.cluster),
        excused=frozenset(view.excused),
        blamed=[name for name in view.disturbing if view.quality(name).stalls],
        avoided=tuple(view.down),
        stalled_by_skipped="; ".join(
            describe_instability(view, name, pairs)
            for name, pairs in absent_members.find_stalling(view).items()
        ),
    )


def _map_links_to_networks(layout: Layout, nodes: Iterable[Node]) -> dict[str, str | None]:
    """Return ``{link: network}`` of the running links; None for addresses that the pillar does not know."""
    known: dict[str, str] = {}
    for network, addresses in layout.networks.items():
        known |= dict.fromkeys(map(ip.canonical, addresses.values()), network)
    networks: dict[str, set] = {}
    for node in nodes:
        for number, rows in node.running.items():
            networks.setdefault(str(number), set()).update(map(known.get, rows.values()))
    return {number: names.pop() if len(names) == 1 else None for number, names in networks.items()}
