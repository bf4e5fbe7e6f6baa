"""One cluster as its Salt master manages it: its pillar, its nodes, and calls to all of them at once."""

from __future__ import annotations

import functools
import time
from collections.abc import Callable, Collection, Iterable
from typing import Any

from pve_corosync import commands
from pve_corosync.adapters import base, kept_pillar, lookup, terminal
from pve_corosync.adapters.master import Master
from pve_corosync.adapters.master_backend import MasterRunBackend
from pve_corosync.adapters.pillar_compiler import PillarCompiler
from pve_corosync.api.errors import RunError
from pve_corosync.api.settings import build_facts_call, parse_settings
from pve_corosync.cluster import compat, sync_state
from pve_corosync.cluster.cluster import Cluster
from pve_corosync.cluster.layouts.active_layout import rebase_config
from pve_corosync.cluster.pillar_match import describes_members
from pve_corosync.cluster.responses import decode_cluster
from pve_corosync.cluster.run_locks import drop_dead_locks
from pve_corosync.findings import Finding, errors, found
from pve_corosync.messages import format_message
from pve_corosync.node import files, hardware
from pve_corosync.pillar import last_good, reader
from pve_corosync.pillar.config import ClusterConfig, ParsedPillar, parse_pillar
from pve_corosync.pillar.digest import compute_digest
from pve_corosync.plan.broken_pillar import has_pillar_error
from pve_corosync.plan.request import Request, build_request
from pve_corosync.render.progress import format_wait
from pve_corosync.run.outage_monitor import find_outage, observe_networks
from pve_corosync.run.pillar_refresh import can_wait


