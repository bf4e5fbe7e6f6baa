"""The diagnosis of one cluster: which nodes are present, what is down, and the commands to suggest. Pure."""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from pve_corosync import commands, timespec
from pve_corosync.cluster import pauses
from pve_corosync.cluster.cluster import Cluster, Pair
from pve_corosync.cluster.layouts import pinned_layout
from pve_corosync.cluster.layouts.active_layout import rebase_layouts
from pve_corosync.cluster.layouts.position import locate
from pve_corosync.cluster.networks.reach import NetworkView
from pve_corosync.cluster.node import Presence
from pve_corosync.cluster.topology import Topology
from pve_corosync.commands import Console
from pve_corosync.diagnosis import rejoin
from pve_corosync.diagnosis.failback_wait import list_uptimes
from pve_corosync.diagnosis.failover_search import Failover, search_failover
from pve_corosync.diagnosis.pillar_edit import find_pillar_edit
from pve_corosync.findings import Finding, errors
from pve_corosync.history.journal import find_closed_networks
from pve_corosync.messages import format_message, name_nodes
from pve_corosync.pillar.config import ClusterConfig
from pve_corosync.pillar.derived_layouts import Layouts
from pve_corosync.pillar.layout import Layout
from pve_corosync.pillar.link_options import FastPing
from pve_corosync.plan.request import Request
from pve_corosync.report import PastRun
from pve_corosync.rules.networks import describe_instability
from pve_corosync.texts import lasting, on_purpose

#: seconds for which a failed test of a link's port counts. The daily probe renews it before then.
PORT_MEMORY_S = 2 * 86400


@dataclass(frozen=True)
class Command:
    """A command line for the operator, and where to type it."""

    line: str = ""
    consoles: Sequence[str] = ()  #: the nodes on whose consoles the line must be typed
    #: if the command is a failover, the ``pillar`` argument with which ``orch.failover`` does the same.
    failover: dict[str, Any] | None = None
    notes: Sequence[str] = ()  #: further advice, in case there is no command or it does not help

    def format_note(self, key: str, **data: Any) -> list[str]:
        """Return a note of two lines: the message with this key, and below it the indented command line."""
        return [format_message(key, **data), f"  {self.line}"]


@dataclass(frozen=True)
class Conclusion:
    """The result of a rule of the verdict."""

    kind: str
    text: str
    command: Command = Command()
    notes: Sequence[str] = ()
    after_repair: Sequence[str] = ()  #: the networks whose repair the command must wait for
    has_fault: bool = False  #: the notes name a fault, so the verdict is not ok even if ``kind`` is harmless


def summarize_findings(findings: list[Finding]) -> str:
    """Return the text of the first finding, and how many more there are."""
    text = findings[0]["text"]
    others = len(findings) - 1
    return format_message("more", text=text, count=others) if others else text


def pick_command(findings: list[Finding]) -> Command:
    """Return the first finding's command, or else its remedy as a note."""
    line, remedy = findings[0].get("command", ""), findings[0]["remedy"]
    force = commands.argument("force", findings[0]["code"])
    # A remedy may suggest ``force=CODE``. Say that this argument is for a run, because status does not accept
    # it.
    remedy = remedy.replace(force, f"a run with {force}")
    return Command(line, notes=[remedy] if remedy and not line else [])