class ManagedCluster(MasterRunBackend):
    """One cluster with its pillar and its nodes; the backend of its runs (see ``run.backend``).

    :param cluster: the cluster's name; None if the master has only one.
    :param skip: nodes that are not waited for.
    :param for_state: its state can be shown without a good pillar, too.
    :raises RunError: no such cluster, unknown nodes, bad settings.
    """

    def __init__(
        self,
        master: Master,
        cluster: str | None,
        skip: Iterable[str] | None = None,
        for_state: bool = False,
    ):
        self.settings = parse_settings(master.opts.get("pve_corosync"))
        self.skip = list(skip or ())
        known = lookup.cluster(master, self.settings["minions"], cluster, for_state)
        name, self.pillar, self.findings = known
        #: of the current pillar, if it is invalid and :attr:`pillar` is the last good one
        self.pillar_errors = last_good.list_validation_errors(self.findings)
        self.minions = reader.map_minions(self.pillar)
        self.reported: dict[str, Collection[str]] = {}  #: ``{node: keys of its facts}``
        #: ``{node: return event}`` of the facts that came with the answers to the latest call
        self._returned_facts: dict[str, dict] = {}
        self.is_admitted = False  #: whether the nodes' answers have passed their checks once
        unknown = []
        for node in self.skip:
            if node not in self.minions:
                words = {"allowed": sorted(self.minions), "given": node}
                unknown.append(found("skip-unknown", "argument", words=words))
        if unknown:
            raise RunError(unknown)
        self.accepted = master.accepted(list(self.minions.values()), "list")
        self.boot = files.boot_id()  #: of this machine
        super().__init__(master, name)  # the run begins now
        self._digests: dict[str, str] = {}  #: of the minions' pillars that are no newer than ours
        if reader.map_minions(kept_pillar.load(self.folder).get("pillar")) == self.minions:
            self._keep_pillar(Cluster())  # it has fitted before, and not every command asks the nodes

    @property
    def machine_ids(self) -> list[str]:
        """The SMBIOS UUID and the MAC addresses of this machine."""
        return hardware.list_machine_ids()

    @functools.cached_property
    def parsed_pillar(self) -> ParsedPillar:
        """The cluster's configuration, or the errors of its pillar."""
        return parse_pillar(self.pillar)

    @property
    def config(self) -> ClusterConfig:
        """The cluster's configuration; raises ``reader.LayoutError`` if its pillar has errors."""
        return self.parsed_pillar.require_config()

    def require_valid_pillar(self) -> None:
        """Raise ``reader.LayoutError`` if the last good pillar stands in for an invalid one."""
        if self.pillar_errors:
            raise reader.LayoutError(self.pillar_errors)

    def gather(self, quick: bool = True) -> tuple[Cluster, list[Finding]]:
        """Return what all nodes report, and the findings on how they answered and on the cluster's pillars;
        skipped nodes are not waited for.

        :param quick: no node waits for ``ifquery``; what it would say may be "not known" then.
        """
        offline = set[str]()
        return base.gather_until_settled(lambda: self._gather_once(quick, offline))

    def _gather_once(self, quick: bool, offline: set[str]) -> tuple[Cluster, list[Finding]]:
        """Ask all nodes but the ``offline`` ones, and add to these each that was waited for in vain.

        Nobody is asked if all of them have just returned their facts with another answer.
        """
        wait = self.settings["gather_timeout"]
        call = build_facts_call(self.settings, quick)
        begun = time.monotonic()
        late = dict[str, float]()

        def record_delay(name: str, _event: dict) -> None:
            if (elapsed := time.monotonic() - begun) > wait:
                late[name] = elapsed

        asked = [name for name in self.minions if name not in offline]
        answers, self._returned_facts = self._returned_facts, {}
        if not quick or not answers or answers.keys() != {*asked}:
            answers = self.call_nodes(asked, "corosync.facts", call, wait, record_delay)
        offline.update({*asked} - {*answers, *self.skip})
        cluster, findings = self.observe(answers)
        if late:
            command = commands.salt([self.minions[name] for name in sorted(late)], "status.loadavg")
            findings.append(
                found("node-slow", nodes=sorted(late), seconds=max(late.values()), command=command)
            )
        return cluster, findings

    def observe(self, answers: dict[str, dict]) -> tuple[Cluster, list[Finding]]:
        """Return what :meth:`gather` does, from ``{node: return event}`` of ``corosync.facts``.

        From now on a node with an earlier release gets only the arguments that it takes.
        """
        cluster, findings = decode_cluster(
            self.minions, answers, self.accepted, self.master.code, self.skip, self.is_admitted
        )
        nodes = cluster.answered
        self.is_admitted |= bool(nodes) and not errors(findings)
        self.reported = {name: node.facts.keys() for name, node in nodes.items()}
        if not has_pillar_error(self.findings):  # a refresh would take the nodes' good copy from their memory
            findings += sync_state.check_pillar(self.minions, nodes, self.pillar, self.skip)
        if nodes:
            self._keep_pillar(cluster)
        return cluster, findings + self.findings

    def _keep_pillar(self, observed: Cluster) -> None:
        """Keep the pillar for a rescue, if it has just compiled, is valid and describes these nodes."""
        config = self.parsed_pillar.config
        if not config or has_pillar_error(self.findings):
            return
        own = compute_digest(self.pillar)
        is_first = not self._digests
        news = {}
        for name, node in observed.answered.items():
            if is_first or node.pillar == own:  # any other change during a run is a later edit
                news[self.minions[name]] = own if node.pillar is None else node.pillar
        is_due = is_first or news.items() - self._digests.items()
        if is_due and describes_members(config.get_layout(), observed):
            self._digests |= news
            kept_pillar.save(self.folder, self.pillar, news, self.master.read_sent_digest)

    def call_nodes(
        self,
        names: Collection[str],
        function: str,
        kwarg: dict,
        wait: float,
        on_response: Callable[[str, dict], None] | None = None,
        grace: float | None = None,
    ) -> dict[str, dict]:
        """Call a function on nodes at once and return ``{node: return event}``.

        Salt addresses and keys by minion id; the callers see only node names.

        :param on_response, grace: as for :meth:`JobPublisher.publish`, but with the name of the node.
        """
        node_of = {self.minions[name]: name for name in names}

        def report_silence(minions: list[str], slow: bool) -> None:
            nodes = [node_of[minion] for minion in minions]
            text = format_message("no-answer-yet/slow", nodes=nodes) if slow else format_wait(nodes, function)
            self.warn(f"  {text}")

        self._returned_facts = {}
        answers: dict[str, dict] = {}
        for group, arguments in compat.split_call(function, kwarg, names, self.reported):
            if reachable := [minion for name in group if (minion := self.minions[name]) in self.accepted]:
                answers |= self._publish(
                    reachable,
                    function,
                    arguments,
                    wait,
                    optional={self.minions[name] for name in names if name in self.skip},
                    on_response=on_response and (lambda minion, event: on_response(node_of[minion], event)),
                    grace=grace,
                    on_silence=report_silence,
                )
        events = {node_of[minion]: event for minion, event in answers.items()}
        if function == "corosync.finish":
            self._returned_facts = _extract_facts(events)
        return events

    def compile_pillar(self, node: str) -> object:
        pillar = reader.plain(self.master.pillar(self.minions[node])) or {}
        return None if pillar.get("_errors") else pillar.get("corosync")

    def call_outside_minion(self, minion: str, function: str, kwarg: dict, wait: float) -> dict | None:
        if minion not in self.master.accepted([minion], "list"):
            return None
        return self._publish([minion], function, kwarg, wait).get(minion)

    def _publish(self, minions: list[str], function: str, *args: Any, **options: Any) -> dict[str, dict]:
        with self.displaceable(function):
            return self.master.publish(minions, function, *args, **options)

    def has_outage(self) -> bool:
        """Return whether a network keeps nodes from writing now."""
        request = build_request(self.config, skip=self.skip)
        return find_outage(request, observe_networks(request, self)) is not None

    def gather_unlocked(self) -> tuple[Cluster, list[Finding]]:
        """Like :meth:`gather`, for a caller without the lock; the locks of dead runs are dropped.

        It waits for ``ifquery``, so do not call it while quorum is lost.
        """
        dead_runs = self.dead_runs()
        cluster, findings = self.gather(quick=False)
        cluster, _held, dead = drop_dead_locks(cluster, dead_runs)
        return cluster, findings + dead


def _extract_facts(events: dict[str, dict]) -> dict[str, dict]:
    """Return the facts in answers to ``corosync.finish``, as return events of ``corosync.facts``."""
    return {
        name: event | {"return": value["facts"]}
        for name, event in events.items()
        if isinstance(value := event.get("return"), dict) and value.get("facts")
    }


def load_for_status(master: Master, name: str | None, skip: list[str] | None) -> ManagedCluster:
    """Return a cluster for ``status``, even if its pillar has errors; a valid pillar adds its ``skip``."""
    managed = ManagedCluster(master, name, skip, for_state=True)
    if config := managed.parsed_pillar.config:
        managed.skip = list(dict.fromkeys([*managed.skip, *config.skip]))
    return managed


def load_with_request(
    master: Master,
    layout: str | None = None,
    skip: Iterable[str] | None = None,
    force: Iterable[str] | None = None,
    cluster: str | None = None,
    strategy: str = "live",
    until: float | None = None,
    why: str | None = None,
) -> tuple[ManagedCluster, Request]:
    """Return the cluster and the validated request.

    No node has been called yet, unless the pillar alone does not explain the name of a derived layout, or is
    invalid: only in an outage does the last good one stand in for it.
    """
    managed = ManagedCluster(master, cluster, skip)
    try:
        config = managed.config
        if config.layouts.may_derive_later(layout):
            config = rebase_config(config, managed.gather_unlocked()[0])
        built = build_request(config, layout, strategy, managed.skip, force or (), until, why)
    except reader.LayoutError as exc:
        raise reader.LayoutError([*managed.pillar_errors, *errors(managed.findings), *exc.findings]) from exc
    managed.skip = built.skip
    if managed.pillar_errors and _can_wait(managed, built):
        managed.require_valid_pillar()
    return managed, built


def load_for_failover(master: Master, *wanted: Any) -> tuple[ManagedCluster, Request]:
    """Like :func:`load_with_request`; in an outage, the last good pillar also stands in for a slow one."""
    pillars = PillarCompiler(master, terminal.write_line)
    load = functools.partial(load_with_request, master, *wanted)

    def accept(loaded: tuple[ManagedCluster, Request]) -> tuple[ManagedCluster, Request] | None:
        return None if pillars.is_late and _can_wait(*loaded) else loaded

    managed, request = pillars.run(load, accept)
    if pillars.has_arrived:  # while the nodes were checked for an outage
        managed, request = pillars.run(load, accept)
    if pillars.is_late:
        refresh = commands.salt(sorted(managed.minions.values()), "saltutil.refresh_pillar")
        terminal.write_line(format_message("using-pillar-copy", refresh=refresh))
    return managed, request


def _can_wait(managed: ManagedCluster, request: Request) -> bool:
    observed = managed.gather()[0]
    return can_wait(request.with_effective_layout(observed), managed, observed)