class Diagnosis:
    """The state of one cluster, derived from its nodes' facts, as the rules of the verdict need it.

    :param layouts: The pillar's layouts, by name.
    :param wanted: The name of the pillar's layout, which is the one for normal operation.
    :param skip: The skipped nodes.
    :param findings: The findings that the checks have produced for this cluster.
    :param past: The past runs from the journal, the newest first.
    :param fast: The ping interval and timeout of a temporary link that is added while nodes do not see each
        other; see ``plan.planner.plan``.
    :param on_node: The console on which the suggested commands must work, or None if there is a master.
    :param away: The nodes of the pillar that have not joined the cluster yet.
    :param config: The parsed pillar. Without it, a planned failover and an edit of the pillar go unnoticed.
    """

    def __init__(
        self,
        observed: Cluster,
        layouts: dict[str, Layout],
        wanted: str,
        *,
        skip: Iterable[str] = (),
        findings: Iterable[Finding] = (),
        past: Iterable[PastRun] = (),
        fast: FastPing | None = None,
        now: float | None = None,
        on_node: Console | None = None,
        away: Iterable[str] = (),
        may_derive: bool = True,
        config: ClusterConfig | None = None,
        watched_since: float | None = None,
    ) -> None:
        self.observed = observed
        self.layouts = rebase_layouts(Layouts(layouts, wanted), observed)
        self.wanted = wanted
        self.skip = list(skip)
        self.findings = list(findings)
        self.past_runs = list(past)
        self.fast_ping = fast
        self.now = time.time() if now is None else now
        self.on_node = on_node
        #: the edit of the pillar that is not applied yet
        self.edit = find_pillar_edit(config, observed, self.skip) if config else None
        self.config = config  #: if None, the verdict does not say what highstate will do
        #: the time from which the watch counts the networks as stable for its failback. None if the caller
        #: passes none, as when the watch awaits no failback.
        self.watched_since = watched_since
        self.may_derive = may_derive  #: whether a failover may go to a derived layout
        planned = pinned_layout.get_planned_failover(config, observed) if config else None
        #: the end time and the reason of a planned failover, as text; "" if there is no such failover.
        self.planned_text = on_purpose(planned, self.now) if planned and self.now < planned["until"] else ""
        self.position = locate(observed, self.layouts)
        if self.skip and not self.position.active:
            active = locate(observed.without(self.skip), self.layouts).active
            self.position = replace(self.position, active=active)
        self.active_layouts = self.position.active
        #: the name of the active layout if it is not the pillar's, with or without a failover; else "".
        self.active_layout = self.position.current if self.position.is_off_home else ""
        self.layout = self.layouts[self.active_layout or (self.edit.layout if self.edit else wanted)]
        self.name = self.layout.cluster_name
        removed = [item["data"]["node"] for item in self.findings if item["code"] == "node-not-in-cluster"]
        self.members = [node for node in self.layout.nodes if node not in (*self.skip, *removed, *away)]
        self.unreachable = [node for node in self.members if node in observed.silent]
        self.topology = Topology(observed.toward(self.layout, self.skip))
        self.nodes = self.topology.cluster.answered
        self.without_code = self.list_nodes(Presence.NO_CODE)
        keyless = {item["data"]["node"] for item in self.findings if item["code"] == "key-missing"}
        self.unanswered = self.list_nodes(Presence.NO_ANSWER, Presence.OFF)
        self.keyless = [node for node in self.unanswered if node in keyless]
        self.offline = [node for node in self.list_nodes(Presence.OFF) if node not in keyless]
        stopped = self.list_nodes(Presence.STOPPED)
        #: the nodes on which Corosync is stopped.
        self.stopped_on = [node for node in stopped if self.nodes[node].state != "active"]
        #: the nodes on which Corosync's service is active, but does not respond.
        self.hung = [node for node in stopped if node not in self.stopped_on]
        self.with_quorum = sorted(observed.with_quorum)
        self.quorate = bool(self.with_quorum)
        #: ``{network: pairs of nodes}`` between which the network's link is down.
        self.down_networks = self.topology.dead(filter(self.topology.cluster.may_run, self.unreachable))
        #: the nodes without quorum that only need to start Corosync with the quorate nodes' corosync.conf.
        self.rejoining = rejoin.list_rejoinable(self.topology.cluster, self.topology)

    @cached_property
    def networks(self) -> NetworkView:
        return NetworkView(self.topology)

    @cached_property
    def failed_networks(self) -> dict[str, list[Pair]]:
        """``{network: pairs}`` of the networks that are down and in use, by a link or by anything else."""
        failed = self.networks.select_cut(self.down_networks)
        for network, pairs in self.networks.failed.items():
            failed[network] = list(dict.fromkeys([*failed.get(network, ()), *pairs]))
        return failed

    def find_failed_ports(self, layout: Layout) -> dict[str, float]:
        """Return ``{network: age in seconds}`` of the failed port tests on networks that a layout would link.

        Such a result counts for two days, and not once a link on that network is up.
        """
        ages = {name: self.now - at for name, at in self._closed_networks.items()}
        new = {link.network for link in layout.links.values()}.intersection(ages)
        new -= {*self.topology.alive(), *self.failed_networks}
        return {name: ages[name] for name in sorted(new) if ages[name] < PORT_MEMORY_S}

    @cached_property
    def _closed_networks(self) -> dict[str, float]:
        return find_closed_networks(self.past_runs, self.layouts)

    def without(self, nodes: Iterable[str]) -> Diagnosis:
        """Return a new diagnosis of the same facts in which these nodes are skipped, too.

        The new diagnosis has no findings, console, pillar edit or other optional input, except the past runs,
        the fast ping settings, the time and ``may_derive``.
        """
        return Diagnosis(
            self.observed,
            self.layouts,
            self.wanted,
            skip=[*self.skip, *nodes],
            past=self.past_runs,
            fast=self.fast_ping,
            now=self.now,
            may_derive=self.may_derive,
        )

    def format_message(self, key: str, **data: Any) -> str:
        """Format a message about this cluster. Its field ``quorum`` names the nodes known to lack quorum."""
        quorum = format_message("quorum" if self.quorate else "quorum/none")
        lost = [name for name, node in self.nodes.items() if node.lost_quorum or name in self.stopped_on]
        if self.quorate and lost:
            quorum = format_message("quorum/some", nodes=sorted(lost))
        return format_message(key, **{"cluster": self.name, "quorum": quorum} | data)

    def conclude(
        self, kind: str, key: str, command: Command = Command(), notes: Sequence[str] = (), /, **data: Any
    ) -> Conclusion:
        """Return a conclusion whose text is a message about this cluster."""
        return Conclusion(kind, self.format_message(key, **data), command, notes)

    def list_nodes(self, *kinds: Presence) -> list[str]:
        """Return the members whose presence, such as offline or stopped, is one of ``kinds``."""
        return [node for node in self.members if self.topology.cluster.presence(node) in kinds]

    def get_finding(self, code: str) -> Finding | None:
        return next((item for item in self.findings if item["code"] == code), None)

    def list_inquorate(self) -> list[str]:
        return [name for name in self.members if name in self.nodes and not self.nodes[name].quorate]

    def list_outsiders(self) -> list[str]:
        """Return the nodes that are outside the quorum.

        These are the nodes that report no quorum, and the unreachable nodes that have a connected link but
        are in no Corosync membership.
        """
        cluster = self.topology.cluster
        linked = [name for name in self.unreachable if name in self.topology.unseen_members]
        excluded = [name for name in linked if cluster.is_excluded(self.layout.nodes[name].nodeid)]
        return sorted([*self.list_inquorate(), *excluded])

    def is_split(self) -> bool:
        """Return whether the cluster has lost quorum on some node, or is about to.

        Two nodes without a working link between them count, because quorum is lost some seconds later. An
        unstable network on which Corosync sends counts too, if a better network exists. Quorum that was lost
        through a recent pause of Corosync does not count, because it returns by itself.
        """
        if self.networks.disturbing.keys() & self.failed_networks.keys():
            return True
        if pauses.list_just_paused(self.observed):
            return bool(self.separated_pairs)
        return bool(self.list_inquorate() or self.separated_pairs)

    @cached_property
    def separated_pairs(self) -> set[Pair]:
        """The pairs of nodes without a working link, except where a pause of Corosync explains that."""
        connected = self.topology.connected
        apart = {pair for pair in connected if not connected[pair] and {*pair}.isdisjoint(self.skip)}
        if pauses.list_just_paused(self.observed):
            return apart - {pair for _network, pair in self.networks.excused}
        return apart

    def describe_unreachable(self) -> str:
        """Describe why nodes reported no facts.

        A node did not respond, is offline, has no accepted minion key, lacks this extension's code, or
        returned an error.
        """
        unresponsive = [node for node in self.unanswered if node not in (*self.offline, *self.keyless)]
        nodes_by_reason = {
            "unheard/ssh" if self.on_node else "unheard": unresponsive,
            "unheard/off": self.offline,
            "unheard/key": self.keyless,
            "unheard/code": self.without_code,
            "unheard/facts": self.list_nodes(Presence.REFUSES),
        }
        return "; ".join(format_message(key, nodes=nodes) for key, nodes in nodes_by_reason.items() if nodes)

    def describe_down_networks(self, down: dict[str, list[Pair]] | None = None) -> list[str]:
        """Return clauses that describe the networks that are down or unstable.

        Networks that are down between the same nodes share one clause.

        :param down: ``{network: pairs of nodes}`` to describe. The default is the failed networks in use, and
            the unstable networks on which Corosync sends.
        """
        by_pairs: dict[tuple[Pair, ...], list[str]] = {}
        unstable = self.networks.unstable
        down = self.networks.disturbing | self.failed_networks if down is None else down
        for network, pairs in down.items():
            if cut := sorted({*pairs}.difference(unstable.get(network, ()))):
                by_pairs.setdefault(tuple(cut), []).append(network)
        return [
            *(self._describe_cut(networks, pairs) for pairs, networks in by_pairs.items()),
            *(describe_instability(self.networks, network) for network in down if network in unstable),
        ]

    def _describe_cut(self, networks: list[str], pairs: tuple[Pair, ...]) -> str:
        """Describe networks that are down between the same nodes, with lost carriers and blocked ports."""
        down = self._describe_down_pairs(networks, pairs)
        cards = []
        for network in networks:
            if nodes := self.networks.list_unplugged(network):
                cards.append(format_message("down/cards", network=network, nodes=nodes))
            elif ports := self.networks.list_blocked_ports(network):
                cards.append(format_message("down/port", network=network, ports=ports))
        return format_message("down/carrier", down=down, cards="; ".join(cards)) if cards else down

    def _describe_down_pairs(self, networks: list[str], pairs: tuple[Pair, ...]) -> str:
        nodes = sorted(set[str]().union(*pairs))
        common_nodes = set(pairs[0]).intersection(*pairs)
        if len(pairs) == len(nodes) * (len(nodes) - 1) // 2:
            return format_message("down", networks=networks, nodes=name_nodes(nodes, self.layout.nodes))
        if len(common_nodes) == 1 and set(nodes) >= set(self.topology.running):
            # All failed paths share one node. Blame that node only if the network was seen to be up between
            # the other nodes: a status on a console tests only its own node's paths.
            is_located = all(self.networks.is_up(name, {*nodes} - common_nodes) for name in networks)
            key = "down/node" if is_located else "down/from"
            return format_message(key, networks=networks, node=common_nodes.pop())
        return format_message("down/pairs", networks=networks, pairs=["-".join(pair) for pair in pairs])

    def list_side_notes(self) -> list[str]:
        """Describe the networks that are down or stall writes, as side notes to another verdict."""
        return [format_message("besides", what=text) for text in self.describe_down_networks()]

    def describe_votes(self) -> str:
        votes = [node.quorum for node in self.nodes.values() if node.quorum.get("total") is not None]
        counts = {f"{row['total']} of {row.get('expected')} votes" for row in votes}
        return ", ".join(sorted(counts)) or format_message("votes/unknown")

    def list_up_networks(self) -> list[str]:
        """Return the stable networks that have a connected Corosync link, and no link that is down."""
        impaired = {*self.down_networks, *self.networks.unstable}
        return [network for network in self.topology.alive() if network not in impaired]

    def describe_uptime(self, networks: list[str]) -> str:
        """Return the words for how long all these networks have been up; "" unless all beacons report it."""
        uptimes = list_uptimes(self.networks, networks)
        known = [time for time in uptimes if time is not None]
        is_reported_by_all = bool(known) and len(known) == len(uptimes)
        if is_reported_by_all and set(networks) <= set(self.topology.alive()):
            return format_message("away/time", time=lasting(min(known)))
        return ""

    def describe_active_layout(self) -> str:
        """Return the words for the active layout and since when it runs; "" unless it is off the pillar's."""
        if not self.active_layout:
            return ""
        last_run = next((row for row in self.past_runs if row["result"] == "reached"), PastRun())
        since = last_run.get("begun_at") if last_run.get("layout") == self.active_layout else None
        if (pin := self.position.pin) and pin.layout == self.active_layout:
            # Prefer the time at which the links changed, from the layout record. A repeated run does not
            # alter that time.
            since = pin.since
        return format_message("place", layout=self.active_layout, since=self.format_since(since))

    def format_since(self, at: float | None) -> str:
        return format_message("since", time=self.format_time(at)) if at else ""

    def format_time(self, at: float) -> str:
        return timespec.format_short(at, self.now)

    def search(
        self, layouts: dict[str, Layout], first: str, force: Iterable[str] = (), needs_steps: bool = True
    ) -> Failover:
        """Return the best failover to one of these layouts; see ``failover_search.search_failover``."""
        return search_failover(
            layouts,
            self.observed,
            first,
            skip=self.skip,
            force=list(force),
            fast=self.fast_ping,
            needs_steps=needs_steps,
        )

    def search_to(self, layout: str, without: Iterable[str] = ()) -> Failover:
        """Plan a failover to one layout, and return the result.

        The result's ``layout`` is "" if the failover cannot work, or if its plan has no steps.

        :param without: Nodes to skip, in addition to the nodes that are skipped already.
        """
        only = {layout: self.layouts[layout]}
        return search_failover(only, self.observed, layout, skip=[*self.skip, *without], fast=self.fast_ping)

    def list_networks(self, layout: str) -> list[str]:
        return [link.network for link in self.layouts[layout].links.values()]

    def expand_parse_errors(self, findings: list[Finding]) -> list[Finding]:
        """Return the findings, with a leading "no corosync.conf can be read" replaced by the parse errors."""
        parse_errors = [item for item in self.findings if item["code"] == "conf-unparsable"]
        if not parse_errors or findings[0]["code"] != "conf-none" or findings[0]["data"].get("silent"):
            return findings
        return [*parse_errors, *findings[1:]]

    def masterless_command(self, layout: str, skip: Sequence[str] = ()) -> Command:
        """Return the failover or failback without a master. Without quorum, each node must run it."""
        call = commands.call_move(layout, self.wanted, skip=skip)
        nodes = [name for name in self.members if name not in skip]
        return Command((self.on_node or Console()).command(call, nodes))

    def layout_command(self, layout: str, skip: Iterable[str] | None = None, start: bool = False) -> Command:
        skipped = self.skip if skip is None else list(skip)
        if self.on_node and self.quorate:
            return self.masterless_command(layout, skipped)
        line = commands.to_layout(layout, self.wanted, start, skip=skipped)
        is_failback = layout == self.wanted and layout != commands.FAILOVER
        if start or is_failback:
            return Command(line)
        is_default_failover = layout == commands.FAILOVER and layout != self.wanted
        pillar: dict[str, Any] = {} if is_default_failover else {"layout": layout}
        if skipped:
            pillar["skip"] = list(skipped)
        return Command(line, failover=pillar)

    def apply_command(self, layout: str) -> Command:
        """Return the ``corosync.apply`` command for a layout; "" stands for the pillar's layout."""
        call = commands.call("apply", layout, self.skip)
        return Command(self.on_node.command(call) if self.on_node else commands.salt_run(call))

    def sync_command(self) -> Command:
        """Return the command that syncs this project's code to the nodes that lack it."""
        return self.node_command(self.without_code, commands.SYNC)

    def accept_key_command(self) -> Command:
        """Return the command that accepts a missing minion key, with a note in case of a renamed minion."""
        line = f"salt-key -a {shlex.quote(self.layout.minion(self.keyless[0]))}"
        return Command(line, notes=[format_message("accept", node=self.keyless[0])])

    def ping_command(self, nodes: list[str]) -> Command:
        """Return the command that tests whether nodes answer; without a master, it tests only the first."""
        return Command(f"ssh {nodes[0]} true") if self.on_node else self.node_command(nodes, "test.ping")

    def node_command(self, nodes: list[str], call: str) -> Command:
        """Return the command that calls a function on nodes, in the form for the master or the console."""
        if self.on_node:
            return Command(self.on_node.command(call, nodes), self.on_node.list_consoles(nodes))
        return Command(commands.salt(map(self.layout.minion, nodes), call))


def diagnose_request(
    request: Request, observed: Cluster, findings: Iterable[Finding] = (), **more: Any
) -> Diagnosis:
    """Return the diagnosis of a cluster, with the pillar and the skipped nodes of a request.

    :param more: Further parameters of :class:`Diagnosis`.
    """
    config = request.config
    # An error that the operator overrides with force= does not stop the run, so it must not be the verdict.
    unforced = [item for item in findings if item["severity"] != "error" or errors([item], request.force)]
    away = [name for name in request.minions if name not in request.layout.nodes]
    more |= {"config": config, "skip": request.skip, "fast": config.fast_ping, "away": away}
    return Diagnosis(observed, config.layouts, config.default_layout, findings=unforced, **more)
